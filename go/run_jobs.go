package rowbell

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// TestOptions are the settings of [Worker.RunJobs].
type TestOptions struct {
	// Committed also takes the events of transactions that have committed.
	Committed bool
	// Database is the name of the test's database. It is needed if that name lacks the word "test".
	Database string
}

// RunJobs is for an application's tests. It makes the jobs for the events of tx, and runs their handlers one at a time,
// also for the jobs that those handlers cause. It needs no process of Rowbell. Job.Transaction is a savepoint, so a
// rollback of tx undoes everything.
//
// It returns the jobs that have run. It stops at the first error of a handler that is not a [Postpone], and returns that.
func (w *Worker) RunJobs(ctx context.Context, tx pgx.Tx, options TestOptions) ([]Job[json.RawMessage], error) {
	if err := w.check(); err != nil {
		return nil, err
	}
	s := session{conn: tx.Conn().PgConn()}
	var jobs []Job[json.RawMessage]
	for {
		_, err := tx.Exec(ctx, "select rowbell.make_jobs(nullif($1::text, ''), $2::boolean)", options.Database, options.Committed)
		if err != nil {
			return jobs, err
		}
		fetched, err := s.next(ctx, w.subscription, nil, 1, 24*time.Hour)
		if err != nil || len(fetched.tasks) == 0 {
			return jobs, err
		}
		t := fetched.tasks[0]
		t.transact = inSavepoint(tx)
		jobs = append(jobs, t.job)
		if err := w.runInTest(ctx, s, t); err != nil {
			return jobs, err
		}
	}
}

func (w *Worker) runInTest(ctx context.Context, s session, t *task) error {
	handlerCtx := t.start(ctx, w.options.Timeout)
	defer t.cancel(nil)
	var failed *failure
	w.perform(handlerCtx, t, func(f *failure) { failed = f })
	if err := t.aborted(); err != nil {
		failed = failureOf(t.token, err)
	}

	if failed != nil {
		stored := s.fail(ctx, []*failure{failed})
		switch {
		case failed.stack != nil:
			return fmt.Errorf("%w\n%s", failed.cause, failed.stack)
		case failed.DelayMs == nil || t.isCompleting():
			return failed.cause // the handler may have broken the test's transaction, so this error comes first
		}
		return stored
	}
	if !t.isCompleting() {
		return s.complete(ctx, []string{t.token})
	}
	if t.needsRelease {
		return s.release(ctx, []string{t.token})
	}
	return nil
}

// inSavepoint returns the function that runs the transactions of tasks inside that of a test.
func inSavepoint(tx pgx.Tx) func(context.Context, *task, func(pgx.Tx) error) error {
	// What a commit would check. The rollback makes the constraints deferred again.
	const checkDeferred = "savepoint rowbell_check; set constraints all immediate; rollback to rowbell_check"
	return func(ctx context.Context, t *task, work func(pgx.Tx) error) error {
		return pgx.BeginFunc(context.WithoutCancel(ctx), tx, func(savepoint pgx.Tx) error {
			if err := t.workAndComplete(ctx, savepoint, work); err != nil {
				return err
			}
			_, err := savepoint.Exec(ctx, checkDeferred)
			return err
		})
	}
}
