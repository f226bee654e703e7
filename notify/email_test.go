package notify

import (
	"context"
	"encoding/base64"
	"errors"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/notify/channel"
)

// fakeSMTP is an SMTP server in memory. Its steps are "greeting", "." and the names of commands.
type fakeSMTP struct {
	mechanisms string
	delays     map[string]time.Duration
	// reply overrides a step's reply unless it returns "". AUTH's argument is the decoded response.
	reply func(step, argument string) string

	mu       sync.Mutex
	commands []string
	accepted []string // recipients
}

func smtpReplyAt(at, reply string) func(step, argument string) string {
	return func(step, _ string) string {
		if step == at {
			return reply
		}
		return ""
	}
}

func (f *fakeSMTP) service(t *testing.T) *Service {
	return New(Config{Dialer: &Dialer{Allow: Loopback(), Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go f.serve(t.Context(), textproto.NewConn(server))
		return client, nil
	}}})
}

func (f *fakeSMTP) serve(ctx context.Context, c *textproto.Conn) {
	defer c.Close()
	var to string
	for step, argument := "greeting", ""; ; {
		reply := "250 ok"
		switch step {
		case "greeting":
			reply = "220 ready"
		case "EHLO":
			reply = strings.TrimSpace("250-fake\r\n250 AUTH " + f.mechanisms)
		case "AUTH":
			_, encoded, _ := strings.Cut(argument, " ")
			if encoded == "" {
				_ = c.PrintfLine("334 ")
				encoded, _ = c.ReadLine()
			}
			decoded, _ := base64.StdEncoding.DecodeString(encoded)
			reply, argument = "235 2.7.0 ok", string(decoded)
		case "RCPT":
			to = strings.Trim(strings.TrimPrefix(argument, "TO:"), "<>")
		case "DATA":
			reply = "354 go on"
		case "QUIT":
			reply = "221 bye"
		}
		if f.reply != nil {
			if own := f.reply(step, argument); own != "" {
				reply = own
			}
		}
		if step == "." && reply[0] == '2' {
			f.record(&f.accepted, to)
		}
		select {
		case <-time.After(f.delays[step]):
		case <-ctx.Done():
			return
		}
		if c.PrintfLine("%s", reply) != nil || step == "QUIT" || strings.HasPrefix(reply, "421") {
			return
		}
		if strings.HasPrefix(reply, "354") {
			if _, err := c.ReadDotBytes(); err != nil {
				return
			}
			step, argument = ".", to
			continue
		}
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		f.record(&f.commands, line)
		step, argument, _ = strings.Cut(line, " ")
	}
}

func (f *fakeSMTP) record(list *[]string, entry string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	*list = append(*list, entry)
}

func (f *fakeSMTP) expectMail(t *testing.T, want ...string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.accepted, want) {
		t.Errorf("got mail for %q, want %q", f.accepted, want)
	}
}

func emailEndpoint(to ...string) *endpoint {
	return &endpoint{name: "mail", Config: channel.Config{
		Settings: channel.Settings{SMTP: "localhost:587", From: "Creto <creto@example.com>", To: to},
		Secrets:  channel.Secrets{SigningSecret: strings.Repeat("k", 24)},
	}}
}

func emailNotice() *notice {
	return &notice{title: "Test", summary: "It works.", Delivery: &outbox.Delivery{
		Channel: outbox.Channel{Type: channel.Email}, Message: outbox.Message{Topic: outbox.KindTest},
	}}
}

// attemptEmail makes one attempt, as the outbox does, and returns the failure that it would record.
func attemptEmail(t *testing.T, s *Service, e *endpoint, n *notice) *outbox.SendError {
	ctx, cancel := context.WithTimeout(t.Context(), SendTimeout(n.Channel))
	defer cancel()
	report, err := s.sendEmail(ctx, e, n)
	failure, _ := errors.AsType[*outbox.SendError](sendError(err, e, n))
	n.Message.Reached = append(n.Message.Reached, report.Reached...)
	return failure
}

