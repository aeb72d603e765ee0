package rowbell

// A job as its handler sees it, and as the worker does.

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
)

// Job is one attempt to handle an event. Data is the event's data, decoded by encoding/json.
type Job[T any] struct {
	ID            uuid.UUID // the event's id. A job can run more than once, so use it as an idempotency key.
	Type          string
	Subject       string
	Scope         string // empty if the event has none
	Timestamp     time.Time
	Attempt       int  // from 1; it also counts postponements and lost attempts
	IsLastAttempt bool // a failure poisons the job
	Data          T

	task *task
}

var (
	errUsedOnce = errors.New("rowbell: job.Transaction completes the job, so it can be used only once")
	errBypassed = Permanent(errors.New("rowbell: the handler has ended job.Transaction through tx.Conn(), " +
		"so a retry could repeat its writes"))
)

// Transaction runs work in a transaction of the worker's pool, and commits it together with the job's completion.
// So its writes commit once, even if the job runs twice. If work returns an error or panics, the transaction rolls
// back. If the handler's last transaction has failed, the attempt fails, whatever the handler returns.
//
// work must not commit or roll back, but it may use savepoints. While the database is down, Transaction waits for it.
func (j *Job[T]) Transaction(ctx context.Context, work func(tx pgx.Tx) error) error {
	t := j.task
	if t == nil {
		return errors.New("rowbell: only a job of Run or RunJobs has a transaction")
	}
	if !t.transacting.TryLock() {
		return errUsedOnce
	}
	defer t.transacting.Unlock()
	if t.isCompleting() {
		return errUsedOnce
	}
	t.transactionErr = errRolledBack // it stays after a panic
	t.transactionErr = t.transact(ctx, t, work)
	if t.transactionErr != nil {
		t.mu.Lock()
		t.completing = false
		t.mu.Unlock()
	}
	return t.transactionErr
}

// A task is one job, from its fetch until its handler ends.
type task struct {
	job         Job[json.RawMessage]
	token       string
	alone       bool // it may have crashed earlier workers
	traced      bool
	traceparent string
	transact    func(context.Context, *task, func(pgx.Tx) error) error
	cancel      context.CancelCauseFunc // of the handler's context
	timeout     time.Duration
	deadline    time.Time // zero without a timeout

	// Only the loop uses these.
	fetch        *round
	fetchesAtEnd bool      // its end may unblock another job, or the worker may not hear of new ones
	leaseEnd     time.Time // never later than in the database; zero if the lease is lost
	abandonAt    time.Time // set once its time or its lease is over

	transacting    sync.Mutex // held during a transaction, and for good once the handler has ended
	transactionErr error      // of the last one

	mu           sync.Mutex
	abortedBy    error
	completing   bool      // its transaction is locking the job, or has committed
	needsRelease bool      // see schema/workers/worker_commit.sql
	cut          func()    // ends its open transaction
	waitsSince   time.Time // zero unless its transaction waits for a connection
}

// start returns the handler's context.
func (t *task) start(parent context.Context, timeout time.Duration) context.Context {
	ctx, cancel := context.WithCancelCause(parent)
	if t.cancel = cancel; timeout == 0 {
		return ctx
	}
	t.timeout, t.deadline = timeout, time.Now().Add(timeout)
	ctx, stopTimer := context.WithDeadlineCause(ctx, t.deadline, timeoutError(timeout))
	t.cancel = func(cause error) {
		cancel(cause)
		stopTimer()
	}
	return ctx
}

// expire reports whether the time is over, and then aborts the task. The context ends by itself, so call this before
// you trust a result: the handler may have left early.
func (t *task) expire() bool {
	if t.deadline.IsZero() || time.Now().Before(t.deadline) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.completing || t.abortedBy != nil:
	case !t.waitsSince.IsZero() && t.deadline.Sub(t.waitsSince) > t.timeout/2:
		t.abortedBy = errNoConnection
	default:
		t.abortedBy = timeoutError(t.timeout)
	}
	return true
}

// setWaiting notes since when the transaction waits for a connection, or with zero that it no longer does.
func (t *task) setWaiting(since time.Time) {
	t.expire()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waitsSince = since
}

func (t *task) isCompleting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.completing
}

func (t *task) aborted() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.abortedBy
}

// abort spares what a handler does after its commit, because no retry would make up for that.
func (t *task) abort(reason error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.completing && t.abortedBy == nil {
		t.abortedBy = reason
		t.cancel(reason)
	}
}

func (t *task) cutTransaction() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cut != nil {
		t.cut()
		t.cut = nil
	}
}

// workAndComplete does all of a job's transaction but its beginning and its end.
func (t *task) workAndComplete(ctx context.Context, tx pgx.Tx, work func(pgx.Tx) error) error {
	if err := t.aborted(); err != nil {
		return err
	}
	var doom error
	defer func() { doom = pgx.ErrTxClosed }()
	err := work(guard{Tx: tx, doom: &doom})
	conn := tx.Conn().PgConn()
	switch {
	case !conn.IsClosed() && conn.TxStatus() == 'I':
		return errBypassed
	case err != nil:
		return err
	case doom != nil:
		return doom
	}

	t.expire()
	t.mu.Lock()
	err = t.abortedBy // work may have left early
	t.completing = err == nil
	t.mu.Unlock()
	if err != nil {
		return err
	}
	needsRelease, err := session{conn: conn}.commit(context.WithoutCancel(ctx), t.token)
	t.mu.Lock()
	t.needsRelease = needsRelease
	t.mu.Unlock()
	return err
}
