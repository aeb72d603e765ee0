package rowbell

// The worker's own connection. In the pool it could be starved by handlers that hold every connection, and lose their
// leases; and a LISTEN would take a connection from them for good.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgxpool"
)

const answerLimit = 15 * time.Second // then a connection counts as dead

// It quotes nothing, because any part of a malformed URL may be the password.
var errInvalidURL = errors.New("rowbell: DirectURL is invalid. It must begin with postgresql://. " +
	"In its password, write / as %2F, ? as %3F, # as %23 and % as %25")

// pgx would take a part of the password for a host or a database, which errors quote. These are: anything before the
// scheme, and a slash in the password.
var misreadURL = regexp.MustCompile(`^[^/=]*[^\w/=][^/=]*://|^\w+://[^/@]*:[^/]*/[^?]*@`)

// server is what the worker has learned when it connected.
type server struct {
	canCheckClient bool // it depends on the platform
	hasIdleLimit   bool
	isStrict       bool // the default isolation level is above READ COMMITTED
	listens        bool
}

// One goroutine at a time uses an ownConnection.
type ownConnection struct {
	config    *pgxpool.Config // a copy of the pool's, for its hooks
	directURL string
	onHint    func(subscriptionIDs []string)

	conn         *pgx.Conn // nil while it is closed
	session      session
	server       server
	hasConnected bool
}

func newOwnConnection(pool *pgxpool.Pool, directURL string, onHint func([]string)) (*ownConnection, error) {
	config := pool.Config()
	if directURL != "" {
		direct, err := pgx.ParseConfig(directURL)
		if err != nil || misreadURL.MatchString(directURL) || !utf8.ValidString(direct.Password) {
			return nil, errInvalidURL
		}
		if direct.Password == "" && direct.User == config.ConnConfig.User {
			direct.Password = config.ConnConfig.Password
		}
		config.ConnConfig = direct
	}
	return &ownConnection{config: config, directURL: directURL, onHint: onHint}, nil
}

func (c *ownConnection) connect(ctx context.Context) (*pgx.Conn, error) {
	onNotification := func(_ *pgconn.PgConn, n *pgconn.Notification) {
		if _, ids, _ := strings.Cut(n.Payload, "/"); strings.HasPrefix(n.Payload, "worker ") {
			c.onHint(strings.FieldsFunc(ids, func(r rune) bool { return r == ',' }))
		}
	}
	// Each round interrupts the wait for a notification. Another handler might send a cancel request for that.
	byDeadline := func(conn *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.DeadlineContextWatcherHandler{Conn: conn.Conn()}
	}
	if c.config.New2Options != nil { // the pool is from pgxpool.New2
		options := c.config.New2Options.Connection.Copy()
		options.OnNotification, options.BuildContextWatcherHandler = onNotification, byDeadline
		return pgx.Connect2(ctx, cmp.Or(c.directURL, c.config.ConnConfig.Connect2String), options)
	}
	config := c.config.ConnConfig.Copy()
	if c.config.BeforeConnect != nil { // it may make a password that expires
		if err := c.config.BeforeConnect(ctx, config); err != nil {
			return nil, err
		}
	}
	config.OnNotification, config.BuildContextWatcherHandler = onNotification, byDeadline
	return pgx.ConnectConfig(ctx, config)
}

func (c *ownConnection) open(ctx context.Context) (err error) {
	if c.conn, err = c.connect(ctx); err != nil {
		return err
	}
	c.hasConnected = true
	if c.config.AfterConnect != nil { // it may set the role that owns the subscription
		if err := c.config.AfterConnect(ctx, c.conn); err != nil {
			return err
		}
	}
	return c.setUp(ctx, c.conn.PgConn())
}

func (c *ownConnection) setUp(ctx context.Context, conn *pgconn.PgConn) error {
	c.session = session{conn: conn}
	rows, err := c.session.query(ctx, `select pg_backend_pid(),
		version() ~ 'linux' or version() ~ 'darwin|bsd' and current_setting('server_version_num')::int >= 150000,
		current_setting('idle_in_transaction_session_timeout') <> '0',
		current_setting('default_transaction_isolation') ~ 'repeatable|serial'`)
	if err != nil {
		return err
	}
	// A pooler announces a process id of its own. There, SET and LISTEN would stay on a session that others may use.
	// DirectURL is trusted only for LISTEN, which changes no query of the application.
	row := rows[0]
	isOurs := string(row[0]) == strconv.FormatUint(uint64(conn.PID()), 10)
	c.server = server{isTrue(row[1]), isTrue(row[2]), isTrue(row[3]), isOurs || c.directURL != ""}
	c.session.isStrict = c.server.isStrict && !isOurs

	sql := "listen rowbell_jobs"
	if isOurs {
		c.session.prepared = map[string]string{}
		// The server gives up before we do. Otherwise a fetch that waited for a lock would lease jobs to nobody.
		sql += fmt.Sprintf("; set statement_timeout = %d; set default_transaction_isolation = 'read committed'",
			(answerLimit - 5*time.Second).Milliseconds())
	}
	if !c.server.listens {
		return nil
	}
	return conn.Exec(ctx, sql).Close()
}

// listen passes on hints until ctx ends. It returns an error if the connection is lost.
func (c *ownConnection) listen(ctx context.Context) error {
	for c.conn != nil && ctx.Err() == nil {
		err := c.session.conn.WaitForNotification(ctx)
		if err != nil && (ctx.Err() == nil || c.conn.IsClosed()) {
			c.close()
			return err
		}
	}
	return nil
}

func (c *ownConnection) close() {
	if c.conn == nil {
		return
	}
	if c.config.BeforeClose != nil {
		c.config.BeforeClose(c.conn)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c.conn.Close(ctx)
	c.conn = nil
}