// expectEmailFailure checks the part of an error that the log keeps. An empty want means success.
func expectEmailFailure(t *testing.T, got *outbox.SendError, want string) {
	t.Helper()
	if got == nil {
		if want != "" {
			t.Fatalf("got success, want %q", want)
		}
	} else if text := got.Error(); want == "" || !strings.Contains(text[:min(len(text), outbox.MaxError)], want) {
		t.Fatalf("got %q, want %q", text, want)
	}
}

func TestSlowSMTPServerGetsEachMailOnce(t *testing.T) {
	for name, c := range map[string]struct {
		delays   map[string]time.Duration
		attempts int
	}{
		"12 s after the dot":  {map[string]time.Duration{".": 12 * time.Second}, 1},
		"9 min after the dot": {map[string]time.Duration{".": 9 * time.Minute}, 3},
		"every command":       {map[string]time.Duration{"greeting": 20 * time.Second, "EHLO": 20 * time.Second, "MAIL": 50 * time.Second, "RCPT": 50 * time.Second, "DATA": 50 * time.Second}, 3},
		"QUIT":                {map[string]time.Duration{"QUIT": time.Hour}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeSMTP{delays: c.delays}
				s, e, n := f.service(t), emailEndpoint("a@example.com", "b@example.com", "c@example.com"), emailNotice()
				for range c.attempts - 1 {
					if failure := attemptEmail(t, s, e, n); failure == nil || !failure.RateLimited {
						t.Fatalf("got %+v, want a delay", failure)
					}
				}
				expectEmailFailure(t, attemptEmail(t, s, e, n), "")
				f.expectMail(t, e.Settings.To...)
			})
		})
	}
}

func TestSilentSMTPServer(t *testing.T) {
	for step, want := range map[string]time.Duration{
		"greeting": 30 * time.Second, "EHLO": 30 * time.Second, "AUTH": time.Minute, "MAIL": time.Minute,
		"RCPT": time.Minute, "DATA": time.Minute, ".": 10 * time.Minute,
	} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeSMTP{mechanisms: "PLAIN", delays: map[string]time.Duration{step: time.Hour}}
				e, start := emailEndpoint("a@example.com", "b@example.com"), time.Now()
				e.Settings.Username, e.Secrets.Password = "creto", "hunter2"
				failure := attemptEmail(t, f.service(t), e, emailNotice())
				expectEmailFailure(t, failure, "within "+want.String())
				if got := time.Since(start); got != want || failure.Permanent || failure.RateLimited || failure.RetryAfter > 0 || !errors.Is(failure, context.DeadlineExceeded) {
					t.Errorf("got %+v after %v, want a timeout after %v", *failure, got, want)
				}
			})
		})
	}
}

func TestSMTPReplyClasses(t *testing.T) {
	const limited, retried, final = "rate limit", "retried", "permanent"
	for _, c := range []struct{ step, reply, want string }{
		{"greeting", "421 4.7.0 Try again later", limited},
		{"greeting", "421 Too many concurrent SMTP connections", limited},
		{"greeting", "421 4.3.2 Shutting down", retried},
		{"greeting", "554 5.7.1 No service", retried},
		{"AUTH", "454 4.7.0 Too many login attempts", limited},
		{"AUTH", "454 4.7.0 Temporary authentication failure", retried},
		{"AUTH", "535 5.7.8 Wrong", retried},
		{"MAIL", "451 4.7.500 Server busy", limited},
		{"MAIL", "421 4.4.2 Message submission rate for this client has exceeded the limit", limited},
		{"MAIL", "530 5.7.57 Client not authenticated", retried},
		{"RCPT", "450 4.7.1 Greylisted", limited},
		{"RCPT", "452-4.7.28 Slow\r\n452 4.7.28 down", limited},
		{"RCPT", "450 4.1.2 Domain not found", retried},
		{"RCPT", "454 4.7.1 Relay access denied", retried},
		{"RCPT", "530 5.7.0 Authentication required", retried},
		{"RCPT", "552 5.2.2 Mailbox full", retried},
		{"RCPT", "550 5.4.5 Daily sending quota exceeded", limited},
		{"RCPT", "550 5.1.1 No such user", final},
		{"DATA", "454 Throttling failure: Maximum sending rate exceeded.", limited},
		{".", "432 4.3.2 Concurrent connections limit exceeded.", limited},
		{".", "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException", limited},
		{".", "554 5.7.1 Spam", retried},
	} {
		t.Run(c.step+" "+c.reply, func(t *testing.T) {
			f, e := &fakeSMTP{mechanisms: "PLAIN", reply: smtpReplyAt(c.step, c.reply)}, emailEndpoint("a@example.com", "b@example.com")
			e.Settings.Username, e.Secrets.Password = "creto", "hunter2"
			failure := attemptEmail(t, f.service(t), e, emailNotice())
			expectEmailFailure(t, failure, c.reply[:3])
			if failure.RateLimited != (c.want == limited) || failure.Permanent != (c.want == final) {
				t.Errorf("got %+v, want %s", *failure, c.want)
			}
			f.expectMail(t)
		})
	}
}

