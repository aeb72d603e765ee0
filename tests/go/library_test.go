// What only the package for Go has. package.test.mjs runs these tests, in a database of tests/schema/workers/queue.mjs.
package tests

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"rowbell"
)

type mail struct{ To string }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func failsWith(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func value(db interface {
	QueryRow(context.Context, string, ...any) pgx.Row
}, sql string) (text string) {
	must(0, db.QueryRow(context.Background(), "select coalesce(("+sql+")::text, '')").Scan(&text))
	return text
}

func newPool(t *testing.T, options pgxpool.Options) *pgxpool.Pool {
	pool := must(pgxpool.New2(t.Context(), os.Getenv("DATABASE_URL"), options))
	t.Cleanup(pool.Close)
	must(pool.Exec(t.Context(), "delete from rowbell.attempts; delete from rowbell.jobs_waiting; delete from greetings"))
	return pool
}

func begin(t *testing.T) pgx.Tx {
	tx := must(newPool(t, pgxpool.Options{}).Begin(t.Context()))
	t.Cleanup(func() { tx.Rollback(context.Background()) })
	return tx
}

func record(ctx context.Context, tx pgx.Tx, subject string, data any) {
	must(rowbell.Record(ctx, tx, rowbell.Event{Type: "mail", Subject: subject, Scope: "t", Data: data}))
}

func TestNoHandlerEndsTheWorker(t *testing.T) {
	var hooked int
	pool := newPool(t, pgxpool.Options{MaxConns: 1, AfterConnect: func(context.Context, *pgx.Conn) error {
		hooked++
		return nil
	}})
	greet := func(ctx context.Context, job *rowbell.Job[mail], then func(pgx.Tx) error) error {
		return job.Transaction(ctx, func(tx pgx.Tx) error {
			must(tx.Exec(ctx, "insert into greetings values ($1)", job.Subject))
			return then(tx)
		})
	}
	ctx, stop := context.WithCancel(t.Context())
	var log strings.Builder
	worker := rowbell.NewWorker(pool, "w", rowbell.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	worker.Handle("mail", func(ctx context.Context, job *rowbell.Job[mail]) error {
		switch job.Subject {
		case "panic":
			return greet(ctx, job, func(pgx.Tx) error { panic("at password=Hidden") })
		case "goexit":
			return greet(ctx, job, func(pgx.Tx) error { runtime.Goexit(); return nil })
		case "nil":
			return (*fs.PathError)(nil)
		case "commit":
			return greet(ctx, job, func(tx pgx.Tx) error { return tx.Commit(ctx) })
		case "bypass":
			_ = greet(ctx, job, func(tx pgx.Tx) error { return tx.Conn().PgConn().Exec(ctx, "commit").Close() })
			return errors.New("retry me")
		}
		stop()
		return greet(ctx, job, func(tx pgx.Tx) error {
			return pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
				_, err := savepoint.Exec(ctx, "insert into greetings values ($1)", job.Data.To)
				return err
			})
		})
	})
	must(0, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		for _, subject := range []string{"panic", "goexit", "nil", "commit", "bypass"} {
			record(ctx, tx, subject, nil)
		}
		record(ctx, tx, "mistyped", map[string]int{"to": 1})
		record(ctx, tx, "good", mail{"ann"})
		return nil
	}))
	must(0, exec.Command("rowbell-relay", "--once").Run())
	must(0, worker.Run(ctx))

	equal(t, value(pool, "select string_agg(left(coalesce(error, class), 24), '|' order by event_seq) from rowbell.attempts"),
		"panic: at password=***|rowbell: the handler cal|<nil>|rowbell: a commit inside|rowbell: the handler has|rowbell: decode the data|delivered")
	equal(t, value(pool, "select string_agg(state::text, ' ' order by event_seq) from rowbell.job_states"), "waiting waiting waiting waiting poisoned waiting")
	equal(t, value(pool, "select string_agg(email, ' ' order by email) from greetings"), "ann bypass good")
	equal(t, strings.Contains(log.String(), "library_test.go") && !strings.Contains(log.String(), "Hidden"), true)
	equal(t, hooked, 2) // the pool's one connection, and the worker's
}

// runOne runs a worker until its handler has ended for one new job.
func runOne(t *testing.T, pool *pgxpool.Pool, timeout time.Duration, handler func(context.Context, *rowbell.Job[any]) error) (log string) {
	ctx, stop := context.WithCancel(t.Context())
	var lines strings.Builder
	worker := rowbell.NewWorker(pool, "w", rowbell.Options{Timeout: timeout, Logger: slog.New(slog.NewTextHandler(&lines, nil))})
	worker.Handle("mail", func(ctx context.Context, job *rowbell.Job[any]) error {
		stop()
		return handler(ctx, job)
	})
	must(0, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { record(ctx, tx, "a", nil); return nil }))
	must(0, exec.Command("rowbell-relay", "--once").Run())
	must(0, worker.Run(ctx))
	return lines.String()
}

