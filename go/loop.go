package rowbell

// The loop of Run. One goroutine owns all of its state and never waits for the database or for a handler. The others
// post what has happened, and step decides what to start.
//
// The failure modes: the results of a failed round are sent again, which is safe because a token works once. A handler
// whose lease cannot be extended is aborted before the lease ends. Jobs of a fetch whose answer was lost wait for the
// end of their lease. An aborted handler that does not end is abandoned: its attempt and its transaction end, and the
// next job takes its place. If abandoned handlers pile up, the worker stalls, and then stops with an error.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	fetchLimit     = 500                    // a larger batch is no cheaper
	borrowedMost   = 3                      // connections of the pool that rounds use during a backlog
	hintWait       = 20 * time.Millisecond  // between fetches for hints that bring no jobs; any login can send those
	othersHintWait = time.Second            // the same for other subscriptions; ours may be new, with another id
	usualMisses    = 2                      // empty fetches after a job: with its result, and for a late hint
	gatherMost     = 10 * time.Millisecond  // see isGathering
	withholdMost   = 10 * time.Millisecond  // see withhold
	withholdPause  = time.Second            // after it may have kept a fetch short
	listenDelay    = 50 * time.Millisecond  // see serve
	abortWait      = 5 * time.Second        // how long a stop waits for aborted handlers
	abandonWait    = 250 * time.Millisecond // a handler that ends this soon after its abort keeps its connection
	abandonedSpare = 10                     // the worker stalls at Concurrency and this many abandoned handlers
	stallWait      = 10 * time.Second       // then it stops
	retryFirst     = 100 * time.Millisecond
	retryMost      = 2 * time.Second
)

var (
	errStopping     = errors.New("rowbell: the worker is stopping")
	errLeaseLost    = errors.New("rowbell: the lease could not be extended")
	errNoConnection = errors.New("rowbell: job.Transaction got no connection within timeout, so the job goes back " +
		"to the queue. Unless the database is down, raise the pool's MaxConns or lower Concurrency")
)

type timeoutError time.Duration

func (t timeoutError) Error() string {
	return fmt.Sprintf("rowbell: the handler did not finish within timeout (%v)", time.Duration(t))
}

func (timeoutError) Unwrap() error { return context.DeadlineExceeded }

type loop struct {
	*Worker
	values    context.Context // that of Run, without its end
	alive     context.Context // ends when Run returns
	log       *slog.Logger
	events    chan func()
	ownRounds chan *round
	interrupt context.CancelFunc // ends the own connection's wait for hints
	rounds    sync.WaitGroup
	capacity  int
	fetchMost int

	waiting      []*task
	running      map[*task]bool
	abandoned    map[*task]bool // their handlers still run
	suspect      *task          // it may have crashed earlier workers, so nothing is fetched beside it
	stalledSince time.Time
	results      results
	withheld     []string // done, but left for a later round
	withholdEnd  time.Time
	withholdFrom time.Time

	ownRound       *round
	borrowedRounds int
	asked          int // jobs that the rounds in flight fetch
	extendWanted   bool
	server         server
	subscriptionID string
	lastFetch      *round
	backlog        bool // the last fetch got all that it asked for
	misses         int  // empty fetches in a row
	fetchAt        time.Time
	fetchedAt      time.Time
	gatherEnd      time.Time
	retryAt        time.Time
	retryWait      time.Duration

	abortAt time.Time // set once it is stopping
	fatal   error     // why it stops by itself
}

