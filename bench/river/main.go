// River, for two benchmarks, and Rowbell's package for Go beside it.
// worker.sh: river fill|run|rowbell DATABASE_URL --jobs N --batch N. It prints what queues.mjs prints.
// quiet.sh: river migrate|report DATABASE_URL --port N. It reports each job as quiet/worker.mjs does.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"rowbell"
)

type task struct {
	N int `json:"n"`
}

func (task) Kind() string { return "task" }

type order struct {
	Key    int64  `json:"key"`
	Tenant string `json:"tenant"`
}

func (order) Kind() string { return "order" }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func migrate(ctx context.Context, pool *pgxpool.Pool) {
	must(must(rivermigrate.New(riverpgxv5.New(pool), nil)).Migrate(ctx, rivermigrate.DirectionUp, nil))
}

func start(ctx context.Context, pool *pgxpool.Pool, workers *river.Workers, queue river.QueueConfig) *river.Client[pgx.Tx] {
	client := must(river.NewClient(riverpgxv5.New(pool), &river.Config{
		Logger:  slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
		Queues:  map[string]river.QueueConfig{river.QueueDefault: queue},
		Workers: workers,
	}))
	check(client.Start(ctx))
	return client
}

func fill(ctx context.Context, pool *pgxpool.Pool, jobs int) {
	migrate(ctx, pool)
	tasks := make([]river.InsertManyParams, jobs)
	for n := range tasks {
		tasks[n].Args = task{N: n}
	}
	must(must(river.NewClient(riverpgxv5.New(pool), &river.Config{})).InsertManyFast(ctx, tasks))
	must(pool.Exec(ctx, "vacuum analyze"))
}

// measure starts a worker whose handlers call handle, stops it after the last job, and prints its figures.
func measure(jobs int, start func(handle func()) (stop func())) {
	var done atomic.Int64
	type moment struct {
		at  time.Time
		cpu float64
	}
	first, last := make(chan moment, 1), make(chan time.Time, 1)
	stop := start(func() {
		count := done.Add(1)
		if count == 1 {
			first <- moment{time.Now(), cpuSeconds()}
		}
		if count == int64(jobs) {
			last <- time.Now()
		}
	})
	begin, end := <-first, <-last
	stop() // stores the last completions
	fmt.Printf("%.0f %.2f %.3f\n", float64(jobs)/end.Sub(begin.at).Seconds(), cpuSeconds(), cpuSeconds()-begin.cpu)
}

func startRowbell(ctx context.Context, pool *pgxpool.Pool, batch int, handle func()) (stop func()) {
	options := rowbell.Options{Concurrency: 24, Prefetch: 4 * batch} // as in Node
	if batch == 1 {
		options = rowbell.Options{Concurrency: 4}
	}
	worker := rowbell.NewWorker(pool, "task", options)
	worker.Handle("task", func(context.Context, *rowbell.Job[task]) error {
		handle()
		return nil
	})
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { check(worker.Run(ctx)) })
	return func() {
		cancel()
		running.Wait()
	}
}

func startRiver(ctx context.Context, pool *pgxpool.Pool, batch int, handle func()) (stop func()) {
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[task]) error {
		handle()
		return nil
	}))

	// River fetches for its free workers, so their number is its batch. These are the settings of `river bench`.
	maxWorkers, cooldown, poll := 2000, 2*time.Millisecond, 20*time.Millisecond
	if batch == 1 { // with few workers, the cooldown between fetches is the limit
		maxWorkers, cooldown, poll = 4, river.FetchCooldownMin, river.FetchPollIntervalMin
	}
	client := start(ctx, pool, workers, river.QueueConfig{MaxWorkers: maxWorkers, FetchCooldown: cooldown, FetchPollInterval: poll})
	return func() { check(client.Stop(ctx)) }
}

// report works until a signal ends the process. quiet/README.md explains its settings.
func report(ctx context.Context, pool *pgxpool.Pool, port int) {
	reports := must(net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port)))
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, job *river.Job[order]) error {
		_, err := fmt.Fprintln(reports, job.Args.Key, job.Args.Tenant)
		return err
	}))
	<-start(ctx, pool, workers, river.QueueConfig{MaxWorkers: 100, FetchCooldown: river.FetchCooldownMin}).Stopped()
}

func main() {
	const usage = "usage: river fill|run|rowbell|migrate|report DATABASE_URL [--jobs N] [--batch N] [--port N]"
	flags := flag.NewFlagSet("river", flag.ExitOnError)
	jobs, batch := flags.Int("jobs", 100000, "how many jobs"), flags.Int("batch", 500, "1 for single jobs")
	port := flags.Int("port", 0, "where to report each job")
	if len(os.Args) < 3 {
		log.Fatal(usage)
	}
	check(flags.Parse(os.Args[3:]))
	ctx := context.Background()
	config := must(pgxpool.ParseConfig(os.Args[2]))
	config.MaxConns = 10
	pool := must(pgxpool.NewWithConfig(ctx, config))
	defer pool.Close()
	switch os.Args[1] {
	case "fill":
		fill(ctx, pool, *jobs)
	case "run":
		measure(*jobs, func(handle func()) func() { return startRiver(ctx, pool, *batch, handle) })
	case "rowbell":
		measure(*jobs, func(handle func()) func() { return startRowbell(ctx, pool, *batch, handle) })
	case "migrate":
		migrate(ctx, pool)
	case "report":
		report(ctx, pool, *port)
	default:
		log.Fatal(usage)
	}
}
