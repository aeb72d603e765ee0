package rowbell

// A round extends leases, reports all results since the last round, and fetches jobs for the free places.
// So the busier the worker is, the more jobs share a statement.

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

const borrowLimit = 250 * time.Millisecond // results must not wait for a pool that handlers hold

var errPoolBusy = errors.New("rowbell: the pool has no spare connection")

// results are what the database does not know yet.
type results struct {
	done, released []string
	failed         []*failure
}

func (r *results) isEmpty() bool { return len(r.done)+len(r.released)+len(r.failed) == 0 }

func (r *results) add(more results) {
	r.done = append(r.done, more.done...)
	r.released = append(r.released, more.released...)
	r.failed = append(r.failed, more.failed...)
}

// The loop fills in a round, another goroutine runs it, and the loop reads the answers.
type round struct {
	results
	subscription string
	lease        time.Duration
	extend       []*task
	most         int // jobs to fetch
	sentAt       time.Time
	isBorrowed   bool            // it uses a connection of the pool
	idle         context.Context // ends when the own connection is needed for the next round

	batch
	server       server
	hasConnected bool
	lost         map[string]bool // nil unless the leases were extended
	err          error

	unfinished int // the loop counts the jobs of this fetch that have not ended
}

func (r *round) exchange(ctx context.Context, s session) (err error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	if len(r.extend) > 0 {
		tokens := make([]string, len(r.extend))
		for i, t := range r.extend {
			tokens[i] = t.token
		}
		if r.lost, err = s.extend(ctx, tokens, r.lease); err != nil {
			return err
		}
	}
	if len(r.failed) > 0 {
		if err := s.fail(ctx, r.failed); err != nil {
			return err
		}
		r.failed = nil
	}
	if len(r.released) > 0 {
		if err := s.release(ctx, r.released); err != nil {
			return err
		}
		r.released = nil
	}
	if r.most > 0 {
		r.batch, err = s.next(ctx, r.subscription, r.done, r.most, r.lease)
	} else if len(r.done) > 0 {
		err = s.complete(ctx, r.done)
	}
	return err
}

// runOn closes the connection after any error, so the next round finds the new primary after a failover.
func (r *round) runOn(ctx context.Context, c *ownConnection) {
	if c.conn == nil {
		connecting, cancel := context.WithTimeout(ctx, answerLimit)
		r.err = c.open(connecting)
		cancel()
	}
	if r.err == nil {
		r.err = r.exchange(ctx, c.session)
	}
	if r.err != nil {
		c.close()
	}
	r.server, r.hasConnected = c.server, c.hasConnected
}

func (r *round) runBorrowed(ctx context.Context, pool *pgxpool.Pool) {
	r.hasConnected = true
	waiting, cancel := context.WithTimeout(ctx, borrowLimit)
	defer cancel()
	pooled, err := pool.Acquire(waiting)
	if err != nil {
		r.err = errPoolBusy // the own connection reports an outage
		return
	}
	defer pooled.Release()
	if r.err = r.exchange(ctx, session{conn: pooled.Conn().PgConn(), isStrict: r.server.isStrict}); r.err != nil {
		pooled.Conn().Close(waiting)
	}
}

// isRefused reports whether the subscription, a right or the schema is missing.
// A login that worked before may work again, as after a failover.
func (r *round) isRefused() bool {
	state := sqlState(r.err)
	switch state[:min(2, len(state))] {
	case "42", "3F":
		return true
	case "28", "3D":
		return !r.hasConnected
	}
	return false
}