func runLoop(ctx context.Context, w *Worker) error {
	options := w.options
	l := &loop{
		Worker: w, values: context.WithoutCancel(ctx),
		log:    cmp.Or(options.Logger, slog.Default()).With("subscription", w.subscription),
		events: make(chan func(), options.Concurrency+borrowedMost+1), ownRounds: make(chan *round, 1),
		interrupt: func() {}, running: map[*task]bool{}, abandoned: map[*task]bool{}, retryWait: retryFirst,
		capacity: options.Concurrency + options.Prefetch,
	}
	// With Prefetch, rounds share the places: the database works on one batch while the handlers work on another.
	l.fetchMost = min(fetchLimit, max(options.Concurrency, l.capacity/2))
	own, err := newOwnConnection(w.pool, options.DirectURL, func(ids []string) { l.post(func() { l.fetchSoon(ids) }) })
	if err != nil {
		return err
	}
	var end context.CancelFunc
	l.alive, end = context.WithCancel(l.values)
	defer l.rounds.Wait()
	defer end()
	l.rounds.Go(func() { l.serve(own) })

	watch := time.NewTicker(min(options.Lease/12, cmp.Or(options.Timeout/4, abandonWait), abandonWait))
	defer watch.Stop()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	stop, abort := ctx.Done(), w.aborted
	for {
		wakeAt, isOver := l.step(time.Now())
		if isOver {
			l.finish()
			return l.fatal
		}
		if !wakeAt.IsZero() {
			timer.Reset(time.Until(wakeAt))
		}
		select {
		case event := <-l.events:
			event()
			for range len(l.events) {
				(<-l.events)()
			}
		case <-timer.C:
		case <-watch.C:
			l.enforceLimits(time.Now())
		case <-stop:
			stop = nil
			l.stop(options.Grace)
		case <-abort:
			abort = nil
			l.stop(0)
		}
	}
}

// post lets the loop run event. Any goroutine but the loop's may call it.
func (l *loop) post(event func()) {
	select {
	case l.events <- event:
	case <-l.alive.Done():
	}
}

// serve runs the rounds of the own connection, and listens between them.
func (l *loop) serve(own *ownConnection) {
	defer own.close()
	for {
		select {
		case <-l.alive.Done():
			return
		case r := <-l.ownRounds:
			r.runOn(l.alive, own)
			hasMore := r.hasMore
			l.post(func() { l.endRound(r) })
			if hasMore { // a hint would say nothing new, and to interrupt the wait for one delays the next round
				select {
				case <-r.idle.Done():
				case <-time.After(listenDelay):
				}
			}
			if err := own.listen(r.idle); err != nil {
				l.post(func() {
					l.report("connection lost", err, nil)
					l.fetchSoon(nil) // that connects again, and finds the jobs whose hints were lost
				})
			}
		}
	}
}

func (l *loop) report(message string, err error, t *task, more ...any) {
	attributes := []any{"error", loggedError{err}}
	if t != nil {
		attributes = append(attributes, "type", t.job.Type, "id", t.job.ID.String(), "attempt", t.job.Attempt)
	}
	l.log.ErrorContext(l.values, "rowbell: "+message, append(attributes, more...)...)
}

// step starts what is due. It returns when it must run again without an event, or that the worker has stopped.
func (l *loop) step(now time.Time) (wakeAt time.Time, isOver bool) {
	isDue := func(at time.Time) bool {
		if at.After(now) && (wakeAt.IsZero() || at.Before(wakeAt)) {
			wakeAt = at
		}
		return !at.After(now)
	}
	if l.isStopping() || l.isStalled() {
		for _, t := range l.waiting {
			l.release(t)
		}
		l.waiting = nil
	}
	if l.isStopping() {
		if !l.isBusy(now) || isDue(l.abortAt.Add(abortWait)) {
			return wakeAt, true
		}
		if isDue(l.abortAt) {
			for t := range l.running {
				t.abort(errStopping)
			}
		}
	}
	l.startHandlers(now)

	if l.ownRound == nil && isDue(l.retryAt) {
		hasWork := !l.results.isEmpty() || l.freePlaces() > 0 && isDue(l.fetchAt) ||
			len(l.withheld) > 0 && isDue(l.withholdEnd)
		if l.extendWanted || hasWork && (!l.isGathering() || isDue(l.gatherEnd)) {
			l.startRound(now, false)
		}
	}
	for l.wantsAnotherRound() {
		l.startRound(now, true)
	}
	return wakeAt, false
}

// ---- handlers

