package rowbell

// A job's transaction on a connection of the pool.
//
// The transaction of an abandoned handler is ended by closing its socket. That needs no right and no second
// connection, and behind a pooler it ends exactly the session that has the transaction.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// beginWithLimits returns what begins a job's transaction on this server.
func beginWithLimits(s server, timeout time.Duration) string {
	begin := "begin"
	if s.canCheckClient { // otherwise a server that runs a statement does not notice that its client has gone
		begin += "; set local client_connection_check_interval = 250"
	}
	if timeout > 0 && !s.hasIdleLimit { // it releases the locks of a frozen process
		begin += fmt.Sprintf("; set local idle_in_transaction_session_timeout = %d", (timeout + time.Second).Milliseconds())
	}
	return begin
}

// inPool returns the function that runs the transactions of tasks. An outage must not cost a job an attempt, so that
// function tries until the handler is aborted. It calls onOutage before its first pause.
func inPool(pool *pgxpool.Pool, begin string, onOutage func(*task, error)) func(context.Context, *task, func(pgx.Tx) error) error {
	return func(ctx context.Context, t *task, work func(pgx.Tx) error) error {
		t.setWaiting(time.Now())
		defer t.setWaiting(time.Time{})
		for dead, pause := int32(0), retryFirst; ; {
			if err := t.aborted(); err != nil {
				return err
			}
			pooled, err := pool.Acquire(ctx)
			if err == nil {
				var wasDead bool
				if wasDead, err = transactOn(ctx, pooled, begin, t, work); !wasDead {
					return err
				}
				if dead++; dead <= pool.Stat().MaxConns() { // after a failover, each idle connection may be dead
					continue
				}
			} else if ctx.Err() != nil || !isOutage(err) {
				return err
			}
			if pause == retryFirst {
				onOutage(t, err)
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("%w: %w", ctx.Err(), err)
			case <-time.After(pause):
				pause = min(2*pause, retryMost)
			}
		}
	}
}

// isOutage reports whether a connection has failed for another reason than its login, its database or a right.
func isOutage(err error) bool {
	_, isOfConnect := errors.AsType[*pgconn.ConnectError](err)
	state := sqlState(err)
	return isOfConnect && !slices.Contains([]string{"28", "3D", "42"}, state[:min(2, len(state))])
}

// transactOn takes the connection. wasDead says that it was lost before work began.
func transactOn(ctx context.Context, pooled *pgxpool.Conn, begin string, t *task, work func(pgx.Tx) error) (wasDead bool, err error) {
	conn := pooled.Conn()
	socket := conn.PgConn().Conn()
	if encrypted, ok := socket.(*tls.Conn); ok {
		socket = encrypted.NetConn() // the Close of TLS would write, and might wait
	}
	t.mu.Lock()
	t.cut = func() {
		pooled.Hijack() // the pool gets its place back, although the handler goes on
		socket.Close()
	}
	t.mu.Unlock()

	var tx pgx.Tx
	committed := false
	defer func() {
		if !committed {
			cleanup, cancel := context.WithTimeout(context.Background(), answerLimit)
			defer cancel()
			// A session that began while the database was read-only stays so.
			if tx == nil || sqlState(err) == "25006" || isReadOnly(conn.PgConn()) {
				conn.Close(cleanup)
			} else {
				_ = tx.Rollback(cleanup) // if that fails, pgx closes the connection
			}
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		t.cut = nil
		pooled.Release() // it does nothing after a cut
	}()

	if tx, err = conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: begin}); err != nil {
		return conn.IsClosed() && ctx.Err() == nil, err
	}
	t.setWaiting(time.Time{})
	if err = t.workAndComplete(ctx, tx, work); err != nil {
		return false, err
	}
	err = tx.Commit(context.WithoutCancel(ctx))
	committed = err == nil
	return false, err
}

func isReadOnly(conn *pgconn.PgConn) bool {
	return conn.ParameterStatus("default_transaction_read_only") == "on" || conn.ParameterStatus("in_hot_standby") == "on"
}
