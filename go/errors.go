package rowbell

// What a handler's error means for its job, and how it becomes text.

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	errorMostRunes = 1000 // what rowbell.worker_fail keeps
	postponeMost   = 7 * 24 * time.Hour
)

// Postpone returns the error with which a handler snoozes its job. The job runs again after the delay, which is at
// most 7 days, and uses none of its retries. A delay that has passed means now.
func Postpone(delay time.Duration, reason string) error {
	if delay > postponeMost {
		return fmt.Errorf("rowbell: the delay of Postpone is at most 7 days, not %v", delay)
	}
	return &postponement{max(delay, 0), reason}
}

// Permanent wraps an error with which a handler cancels its job's retries. The job is poisoned at once.
// Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

type postponement struct {
	delay  time.Duration
	reason string
}

func (p *postponement) Error() string { return p.reason }

type permanentError struct{ error }

func (p *permanentError) Unwrap() error { return p.error }

type panicError struct {
	value any
	stack []byte
}

func (p *panicError) Error() string { return fmt.Sprintf("panic: %v", p.value) }

// A failure has the arguments of rowbell.worker_fail.
type failure struct {
	Token   string `json:"token"`
	Text    string `json:"error"`
	DelayMs *int64 `json:"delay_ms"` // set for a postponement
	Final   bool   `json:"final"`

	cause error
	stack []byte // of a panic
}

func failureOf(token string, err error) (f *failure) {
	f = &failure{Token: token, Text: errorText(err), cause: err}
	defer func() { _ = recover() }() // a nil pointer in an error panics in its Unwrap; that is an ordinary failure
	if p, ok := errors.AsType[*panicError](err); ok {
		f.stack = p.stack
	}
	if _, f.Final = errors.AsType[*permanentError](err); f.Final {
		return f
	}
	if p, ok := errors.AsType[*postponement](err); ok {
		f.DelayMs = new(p.delay.Milliseconds())
	}
	return f
}

// The libraries for Node and Python hide the same.
const (
	secretName = `(?:authorization|cookie|(?:api[-_]?|auth-|subscription-)key|private-token|x-[\w-]{0,40}(?:token|secret))\\?["']?`
	quoted     = `\\"[^"]*"|"(?:\\.|[^"\\])*"|'[^']*'`
)

var (
	urlPassword = regexp.MustCompile(`(://[^\s:/]*:)(\S+)@`)
	portAndPath = regexp.MustCompile(`^\d+/`)
	secret      = regexp.MustCompile(`(?i)(password=)(?:'(?:\\.|[^'\\])*'|[^\s&"]+)` +
		`|(` + secretName + `(?: ?: ?| => ))(?:` + quoted + `|[^\r\n]*)` +
		`|(` + secretName + `, )(?:` + quoted + `)`)
)

// withoutSecrets hides the passwords of the connection strings that a text quotes, and the headers with credentials.
func withoutSecrets(text string) string {
	text = urlPassword.ReplaceAllStringFunc(text, func(match string) string {
		parts := urlPassword.FindStringSubmatch(match)
		if portAndPath.MatchString(parts[2]) {
			return match
		}
		return parts[1] + "***@"
	})
	return secret.ReplaceAllString(text, "${1}${2}${3}***")
}

// errorText returns one line that PostgreSQL can store: valid UTF-8, without control characters.
func errorText(err error) string {
	line := strings.Join(strings.Fields(withoutSecrets(fmt.Sprint(err))), " ") // Sprint survives a panic in Error
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r == utf8.RuneError {
			return '?'
		}
		return r
	}, fmt.Sprintf("%.*s", errorMostRunes, line))
}

// A loggedError prints without secrets. A slog.Handler that reports errors elsewhere can unwrap it.
type loggedError struct{ cause error }

func (l loggedError) Error() string        { return withoutSecrets(fmt.Sprint(l.cause)) }
func (l loggedError) Unwrap() error        { return l.cause }
func (l loggedError) LogValue() slog.Value { return slog.StringValue(l.Error()) }