func (l *loop) startHandlers(now time.Time) {
	for len(l.waiting) > 0 && len(l.running) < l.options.Concurrency {
		t := l.waiting[0]
		l.waiting[0], l.waiting = nil, l.waiting[1:]
		if l.leaseIsOver(t, now) {
			l.release(t)
			continue
		}
		ctx := t.start(l.values, l.options.Timeout)
		l.running[t] = true
		go l.perform(ctx, t, func(failed *failure) {
			t.cancel(nil)
			l.reportFailure(t, failed)
			l.post(func() { l.endHandler(t, failed) })
		})
	}
}

// reportFailure runs in the handler's goroutine, so that a slow log does not delay the leases.
func (l *loop) reportFailure(t *task, failed *failure) {
	switch {
	case failed == nil:
	case failed.stack != nil:
		l.report("handler panicked", failed.cause, t, "stack", string(failed.stack))
	case t.aborted() == nil && (failed.DelayMs == nil || t.isCompleting()):
		l.report("handler failed", failed.cause, t)
	}
}

func (l *loop) endHandler(t *task, failed *failure) {
	if l.abandoned[t] {
		delete(l.abandoned, t)
		return
	}
	if t.isCompleting() {
		failed = nil // the job has committed
	}
	if reason := t.aborted(); reason != nil && reason != errStopping && t.abandonAt.IsZero() {
		l.report("handler aborted", reason, t) // it has ended before enforceLimits saw its deadline
	}
	l.endAttempt(t, failed)
}

// endAttempt stores the result. An aborted handler may have left early without an error.
func (l *loop) endAttempt(t *task, failed *failure) {
	t.mu.Lock()
	abortedBy, completing, needsRelease := t.abortedBy, t.completing, t.needsRelease
	t.mu.Unlock()
	switch {
	case abortedBy == errLeaseLost: // the next fetch logs the attempt as lost
	case failed != nil && failed.cause == errBypassed:
		l.results.failed = append(l.results.failed, failed)
	case abortedBy == errNoConnection:
		l.results.released = append(l.results.released, t.token)
	case abortedBy == errStopping:
		l.results.released = append(l.results.released, t.token)
	case abortedBy != nil:
		l.results.failed = append(l.results.failed, failureOf(t.token, abortedBy))
	case failed != nil:
		l.results.failed = append(l.results.failed, failed)
	case !completing:
		l.results.done = append(l.results.done, t.token)
	case needsRelease:
		l.results.released = append(l.results.released, t.token)
	}
	delete(l.running, t)
	l.forget(t)
	if t.fetchesAtEnd {
		l.fetchAt = time.Time{}
	}
}

func (l *loop) release(t *task) {
	l.results.released = append(l.results.released, t.token)
	l.forget(t)
}

func (l *loop) forget(t *task) {
	t.fetch.unfinished--
	if t == l.suspect {
		l.suspect = nil
		l.withholdEnd = time.Time{} // the next job may crash the process, and one more lost attempt may poison this one
	}
}

func (l *loop) isStalled() bool { return len(l.abandoned) >= l.options.Concurrency+abandonedSpare }

// ---- leases and timeouts

// leaseIsOver leaves the last sixth of a lease for an aborted handler to end.
func (l *loop) leaseIsOver(t *task, now time.Time) bool {
	return now.After(t.leaseEnd.Add(-l.options.Lease / 6))
}

// leasesToExtend omits aborted handlers, so that one which never ends does not keep its job.
func (l *loop) leasesToExtend(now time.Time) (tasks []*task) {
	before := now.Add(l.options.Lease * 2 / 3)
	consider := func(t *task) {
		if t.leaseEnd.Before(before) && !t.leaseEnd.IsZero() && t.aborted() == nil && !t.isCompleting() {
			tasks = append(tasks, t)
		}
	}
	for t := range l.running {
		consider(t)
	}
	for _, t := range l.waiting {
		consider(t)
	}
	return tasks
}

