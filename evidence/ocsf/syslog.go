package ocsf

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/cursor"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
)

const (
	// maxMessage is rsyslog's default limit, just below the 8192 bytes that RFC 5425 recommends.
	maxMessage = 8096
	// facilityAudit is RFC 5424's facility "log audit".
	facilityAudit = 13

	ioTimeout    = 30 * time.Second
	minQuiet     = 250 * time.Millisecond
	firstBackoff = 500 * time.Millisecond
	maxBackoff   = 30 * time.Second
	maxPEMSize   = 1 << 20
)

// ErrConnect means that the first connection to a receiver failed.
var ErrConnect = errors.New("cannot connect to syslog receiver")

// SyslogConfig names a receiver. Addr and Cursor are required.
type SyslogConfig struct {
	Addr   string // host:port; the receiver's certificate must name the host
	Cursor string
	Tenant nhi.ID
	// CAFile replaces the system's roots. CertFile and KeyFile hold a client certificate. All are
	// PEM files, and are read for each connection.
	CAFile, CertFile, KeyFile string
	Logf                      func(format string, args ...any) // receives warnings
}

// Syslog sends events as RFC 5424 messages over TLS (RFC 5425).
//
// Syslog has no acknowledgements, and a successful write says only that the kernel has the data.
// The one thing that a receiver must answer is the closing of the connection (RFC 5425, 4.4), and
// it sees that only after all earlier data. So each batch gets its own connection, and the cursor
// moves only after an orderly close. Otherwise the whole batch is sent again.
type Syslog struct {
	cfg      SyslogConfig
	hostname string
	cursor   *cursor.Cursor
	conn     *connection // nil if the batch has not been sent, or must be sent again
	batch    []byte
	last     cursor.Mark // of the batch
}

