package rowbell

// The transaction as a handler gets it, which only the worker may end.
//
// A handler's commit is refused. Its rollback only dooms the transaction, because it often stands before the return of
// an error that must not be hidden. Neither reaches the server, so no later statement can run outside the transaction.

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	errCommitRefused = errors.New("rowbell: a commit inside job.Transaction is refused, because it commits together " +
		"with the job. Remove the commit, or use a savepoint")
	errRolledBack = errors.New("rowbell: job.Transaction rolled back")
)

// A guard refuses every statement once its transaction is doomed.
type guard struct {
	pgx.Tx
	doom        *error // shared with its savepoints
	isSavepoint bool
}

func (g guard) check(sql string) error {
	if *g.doom == nil {
		*g.doom = endingIn(sql)
	}
	return *g.doom
}

func (g guard) Begin(ctx context.Context) (pgx.Tx, error) {
	if *g.doom != nil {
		return nil, *g.doom
	}
	savepoint, err := g.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return guard{savepoint, g.doom, true}, nil
}

func (g guard) Commit(ctx context.Context) error {
	if g.isSavepoint && *g.doom == nil {
		return g.Tx.Commit(ctx)
	}
	return g.check("commit")
}

func (g guard) Rollback(ctx context.Context) error {
	switch {
	case *g.doom != nil:
		return pgx.ErrTxClosed
	case g.isSavepoint:
		return g.Tx.Rollback(ctx)
	}
	*g.doom = errRolledBack
	return nil
}

func (g guard) Exec(ctx context.Context, sql string, arguments ...any) (pgconn.CommandTag, error) {
	if err := g.check(sql); err != nil {
		return pgconn.CommandTag{}, err
	}
	return g.Tx.Exec(ctx, sql, arguments...)
}

func (g guard) Query(ctx context.Context, sql string, arguments ...any) (pgx.Rows, error) {
	if err := g.check(sql); err != nil {
		return refusedRows{err: err}, err
	}
	return g.Tx.Query(ctx, sql, arguments...)
}

func (g guard) QueryRow(ctx context.Context, sql string, arguments ...any) pgx.Row {
	if err := g.check(sql); err != nil {
		return refusedRows{err: err}
	}
	return g.Tx.QueryRow(ctx, sql, arguments...)
}

func (g guard) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	if err := g.check(sql); err != nil {
		return nil, err
	}
	return g.Tx.Prepare(ctx, name, sql)
}

func (g guard) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, query := range batch.QueuedQueries {
		if err := g.check(query.SQL); err != nil {
			return refusedBatch{err}
		}
	}
	return g.Tx.SendBatch(ctx, batch)
}

func (g guard) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, rows pgx.CopyFromSource) (int64, error) {
	if *g.doom != nil {
		return 0, *g.doom
	}
	return g.Tx.CopyFrom(ctx, table, columns, rows)
}

// The callers of pgx may ignore the error of Query, and find it in the rows.
type refusedRows struct {
	pgx.Rows // its other methods need a row
	err      error
}

func (r refusedRows) Close()                                       {}
func (r refusedRows) Err() error                                   { return r.err }
func (r refusedRows) Next() bool                                   { return false }
func (r refusedRows) Scan(...any) error                            { return r.err }
func (r refusedRows) CommandTag() pgconn.CommandTag                { return pgconn.CommandTag{} }
func (r refusedRows) FieldDescriptions() []pgconn.FieldDescription { return nil }

type refusedBatch struct{ err error }

func (b refusedBatch) Exec() (pgconn.CommandTag, error) { return pgconn.CommandTag{}, b.err }
func (b refusedBatch) Query() (pgx.Rows, error)         { return refusedRows{err: b.err}, b.err }
func (b refusedBatch) QueryRow() pgx.Row                { return refusedRows{err: b.err} }
func (b refusedBatch) Tx() pgx.Tx                       { return nil }
func (b refusedBatch) Close() error                     { return b.err }