func (l *loop) enforceLimits(now time.Time) {
	timeout := timeoutError(l.options.Timeout)
	abandonSoon := func(t *task, reason error) {
		t.abandonAt = now.Add(abandonWait)
		l.report("handler aborted", reason, t)
	}
	for t := range l.running {
		switch {
		case !t.abandonAt.IsZero():
			if now.After(t.abandonAt) {
				t.cutTransaction()
				l.abandoned[t] = true
				l.endAttempt(t, failureOf(t.token, timeout)) // the database ignores a failure after a commit
			}
		case t.aborted() == errStopping:
		case t.expire():
			abandonSoon(t, cmp.Or[error](t.aborted(), timeout))
		case l.leaseIsOver(t, now) && !t.isCompleting():
			t.abort(errLeaseLost)
			abandonSoon(t, errLeaseLost)
		}
	}
	l.extendWanted = len(l.leasesToExtend(now)) > 0

	switch {
	case !l.isStalled():
		l.stalledSince = time.Time{}
	case l.stalledSince.IsZero():
		l.stalledSince = now
	case now.Sub(l.stalledSince) > stallWait && !l.isStopping():
		l.giveUp(fmt.Errorf("rowbell: the worker stops, because %d aborted handlers do not end. "+
			"Restart the process, and pass ctx to the calls of your handlers", len(l.abandoned)))
	}
}

// ---- rounds

func (l *loop) freePlaces() int {
	if l.isStopping() || l.suspect != nil || l.isStalled() {
		return 0
	}
	return min(l.fetchMost, l.capacity-len(l.running)-len(l.waiting)-l.asked)
}

// isGathering reports whether the next round should wait for the other jobs of the last fetch. A round costs much more
// than a short job, so the first one to end must not start it. The wait is no longer than that fetch took.
func (l *loop) isGathering() bool {
	return l.backlog && l.lastFetch.unfinished > 0 && l.freePlaces() < l.fetchMost
}

// wantsAnotherRound is true only for a whole batch. Smaller ones wait for the own connection, and grow meanwhile.
// No round starts beside an extension, because it could wait for the locks of that.
func (l *loop) wantsAnotherRound() bool {
	if l.options.Prefetch == 0 || !l.backlog || l.ownRound == nil || len(l.ownRound.extend) > 0 ||
		l.borrowedRounds == borrowedMost || l.freePlaces() < l.fetchMost {
		return false
	}
	pool := l.pool.Stat()
	return pool.IdleConns() > 0 || pool.TotalConns() < pool.MaxConns()
}

// fetchSoon follows a hint that these subscriptions, or any, may have new jobs.
func (l *loop) fetchSoon(ids []string) {
	var wait time.Duration
	if len(ids) > 0 && l.subscriptionID != "" && !slices.Contains(ids, l.subscriptionID) {
		wait = othersHintWait
	} else if l.misses > usualMisses {
		wait = hintWait
	}
	if at := l.fetchedAt.Add(wait); at.Before(l.fetchAt) {
		l.fetchAt = at
	}
}

func (l *loop) startRound(now time.Time, isBorrowed bool) {
	r := &round{
		results: l.results, subscription: l.subscription, lease: l.options.Lease,
		sentAt: now, isBorrowed: isBorrowed, server: l.server,
	}
	l.results = results{}
	if isBorrowed || len(r.released) > 0 || !l.fetchAt.After(now) {
		r.most = l.freePlaces()
	}
	if r.most > 0 {
		l.asked += r.most
		l.fetchedAt, l.fetchAt = now, now.Add(l.options.Poll)
	}
	l.withhold(r, now)
	if isBorrowed {
		l.borrowedRounds++
		l.rounds.Go(func() {
			r.runBorrowed(l.alive, l.pool)
			l.post(func() { l.endRound(r) })
		})
		return
	}
	if l.extendWanted {
		r.extend, l.extendWanted = l.leasesToExtend(now), false
	}
	l.interrupt()
	r.idle, l.interrupt = context.WithCancel(l.alive)
	l.ownRound = r
	l.ownRounds <- r
}

// withhold lets the completions of several rounds share a statement, in a backlog of short jobs. Without Prefetch a
// round is small, and its completions would cost nearly as much as its fetch.
func (l *loop) withhold(r *round, now time.Time) {
	if l.options.Prefetch == 0 && l.backlog && r.most > 0 && now.Before(l.withholdEnd) && now.After(l.withholdFrom) {
		l.withheld, r.done = append(l.withheld, r.done...), nil
		return
	}
	r.done, l.withheld = append(r.done, l.withheld...), nil
	l.withholdEnd = now.Add(withholdMost)
}

