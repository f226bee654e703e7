package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"os"
	"strconv"
	"time"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/ledger/outbox"
)

// implicitTLS reports whether an SMTP port starts with TLS. Amazon SES also has 2465.
func implicitTLS(port string) bool {
	n, _ := strconv.Atoi(port)
	return n == 465 || n == 2465
}

// smtpSession is a connection to an SMTP server.
type smtpSession struct {
	conn   net.Conn // below TLS
	client *smtp.Client
	stop   func() bool // stops closing conn at the end of the attempt
	token  string      // the OAuth access token, which errors must not quote
	sent   int
	broken bool // the connection has failed
	ended  bool // the server takes no more mail in this session
}

// dialSMTP returns an authenticated session that is closed when ctx ends.
func (s *Service) dialSMTP(ctx context.Context, e *endpoint) (*smtpSession, error) {
	if e.Settings.OAuthTokenURL == "" {
		return s.openSMTP(ctx, e, "")
	}
	for retried := false; ; retried = true {
		token, cached, err := s.tokens.get(ctx, s.http, e)
		if err != nil {
			return nil, err
		}
		session, err := s.openSMTP(ctx, e, token)
		if !errors.Is(err, errTokenRejected) {
			return session, err
		}
		// A token can be revoked, or predate the permission that it needs.
		if s.tokens.forget(e); retried || !cached {
			return nil, err
		}
	}
}

func (s *Service) openSMTP(ctx context.Context, e *endpoint, token string) (*smtpSession, error) {
	conn, err := s.cfg.Dialer.dialMail(ctx, e.Settings.SMTP, e.setAt)
	if err != nil {
		return nil, err
	}
	c := &smtpSession{conn: limitedConn{conn, io.LimitReader(conn, maxResponse)}, token: token}
	c.stop = context.AfterFunc(ctx, func() { conn.Close() })
	if err = c.greet(e.Settings.SMTP); err == nil && e.Settings.Username != "" {
		err = c.authenticate(e)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// greet requires TLS except on loopback.
func (c *smtpSession) greet(address string) error {
	host, port, _ := net.SplitHostPort(address) // checked by openEndpoint
	conn, config := c.conn, &tls.Config{ServerName: host}
	if implicitTLS(port) {
		conn = tls.Client(conn, config)
	}
	err := c.do(stepGreeting, func() (err error) {
		c.client, err = smtp.NewClient(conn, host)
		return err
	})
	if err != nil {
		return err
	}
	name, _ := os.Hostname()
	err = c.do(stepHello, func() error { return c.client.Hello(cmp.Or(name, "localhost")) })
	if err != nil || implicitTLS(port) || loopback.IsHost(host) {
		return err
	}
	if offered, _ := c.client.Extension("STARTTLS"); !offered {
		return errors.New("the SMTP server does not offer STARTTLS, and mail needs TLS; enable it, or use port 465")
	}
	return c.do(stepStartTLS, func() error { return c.client.StartTLS(config) })
}

// do runs a step within its timeout, and explains and classifies a failure.
func (c *smtpSession) do(step smtpStep, run func() error) error {
	err := c.conn.SetDeadline(time.Now().Add(step.timeout))
	if err == nil {
		err = run()
	}
	if err == nil {
		return nil
	}
	secrets := redact.Secrets{c.token} // sendError does not know it
	if refusal, ok := errors.AsType[*textproto.Error](err); ok {
		reply := parseReply(&textproto.Error{Code: refusal.Code, Msg: secrets.Text(refusal.Msg)})
		// Any other recipient would get the same reply.
		c.ended = step == stepSender || reply.throttled() && step != stepRecipient
		return reply.failure(step)
	}
	c.broken = true
	switch timedOut := errors.Is(err, os.ErrDeadlineExceeded); {
	case timedOut && step == stepGreeting:
		return unanswered("the SMTP server sent no greeting within %s; check the port: only 465 and 2465 start with TLS", step.timeout)
	case timedOut:
		return unanswered("the SMTP server did not confirm %s within %s", step.name, step.timeout)
	}
	return fmt.Errorf("the SMTP server failed at %s: %w", step.name, secrets.Error(explainTLS(err)))
}

// usable reports whether send may be called.
func (c *smtpSession) usable() bool { return !c.broken && !c.ended }

// send delivers a mail to its one recipient.
func (c *smtpSession) send(ctx context.Context, m *mail.Msg) error {
	err := c.transact(ctx, m)
	if err == nil {
		c.sent++
	} else if c.usable() && c.do(stepReset, c.client.Reset) != nil {
		c.ended = true
	}
	return err
}

func (c *smtpSession) transact(ctx context.Context, m *mail.Msg) error {
	from, fromErr := m.GetSender(false)
	to, toErr := m.GetRecipients()
	if err := errors.Join(fromErr, toErr); err != nil {
		return err
	}
	if err := c.do(stepSender, func() error { return c.client.Mail(from) }); err != nil {
		return err
	}
	if err := c.do(stepRecipient, func() error { return c.client.Rcpt(to[0]) }); err != nil {
		return err
	}
	// If the attempt ended during the wait after the final dot, the next one would repeat the mail.
	if end, ok := ctx.Deadline(); ok && c.sent > 0 && time.Until(end) < stepData.timeout+stepContent.timeout+stepDot.timeout {
		c.ended = true
		return &outbox.SendError{Err: errors.New("the SMTP server is slow; the next attempt sends the remaining mail"), RateLimited: true}
	}
	var content io.WriteCloser
	err := c.do(stepData, func() (err error) {
		content, err = c.client.Data()
		return err
	})
	if err != nil {
		return err
	}
	err = c.do(stepContent, func() error {
		_, err := m.WriteTo(content)
		return err
	})
	if err != nil {
		return err
	}
	return c.do(stepDot, content.Close)
}

func (c *smtpSession) close() {
	if c.client != nil && !c.broken && c.client.HasConnection() {
		_ = c.do(stepQuit, c.client.Quit) // the server has confirmed each mail already
	}
	c.stop()
	c.conn.Close()
}