// OpenSyslog reads the cursor and checks that the receiver accepts a connection.
func OpenSyslog(ctx context.Context, cfg SyslogConfig) (*Syslog, error) {
	if _, port, err := net.SplitHostPort(cfg.Addr); err != nil || port == "" {
		return nil, fmt.Errorf("syslog address %q is not host:port", cfg.Addr)
	}
	if (cfg.CertFile == "") != (cfg.KeyFile == "") {
		return nil, errors.New("a client certificate for syslog needs both a certificate file and a key file")
	}
	c, err := cursor.Open(cfg.Cursor, LogName(cfg.Tenant), cursor.Syslog)
	if err != nil {
		return nil, err
	}
	s := &Syslog{cfg: cfg, hostname: hostname(), cursor: c}
	if err = s.flush(ctx); err != nil { // an empty batch
		err = fmt.Errorf("%w %s: %w", ErrConnect, cfg.Addr, err)
	} else {
		err = c.Save()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// hostname returns the HOSTNAME field: printable ASCII without spaces, or "-".
func hostname() string {
	name, err := os.Hostname()
	if err != nil || name == "" || len(name) > 255 || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "-"
	}
	return name
}

// Next implements [Destination].
func (s *Syslog) Next() uint64 { return s.cursor.Next }

// Last implements [Destination].
func (s *Syslog) Last() (cursor.Mark, bool) { return s.cursor.Delivered() }

// Close implements [Destination].
func (s *Syslog) Close() error {
	s.disconnect()
	s.cursor.Close()
	return nil
}

// linger only delays the cursor: events are sent as they arrive.
func (s *Syslog) linger() time.Duration { return 5 * time.Second }

// frame returns a message preceded by its length.
func (s *Syslog) frame(e *Event) ([]byte, error) {
	// OCSF's severities 1 to 4 become informational (6), notice, warning and error (3).
	header := fmt.Sprintf("<%d>1 %s %s creto - ocsf - ", facilityAudit*8+7-e.SeverityID, e.at.Format("2006-01-02T15:04:05.000000Z"), s.hostname)
	text, err := e.encode(maxMessage - len(header))
	return fmt.Appendf(nil, "%d %s%s", len(header)+len(text), header, text), err
}

func (s *Syslog) add(ctx context.Context, e *Event) (int, error) {
	var frame []byte
	for _, e := range e.all() {
		one, err := s.frame(e)
		if err != nil {
			return 0, err
		}
		frame = append(frame, one...)
	}
	first := len(s.batch) == 0
	s.batch, s.last = append(s.batch, frame...), cursor.Mark{Index: e.index, UID: e.Metadata.UID}
	if first {
		s.conn, _ = s.dial(ctx) // if this fails, commit tries again and reports the error
	}
	if s.conn != nil && s.conn.write(ctx, frame) != nil {
		s.disconnect()
	}
	return len(s.batch), nil
}

// commit retries until the receiver has read the batch or ctx ends.
func (s *Syslog) commit(ctx context.Context) error {
	for backoff := firstBackoff; ; backoff = min(2*backoff, maxBackoff) {
		err := s.flush(ctx)
		if err == nil {
			if backoff > firstBackoff {
				s.cfg.Logf("syslog receiver %s is accepting events again", s.cfg.Addr)
			}
			s.batch = s.batch[:0]
			s.cursor.Advance(s.last)
			return s.cursor.Save()
		}
		if ctx.Err() == nil {
			s.cfg.Logf("warning: syslog receiver %s: %v; sending again from index %d in %v", s.cfg.Addr, err, s.cursor.Next, backoff)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("syslog receiver %s has not confirmed the events from index %d; the next run sends them again: %w", s.cfg.Addr, s.cursor.Next, ctx.Err())
		case <-time.After(backoff):
		}
	}
}

// flush sends the batch unless the current connection has carried it, and confirms it.
func (s *Syslog) flush(ctx context.Context) (err error) {
	defer s.disconnect()
	if s.conn == nil {
		if s.conn, err = s.dial(ctx); err != nil {
			return err
		}
		for chunk := range slices.Chunk(s.batch, 64<<10) { // each has its own timeout
			if err := s.conn.write(ctx, chunk); err != nil {
				return err
			}
		}
	}
	return s.conn.confirm(ctx)
}

func (s *Syslog) disconnect() {
	if s.conn != nil {
		_ = s.conn.tls.NetConn().Close()
		s.conn = nil
	}
}

func (s *Syslog) dial(ctx context.Context) (*connection, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if s.cfg.CAFile != "" {
		roots, err := textfile.Read(s.cfg.CAFile, maxPEMSize)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(roots) {
			return nil, fmt.Errorf("%s contains no PEM certificate", s.cfg.CAFile)
		}
	}
	if s.cfg.CertFile != "" {
		cert, err := pemfile.KeyPair(s.cfg.CertFile, s.cfg.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("load client certificate %s: %w", s.cfg.CertFile, err)
		}
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
	}
	start := time.Now()
	conn, err := (&tls.Dialer{NetDialer: &net.Dialer{Timeout: ioTimeout}, Config: config}).DialContext(ctx, "tcp", s.cfg.Addr)
	if err != nil {
		return nil, err
	}
	c := &connection{tls: conn.(*tls.Conn), quiet: max(minQuiet, time.Since(start)), closed: make(chan error, 1)}
	go func() {
		_, err := io.Copy(io.Discard, c.tls) // a receiver sends nothing but TLS alerts
		c.closed <- err
	}()
	return c, nil
}

// connection is one TLS connection to the receiver.
type connection struct {
	tls    *tls.Conn
	quiet  time.Duration // longer than a round trip
	closed chan error    // receives nil if the receiver closed TLS in an orderly way
}

// bound limits the next operations to ioTimeout and to ctx, until stop is called.
func (c *connection) bound(ctx context.Context) (stop func() bool) {
	_ = c.tls.SetWriteDeadline(time.Now().Add(ioTimeout)) // fails only if the write will
	return context.AfterFunc(ctx, func() { _ = c.tls.NetConn().Close() })
}

func (c *connection) write(ctx context.Context, data []byte) error {
	defer c.bound(ctx)()
	_, err := c.tls.Write(data)
	return err
}

// confirm closes the connection and returns nil only if the receiver has read everything.
func (c *connection) confirm(ctx context.Context) error {
	defer c.bound(ctx)()
	// Wait first, so that a close that the receiver began on its own is not taken for its answer.
	select {
	case err := <-c.closed:
		return cmp.Or(err, errors.New("the receiver closed the connection; it may have restarted or rejected the client certificate"))
	case <-time.After(c.quiet):
	}
	if err := errors.Join(c.tls.CloseWrite(), c.tls.SetReadDeadline(time.Now().Add(ioTimeout))); err != nil {
		return err
	}
	if err := <-c.closed; err != nil {
		return fmt.Errorf("wait for the receiver to close the connection: %w", err)
	}
	// A receiver that shuts down with unread data also sends close_notify, but then resets the TCP
	// connection instead of closing it.
	tcp := c.tls.NetConn().(*net.TCPConn)
	closeErr := tcp.CloseWrite()
	if _, err := io.Copy(io.Discard, tcp); err != nil || closeErr != nil {
		return fmt.Errorf("the receiver did not read all events: %w", cmp.Or(err, closeErr))
	}
	return nil
}
