package rowbell

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/trace"
)

// Options are the settings of a Worker. A zero value means the default.
type Options struct {
	// Concurrency is how many handlers run at once. The default is 1. For Job.Transaction, give the pool as many MaxConns.
	Concurrency int
	// Prefetch is how many more jobs the worker takes in advance. For many short jobs, try 500.
	Prefetch int
	// Lease is how long the jobs of a dead process stay reserved for it. The default is a minute.
	Lease time.Duration
	// Timeout is the deadline of a handler's context. If it passes, the attempt fails, unless the handler has committed,
	// or has spent most of that time waiting for a connection in Job.Transaction. By default there is none.
	Timeout time.Duration
	// Poll is the time between fetches from an empty queue, unless a notification comes. The default is a second.
	Poll time.Duration
	// Grace is how long a stop waits for the running handlers, before it aborts them. The default is 20 seconds.
	Grace time.Duration
	// DirectURL bypasses the pool's transaction pooler, so that the worker gets notifications.
	DirectURL string
	// Logger gets the errors of handlers and connections. The default is slog.Default().
	Logger *slog.Logger
}

// Worker runs handlers for the jobs of one worker subscription.
type Worker struct {
	pool         *pgxpool.Pool
	subscription string
	options      Options
	handlers     map[string]func(context.Context, *task) error
	aborted      chan struct{}
	abort        func()
}

// NewWorker returns a worker without handlers. Its jobs' transactions use the pool, and it opens one connection of
// its own with the pool's settings and hooks. For RunJobs, the pool may be nil.
func NewWorker(pool *pgxpool.Pool, subscription string, options Options) *Worker {
	options.Concurrency = cmp.Or(options.Concurrency, 1)
	options.Lease = cmp.Or(options.Lease, time.Minute)
	options.Poll = cmp.Or(options.Poll, time.Second)
	options.Grace = cmp.Or(options.Grace, 20*time.Second)
	aborted := make(chan struct{})
	return &Worker{
		pool: pool, subscription: subscription, options: options,
		handlers: map[string]func(context.Context, *task) error{},
		aborted:  aborted, abort: sync.OnceFunc(func() { close(aborted) }),
	}
}

// Handle sets the handler for an event type, or with "*" for all types that have none. Call it before Run.
// It panics if the type is a pattern, or has a handler already.
//
// If the handler returns nil, the job is done. After an error or a panic, or if the data does not fit T, the job follows
// its retry schedule; see also [Postpone] and [Permanent]. The handler's context ends when it is aborted, and
// [context.Cause] says why. The job then runs again, even if the handler returns nil.
func (w *Worker) Handle[T any](eventType string, handler func(context.Context, *Job[T]) error) {
	switch {
	case handler == nil:
		panic(fmt.Sprintf("rowbell: the handler for %s is nil", eventType))
	case eventType != "*" && strings.Contains(eventType, "*"):
		panic(fmt.Sprintf(`rowbell: %s is a pattern; name each type, or use "*" for all others`, eventType))
	case w.handlers[eventType] != nil:
		panic(fmt.Sprintf("rowbell: %s has a handler already", eventType))
	}
	w.handlers[eventType] = func(ctx context.Context, t *task) error {
		raw := &t.job
		job := &Job[T]{
			ID: raw.ID, Type: raw.Type, Subject: raw.Subject, Scope: raw.Scope, Timestamp: raw.Timestamp,
			Attempt: raw.Attempt, IsLastAttempt: raw.IsLastAttempt, task: t,
		}
		if err := json.Unmarshal(raw.Data, &job.Data); err != nil {
			return fmt.Errorf("rowbell: decode the data of %s: %w", raw.Type, err)
		}
		return handler(ctx, job)
	}
}

// Run works until ctx ends, and then stops gracefully: it gives back the jobs that have not started, waits for the
// running handlers during the grace period, and aborts the rest. Handlers get the values of ctx, but not its end.
//
// Run survives outages of the database. It returns an error only if an option is invalid, if the subscription, a right
// or the schema is missing, if the first login is refused, or if aborted handlers pile up.
func (w *Worker) Run(ctx context.Context) error {
	if w.pool == nil {
		return errors.New("rowbell: Run needs a pool")
	}
	if err := w.check(); err != nil {
		return err
	}
	return runLoop(ctx, w)
}

// Abort stops the worker without a grace period, or ends that period, as for a second signal. It does not wait for Run
// to return, and the worker cannot run again.
func (w *Worker) Abort() { w.abort() }

var subscriptionName = regexp.MustCompile(`^[\w.-]+$`)

func (w *Worker) check() error {
	const day = 24 * time.Hour
	if !subscriptionName.MatchString(w.subscription) {
		return errors.New("rowbell: the second argument of NewWorker must be the name of a worker subscription")
	}
	if len(w.handlers) == 0 {
		return fmt.Errorf("rowbell: the worker of %s has no handlers; call Handle first", w.subscription)
	}
	return errors.Join(
		checkRange("Concurrency", w.options.Concurrency, 1, 10_000),
		checkRange("Prefetch", w.options.Prefetch, 0, 10_000),
		checkRange("Lease", w.options.Lease, time.Second, day),
		checkRange("Timeout", cmp.Or(w.options.Timeout, day), 10*time.Millisecond, 7*day),
		checkRange("Poll", w.options.Poll, 10*time.Millisecond, day),
		checkRange("Grace", w.options.Grace, time.Millisecond, day),
	)
}

func checkRange[T cmp.Ordered](name string, value, least, most T) error {
	if value < least || value > most {
		return fmt.Errorf("rowbell: %s must be from %v to %v, not %v", name, least, most, value)
	}
	return nil
}

// perform runs a job's handler, in a span if the application traces. It calls end exactly once, with nil for a
// success. That is a callback, because nothing returns from a handler that calls runtime.Goexit.
func (w *Worker) perform(ctx context.Context, t *task, end func(*failure)) {
	var span trace.Span
	if t.traced {
		ctx, span = startSpan(ctx, w.subscription, t)
	}
	err := errGoexit
	defer func() {
		if value := recover(); value != nil {
			err = &panicError{value, debug.Stack()}
		}
		t.transacting.Lock() // a transaction in another goroutine still decides, and no later one can begin
		t.expire()
		if err == nil || t.transactionErr == errBypassed {
			err = t.transactionErr
		}
		var failed *failure
		if err != nil {
			if failed = failureOf(t.token, err); failed.DelayMs != nil {
				err = nil // a postponement is no error of the span
			}
		}
		if span != nil {
			endSpan(span, cmp.Or(t.aborted(), err))
		}
		end(failed)
	}()

	handler := w.handlers[t.job.Type]
	if handler == nil {
		handler = w.handlers["*"]
	}
	if handler == nil {
		err = fmt.Errorf(`rowbell: no handler for type %s; add one, or one for "*"`, t.job.Type)
		return
	}
	err = handler(ctx, t)
}

var errGoexit = errors.New("rowbell: the handler called runtime.Goexit")