func (l *loop) endRound(r *round) {
	now := time.Now()
	l.asked -= r.most
	if r.isBorrowed {
		l.borrowedRounds--
	} else {
		l.ownRound, l.server = nil, r.server
	}
	leaseEnd := r.sentAt.Add(l.options.Lease)
	if r.lost != nil {
		for _, t := range r.extend {
			if t.leaseEnd = leaseEnd; r.lost[t.token] {
				t.leaseEnd = time.Time{}
			}
		}
		l.enforceLimits(now)
	}
	if r.err != nil {
		l.roundFailed(r, now)
		return
	}
	l.retryWait = retryFirst
	if r.most > 0 {
		l.takeBatch(r, leaseEnd)
		if !l.backlog && len(l.withheld) > 0 { // with ordered or max_in_flight, other jobs may wait for those
			l.fetchAt, l.withholdFrom = time.Time{}, now.Add(withholdPause)
		}
		l.gatherEnd = now.Add(min(now.Sub(r.sentAt), gatherMost))
	}
}

func (l *loop) takeBatch(r *round, leaseEnd time.Time) {
	l.lastFetch, l.subscriptionID = r, r.subscriptionID
	l.backlog = len(r.tasks) == r.most
	if l.misses++; len(r.tasks) > 0 {
		l.misses = 0
	}
	if r.hasMore {
		l.fetchAt = time.Time{}
	}
	transact := inPool(l.pool, beginWithLimits(l.server, l.options.Timeout), func(t *task, err error) {
		l.report("transaction waits for the database", err, t)
	})
	r.unfinished = len(r.tasks)
	for _, t := range r.tasks {
		t.fetch, t.leaseEnd, t.transact = r, leaseEnd, transact
		t.fetchesAtEnd = r.hasMore || !l.server.listens
		if t.alone && l.suspect != nil { // two rounds have each fetched one
			l.release(t)
			continue
		}
		if t.alone {
			l.suspect = t
		}
		l.waiting = append(l.waiting, t)
	}
	r.tasks, r.extend = nil, nil // one slow job must not keep the others in memory
}

func (l *loop) roundFailed(r *round, now time.Time) {
	l.backlog, l.fetchAt = false, time.Time{}
	isRefused := r.isRefused()
	if !isRefused || l.fatal == nil { // after a first refusal, the results may still be stored without the fetch
		l.results.add(r.results)
	}
	switch {
	case r.err == errPoolBusy:
	case isRefused && l.fatal == nil:
		l.giveUp(r.err)
	default:
		l.report("database error", r.err, nil)
		l.retryAt = now.Add(l.retryWait/2 + rand.N(l.retryWait/2))
		l.retryWait = min(2*l.retryWait, retryMost, l.options.Lease/6)
	}
}

// ---- stopping

func (l *loop) isStopping() bool { return !l.abortAt.IsZero() }

func (l *loop) isBusy(now time.Time) bool {
	for t := range l.abandoned { // it may be cleaning up, or doing what follows its commit
		if t.isCompleting() || now.Before(t.abandonAt.Add(abortWait)) {
			return true
		}
	}
	return len(l.running)+len(l.withheld) > 0 || !l.results.isEmpty() || l.ownRound != nil || l.borrowedRounds > 0
}

func (l *loop) stop(grace time.Duration) {
	if at := time.Now().Add(grace); !l.isStopping() || at.Before(l.abortAt) {
		l.abortAt = at
	}
}

// giveUp also logs the error, because Run returns it only after the running handlers.
func (l *loop) giveUp(err error) {
	l.fatal = err
	l.stop(l.options.Grace)
	l.report("worker stops", err, nil)
}

func (l *loop) finish() {
	if l.isBusy(time.Now()) || len(l.abandoned) > 0 {
		l.report("worker stopped", errors.New("rowbell: stopped before every handler ended and every result was stored; "+
			"unfinished jobs run again"), nil)
	}
	for t := range l.running {
		t.cutTransaction()
	}
}