func TestTimeoutIsTheDeadlineAndAnEarlyReturnCompletesNothing(t *testing.T) {
	pool := newPool(t, pgxpool.Options{})
	log := runOne(t, pool, 100*time.Millisecond, func(ctx context.Context, _ *rowbell.Job[any]) error {
		_, hasDeadline := ctx.Deadline()
		equal(t, hasDeadline, true)
		<-ctx.Done()
		equal(t, ctx.Err(), context.DeadlineExceeded)
		failsWith(t, context.Cause(ctx), "did not finish within timeout")
		return nil
	})
	equal(t, value(pool, "select error ~ 'within timeout' from rowbell.attempts"), "true")
	equal(t, strings.Count(log, "handler aborted"), 1)
}

func TestAStarvedPoolCostsNoAttempt(t *testing.T) {
	pool := newPool(t, pgxpool.Options{MaxConns: 1})
	log := runOne(t, pool, 6*time.Second, func(ctx context.Context, job *rowbell.Job[any]) error {
		defer must(pool.Acquire(ctx)).Release()
		return job.Transaction(ctx, func(pgx.Tx) error { return nil })
	})
	equal(t, value(pool, "select state || ' ' || attempts from rowbell.job_states"), "ready 0")
	equal(t, strings.Contains(log, "raise the pool's MaxConns"), true)
	must(pool.Exec(t.Context(), "delete from rowbell.jobs"))
}

func TestAJobRunsInTheTraceOfItsWriter(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)))
	tx := begin(t)
	record(t.Context(), tx, "untraced", nil)
	ctx, request := otel.Tracer("test").Start(t.Context(), "request")
	record(ctx, tx, "traced", nil)

	var inHandler trace.SpanContext
	worker := rowbell.NewWorker(nil, "w", rowbell.Options{})
	worker.Handle("*", func(ctx context.Context, job *rowbell.Job[any]) error {
		inHandler = trace.SpanContextFromContext(ctx)
		if job.Subject == "untraced" {
			return rowbell.Postpone(time.Hour, "later")
		}
		return errors.New("a row value")
	})
	jobs, err := worker.RunJobs(ctx, tx, rowbell.TestOptions{})
	failsWith(t, err, "a row value")

	untraced, traced := spans.Ended()[0], spans.Ended()[1]
	equal(t, untraced.Parent().IsValid(), false)
	equal(t, untraced.Status().Code, codes.Unset)
	equal(t, traced.Name(), "process w")
	equal(t, traced.SpanKind(), trace.SpanKindConsumer)
	equal(t, traced.Parent().SpanID(), request.SpanContext().SpanID())
	equal(t, traced.Links()[0].SpanContext.TraceID(), request.SpanContext().TraceID())
	equal(t, traced.SpanContext().SpanID(), inHandler.SpanID())
	equal(t, traced.Status(), sdk.Status{Code: codes.Error})
	equal(t, traced.Attributes()[4].Value.AsString(), jobs[1].ID.String())
}

func TestSetContext(t *testing.T) {
	ctx, tx := t.Context(), begin(t)
	failsWith(t, rowbell.SetContext(ctx, tx, "ann"), "must be a struct or a map")
	failsWith(t, rowbell.SetContext(ctx, tx, mail{strings.Repeat("x", 2048)}), "at most 2048 bytes")
	failsWith(t, rowbell.SetContext(ctx, tx, mail{"\x00"}), "NUL")
	must(0, rowbell.SetContext(ctx, tx, mail{`o'brien\u0000`}))
	must(0, rowbell.SetContext(ctx, tx, nil))
	record(ctx, tx, "a", nil)
	equal(t, value(tx, "select context::jsonb ->> 'To' from rowbell.event_values order by event_seq desc limit 1"), `o'brien\u0000`)
}

func TestWrongArgumentsAreRefused(t *testing.T) {
	pool := newPool(t, pgxpool.Options{})
	ignore := func(context.Context, *rowbell.Job[any]) error { return nil }
	run := func(subscription string, options rowbell.Options, types ...string) (err error) {
		defer func() {
			if message, ok := recover().(string); ok {
				err = errors.New(message)
			}
		}()
		worker := rowbell.NewWorker(pool, subscription, options)
		for _, name := range types {
			worker.Handle(name, ignore)
		}
		return worker.Run(t.Context())
	}
	failsWith(t, run("postgres://u@h", rowbell.Options{}, "mail"), "name of a worker subscription")
	failsWith(t, run("w", rowbell.Options{}), "has no handlers")
	failsWith(t, run("w", rowbell.Options{}, "posts.*"), "is a pattern")
	failsWith(t, run("w", rowbell.Options{}, "mail", "mail"), "has a handler already")
	failsWith(t, run("w", rowbell.Options{Lease: 60}, "mail"), "Lease must be from 1s to 24h0m0s, not 60ns")
	failsWith(t, rowbell.Postpone(8*24*time.Hour, ""), "at most 7 days")
}