func TestOneRecipientDoesNotStopTheOthers(t *testing.T) {
	for _, c := range []struct{ step, reply string }{{"RCPT", "550 5.1.1 a@example.com is unknown"}, {"RCPT", "450 4.7.1 Greylisted"}, {".", "554 5.7.1 Spam"}} {
		f := &fakeSMTP{reply: func(step, argument string) string {
			if step == c.step && strings.Contains(argument, "a@example.com") {
				return c.reply
			}
			return ""
		}}
		n := emailNotice()
		failure := attemptEmail(t, f.service(t), emailEndpoint("a@example.com", "b@example.com"), n)
		expectEmailFailure(t, failure, c.reply[:9])
		if f.expectMail(t, "b@example.com"); len(n.Message.Reached) != 1 || strings.Contains(failure.Error(), "a@") {
			t.Errorf("got %q and %d reached, want no address and 1", failure, len(n.Message.Reached))
		}
	}
}

func TestSessionEndsAfterARejection(t *testing.T) {
	f := &fakeSMTP{reply: func(step, _ string) string {
		return map[string]string{"RCPT": "550 5.1.1 No such user", "RSET": "421 4.3.0 Goodbye"}[step]
	}}
	failure := attemptEmail(t, f.service(t), emailEndpoint("a@example.com", "b@example.com"), emailNotice())
	if failure == nil || failure.Permanent {
		t.Errorf("got %+v, want another attempt for the second recipient", failure)
	}
}

func TestSMTPPasswordErrorsNameTheFix(t *testing.T) {
	for _, c := range []struct{ mechanisms, reply, want string }{
		{"", "", "offers no authentication"},
		{"GSSAPI", "", "enable AUTH PLAIN or LOGIN"},
		{"XOAUTH2", "", "offers XOAUTH2 and takes no password; add the channel with --oauth-token-url"},
		{"LOGIN XOAUTH2", "535 5.7.139 Authentication unsuccessful", "(535 5.7.139); check them, or use OAuth"},
		{"PLAIN", "535 5.7.139 SmtpClientAuthentication is disabled for the Tenant", "Set-CASMailbox"},
		{"PLAIN", "535 5.7.8 AGNyZXRvAGh1bnRlcjI= is wrong", "rejected the username and password (535 5.7.8); add"},
		{"CRAM-MD5", "535 no", "rejected the username and password (535); add"},
	} {
		f, e := &fakeSMTP{mechanisms: c.mechanisms, reply: smtpReplyAt("AUTH", c.reply)}, emailEndpoint("a@example.com")
		e.Settings.Username, e.Secrets.Password = "creto", "hunter2"
		expectEmailFailure(t, attemptEmail(t, f.service(t), e, emailNotice()), c.want)
	}
}

func FuzzSMTPReply(f *testing.F) {
	f.Add(535, "5.7.3 Authentication unsuccessful")
	f.Add(452, "4.7.28 Slow\n4.7.28 down")
	f.Add(550, "5.4.5")
	f.Fuzz(func(t *testing.T, code int, text string) {
		r := parseReply(&textproto.Error{Code: code, Msg: text})
		if len(r.status) > len("5.999.999") || strings.Trim(r.status, ".0123456789") != "" {
			t.Errorf("got status %q, want only digits and dots", r.status)
		}
		if failure := r.failure(stepRecipient); failure.Permanent && (failure.RateLimited || code/100 != 5) {
			t.Errorf("got %+v for code %d, want no permanent failure", *failure, code)
		}
	})
}
