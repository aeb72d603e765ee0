package rowbell

// The statements of a worker.
//
// They use pgconn, below the application's type maps, query modes and tracers. They have no names, because a
// transaction pooler may send each to another session. The exception is a session that is certainly the worker's alone.

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"uuid"

	"github.com/jackc/pgx/v5/pgconn"
)

type session struct {
	conn     *pgconn.PgConn
	prepared map[string]string // the names of statements; nil unless the session is the worker's alone
	isStrict bool              // each statement needs a transaction at READ COMMITTED around it
}

// sqlState returns the code of an error that the server sent, or else "".
func sqlState(err error) string {
	if fromServer, ok := errors.AsType[*pgconn.PgError](err); ok {
		return fromServer.Code
	}
	return ""
}

// query takes one round trip. Its parameters and the values of its rows are text.
func (s session) query(ctx context.Context, sql string, parameters ...string) ([][][]byte, error) {
	values := make([][]byte, len(parameters))
	for i, parameter := range parameters {
		values[i] = []byte(parameter)
	}
	if s.prepared != nil {
		name, ok := s.prepared[sql]
		if !ok {
			name = "rowbell_" + strconv.Itoa(len(s.prepared))
			if _, err := s.conn.Prepare(ctx, name, sql, nil); err != nil {
				return nil, err
			}
			s.prepared[sql] = name
		}
		result := s.conn.ExecPrepared(ctx, name, values, nil, nil).Read()
		return result.Rows, result.Err
	}
	if !s.isStrict {
		result := s.conn.ExecParams(ctx, sql, values, nil, nil, nil).Read()
		return result.Rows, result.Err
	}
	var batch pgconn.Batch
	batch.ExecParams("begin isolation level read committed", nil, nil, nil, nil)
	batch.ExecParams(sql, values, nil, nil, nil)
	batch.ExecParams("commit", nil, nil, nil, nil)
	results, err := s.conn.ExecBatch(ctx, &batch).ReadAll()
	if err != nil {
		return nil, err
	}
	return results[1].Rows, nil
}

func uuids(tokens []string) string    { return "{" + strings.Join(tokens, ",") + "}" }
func interval(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) + " ms" }
func isTrue(value []byte) bool        { return string(value) == "t" }

// A batch is what one fetch returns.
type batch struct {
	tasks          []*task
	hasMore        bool   // the next fetch may find jobs at once
	subscriptionID string // empty if the hints of all subscriptions matter
}

// next completes the jobs that are done, and fetches.
func (s session) next(ctx context.Context, subscription string, done []string, most int, lease time.Duration) (batch, error) {
	traced, trace, kept := isTracing(), "null", ""
	if traced {
		trace = "case when token is not null then rowbell.worker_traceparent(token) end"
	}
	if s.prepared != nil {
		kept = ", kept => null" // nobody reads lastval() there
	}
	rows, err := s.query(ctx, `select token, id, type, subject, scope, data, attempt, alone, is_last_attempt, has_more,
		subscription_id, `+trace+` from rowbell.worker_round($1, $2, $3, $4`+kept+`)`,
		subscription, uuids(done), strconv.Itoa(most), interval(lease))
	if err != nil {
		return batch{}, err
	}
	fetched := batch{tasks: make([]*task, 0, len(rows))}
	for i, row := range rows {
		if i == len(rows)-1 {
			fetched.hasMore, fetched.subscriptionID = isTrue(row[9]), string(row[10])
		}
		if len(row[0]) == 0 {
			break
		}
		id, idErr := uuid.Parse(string(row[1]))
		attempt, attemptErr := strconv.Atoi(string(row[6]))
		if err := errors.Join(idErr, attemptErr); err != nil {
			return batch{}, fmt.Errorf("rowbell: read a job: %w", err)
		}
		fetched.tasks = append(fetched.tasks, &task{
			token: string(row[0]), alone: isTrue(row[7]), traced: traced, traceparent: string(row[11]),
			job: Job[json.RawMessage]{
				ID: id, Type: string(row[2]), Subject: string(row[3]), Scope: string(row[4]), Data: row[5],
				Timestamp: time.UnixMilli(int64(binary.BigEndian.Uint64(id[:]) >> 16)), // a UUIDv7 begins with it
				Attempt:   attempt, IsLastAttempt: isTrue(row[8]),
			},
		})
	}
	return fetched, nil
}

func (s session) complete(ctx context.Context, tokens []string) error {
	_, err := s.query(ctx, "select rowbell.worker_complete($1, strict => false)", uuids(tokens))
	return err
}

// commit completes a job in its handler's transaction. A stale token is an error, which undoes that transaction.
func (s session) commit(ctx context.Context, token string) (needsRelease bool, err error) {
	rows, err := s.query(ctx, "select rowbell.worker_commit($1)", token)
	return err == nil && isTrue(rows[0][0]), err
}

func (s session) release(ctx context.Context, tokens []string) error {
	_, err := s.query(ctx, "select rowbell.worker_release($1)", uuids(tokens))
	return err
}

// extend returns the tokens whose lease is lost.
func (s session) extend(ctx context.Context, tokens []string, lease time.Duration) (map[string]bool, error) {
	rows, err := s.query(ctx, "select unnest(rowbell.worker_extend($1, $2))", uuids(tokens), interval(lease))
	if err != nil {
		return nil, err
	}
	lost := make(map[string]bool, len(rows))
	for _, row := range rows {
		lost[string(row[0])] = true
	}
	return lost, nil
}

func (s session) fail(ctx context.Context, failures []*failure) error {
	const fail = `select rowbell.worker_fail(f.token, f.error, f.delay_ms * interval '1 millisecond', f.final)
		from json_to_recordset($1) as f (token uuid, error text, delay_ms float8, final boolean)`
	encoded, err := json.Marshal(failures)
	if err != nil {
		return err
	}
	if _, err = s.query(ctx, fail, string(encoded)); sqlState(err) == "22P05" {
		// The database's encoding lacks a character. The round is repeated, with plainer texts.
		for _, f := range failures {
			f.Text = strings.Map(toASCII, f.Text)
		}
	}
	return err
}

func toASCII(r rune) rune {
	if r > unicode.MaxASCII {
		return '?'
	}
	return r
}
