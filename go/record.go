// Package rowbell records events in a pgx transaction, and runs handlers for the jobs of a worker subscription.
//
// It calls only Rowbell's public SQL functions, which decide about retries, order and limits.
// The guide is docs/delivery/go.md.
package rowbell

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"uuid"

	"github.com/jackc/pgx/v5"
)

const contextMostBytes = 2048 // rowbell.context_now ignores a larger one

// Event is a domain event.
type Event struct {
	Type    string // a declared event type
	Subject string // what the event is about; an ordered subscription keeps the order of each subject
	Scope   string // its tenant, if it has one
	Data    any    // encoded by encoding/json; nil is an empty object
}

// Record adds an event to the transaction, and returns its id. If ctx has a span, that becomes the transaction's trace.
func Record(ctx context.Context, tx pgx.Tx, event Event) (uuid.UUID, error) {
	data := []byte("{}")
	if event.Data != nil {
		var err error
		if data, err = json.Marshal(event.Data); err != nil {
			return uuid.Nil(), fmt.Errorf("rowbell: encode the data of %s: %w", event.Type, err)
		}
	}
	// The filter runs before the call, so the trace needs no round trip of its own.
	const record = `select rowbell.record($1::text, $2::text, $3::text::jsonb, nullif($4::text, ''))::text
		where case when $5::text = '' then true else set_config('rowbell.traceparent', $5::text, true) is not null end`
	var id string
	err := tx.QueryRow(ctx, record, event.Type, event.Subject, string(data), event.Scope, traceparentOf(ctx)).Scan(&id)
	if err != nil {
		return uuid.Nil(), fmt.Errorf("rowbell: record %s: %w", event.Type, err)
	}
	return uuid.Parse(id)
}

// SetContext says who is acting, for the later events of the transaction, including those of published tables.
// The values must encode as a JSON object, or be nil. If ctx has a span, that becomes the transaction's trace.
func SetContext(ctx context.Context, tx pgx.Tx, values any) error {
	text, err := json.Marshal(values)
	switch {
	case err != nil:
		return fmt.Errorf("rowbell: encode the context: %w", err)
	case string(text) == "null":
		text = nil
	case text[0] != '{':
		return fmt.Errorf("rowbell: a context must be a struct or a map, not %T", values)
	case len(text) > contextMostBytes:
		return fmt.Errorf("rowbell: a context has at most %d bytes of JSON, not %d", contextMostBytes, len(text))
	case bytes.Contains(bytes.ReplaceAll(text, []byte(`\\`), nil), []byte(`\u0000`)):
		return errors.New("rowbell: a context cannot contain a NUL")
	}
	const set = `select set_config(name, value, true)
		from (values ('rowbell.context', $1::text), ('rowbell.traceparent', $2::text)) as given (name, value)
		where value <> ''`
	if _, err := tx.Exec(ctx, set, string(text), traceparentOf(ctx)); err != nil {
		return fmt.Errorf("rowbell: set the context: %w", err)
	}
	return nil
}
