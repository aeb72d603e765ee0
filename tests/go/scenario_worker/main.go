// The worker of tests/schema/workers/scenarios.test.mjs in Go. That file says what it must do.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"rowbell"
)

var (
	options struct {
		URL, DirectURL                  string
		Types                           []string
		Concurrency, Prefetch, PoolSize int
		LeaseMs, TimeoutMs, PollMs      int
		DieAt                           int64
		Logs                            bool
		InTest                          []struct {
			Subject string
			Data    json.RawMessage
		}
	}
	opened    = make(chan struct{})
	writes    atomic.Int64
	errBroken = errors.New("no\x00\xff")
	deaf      = context.Background() // for the ways that ignore their abort
)

type job = rowbell.Job[json.RawMessage]

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func say(kind string, value any) {
	must(os.Stdout.Write(append(must(json.Marshal(map[string]any{kind: value})), '\n')))
}

// errorSayer is a log that says each error as it was returned.
type errorSayer struct{ slog.Handler }

func (s errorSayer) WithAttrs([]slog.Attr) slog.Handler { return s }

func (errorSayer) Handle(_ context.Context, record slog.Record) error {
	for attribute := range record.Attrs {
		if err, ok := attribute.Value.Any().(error); ok {
			say("error", errors.Unwrap(err).Error())
		}
	}
	return nil
}

func data[T any](j *job) (value T) {
	must(0, json.Unmarshal(j.Data, &value))
	return value
}

func hold(ctx context.Context, j *job) error {
	say("held", j.Subject)
	select {
	case <-opened:
	case <-ctx.Done():
		say("aborted", j.Subject)
	}
	return nil
}

func never(j *job) error {
	say("held", j.Subject)
	select {}
}

func run(tx pgx.Tx, statement string) error {
	_, err := tx.Exec(deaf, statement)
	return err
}

func greet(j *job, then func(pgx.Tx) error) error {
	return j.Transaction(deaf, func(tx pgx.Tx) error {
		if _, err := tx.Exec(deaf, "insert into greetings values ($1)", j.Subject); err != nil {
			return err
		}
		if writes.Add(1) == options.DieAt {
			must(0, syscall.Kill(os.Getpid(), syscall.SIGKILL))
		}
		if then == nil {
			return nil
		}
		return then(tx)
	})
}

func fail(pgx.Tx) error { return errBroken }

func tryEach(tx pgx.Tx, statements ...string) error {
	for _, statement := range statements {
		_ = run(tx, statement)
	}
	return nil
}

func handle(ctx context.Context, j *job) error {
	switch way, _, _ := strings.Cut(j.Subject, " "); way {
	case "hold":
		return hold(ctx, j)
	case "never":
		return never(j)
	case "late":
		if greet(j, func(tx pgx.Tx) error {
			say("held", j.Subject)
			<-opened
			return tryEach(tx, "commit", "insert into greetings values ('late')")
		}) != nil {
			_ = greet(j, nil)
		}
		say("aborted", j.Subject)
	case "greet_never":
		return greet(j, func(pgx.Tx) error { return never(j) })
	case "never_after":
		return errors.Join(greet(j, nil), never(j))
	case "greet_sql":
		return greet(j, func(tx pgx.Tx) error { return tryEach(tx, data[[]string](j)...) })
	case "quote", "request":
		return fmt.Errorf("no: %w", errors.New(data[string](j)))
	case "last":
		return fmt.Errorf("last: %v", j.IsLastAttempt)
	case "fail":
		return errBroken
	case "postpone":
		return rowbell.Postpone(7*24*time.Hour, "not yet")
	case "permanent":
		return rowbell.Permanent(errors.New("never"))
	case "greet":
		return greet(j, nil)
	case "greet_hold":
		return greet(j, func(pgx.Tx) error { return hold(ctx, j) })
	case "greet_fail":
		return greet(j, fail)
	case "greet_killed":
		return greet(j, func(tx pgx.Tx) error { return run(tx, "select pg_terminate_backend(pg_backend_pid())") })
	case "swallowed":
		_ = greet(j, func(tx pgx.Tx) error { return run(tx, "select 1 / 0") })
	case "repeated":
		_ = greet(j, fail)
		return greet(j, nil)
	case "late_error":
		return errors.Join(greet(j, nil), errBroken)
	case "twice":
		return errors.Join(greet(j, nil), greet(j, nil))
	case "crash":
		time.Sleep(200 * time.Millisecond) // time for a fetch that must not come
		os.Exit(9)
	}
	return nil
}

func runInTest(pool *pgxpool.Pool, worker *rowbell.Worker) {
	tx := must(pool.Begin(deaf))
	for _, event := range options.InTest {
		must(rowbell.Record(deaf, tx, rowbell.Event{Type: "mail", Subject: event.Subject, Scope: "t", Data: event.Data}))
		jobs, err := worker.RunJobs(deaf, tx, rowbell.TestOptions{})
		subjects := []string{}
		for _, j := range jobs {
			subjects = append(subjects, j.Subject)
		}
		if err != nil {
			say("tested", err.Error())
		} else {
			say("tested", subjects)
		}
	}
	rows, _ := tx.Query(deaf, "select email from greetings")
	say("tested", must(pgx.CollectRows(rows, pgx.RowTo[string])))
	must(0, tx.Rollback(deaf))
}

func main() {
	must(0, json.Unmarshal([]byte(os.Args[1]), &options))
	config := must(pgxpool.ParseConfig(options.URL))
	config.MaxConns = 10
	if options.PoolSize > 0 {
		config.MaxConns = int32(options.PoolSize)
	}
	config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec // as an application behind a pooler has it
	pool := must(pgxpool.NewWithConfig(deaf, config))

	ms := func(count int) time.Duration { return time.Duration(count) * time.Millisecond }
	settings := rowbell.Options{
		Concurrency: options.Concurrency, Prefetch: options.Prefetch, DirectURL: options.DirectURL,
		Lease: ms(options.LeaseMs), Timeout: ms(options.TimeoutMs), Poll: ms(options.PollMs), Grace: time.Hour,
	}
	if !options.Logs {
		settings.Logger = slog.New(errorSayer{slog.Default().Handler()})
	}
	worker := rowbell.NewWorker(pool, "w", settings)
	for _, name := range options.Types {
		worker.Handle(name, func(ctx context.Context, j *job) error {
			say("job", map[string]any{
				"id": j.ID, "type": j.Type, "subject": j.Subject, "scope": j.Scope, "attempt": j.Attempt,
				"json": string(j.Data), "handler": name, "timestamp": j.Timestamp.UnixMilli(),
			})
			return handle(ctx, j)
		})
	}
	if options.InTest != nil {
		runInTest(pool, worker)
		return
	}

	ctx, stop := context.WithCancel(deaf)
	defer stop()
	go func() {
		open := sync.OnceFunc(func() { close(opened) })
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			switch lines.Text() {
			case "open":
				open()
			case "0":
				worker.Abort()
			default:
				stop()
			}
		}
	}()
	must(0, worker.Run(ctx))
	pool.Close() // no handler that hangs may keep a connection of the pool
}
