package notify

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"os"
	"slices"
	"strings"

	"github.com/wneessen/go-mail/smtp"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger/outbox"
)

const (
	xoauth2 = "XOAUTH2"
	// maxCommandLine includes the line ending (RFC 5321, section 4.5.3.1.4).
	maxCommandLine = 512
)

var errTokenRejected = errors.New("the SMTP server rejected the OAuth token")

// authenticate signs in with the session's token, or else with the channel's password. Its errors
// quote no free text from the server, which can echo the credentials in base64.
func (c *smtpSession) authenticate(e *endpoint) error {
	_, list := c.client.Extension("AUTH")
	offered := strings.Fields(strings.ToUpper(list))
	hasOAuth := slices.Contains(offered, xoauth2)
	auth := c.passwordAuth(e, offered)
	switch {
	case len(offered) == 0:
		return errors.New("the SMTP server offers no authentication; use its submission port, usually 587, or add the channel without a username")
	case c.token != "" && !hasOAuth:
		return errors.New("the SMTP server does not offer XOAUTH2; add the channel with a password instead of OAuth")
	case c.token != "":
		auth = &longAuth{Auth: smtp.XOAuth2Auth(e.Settings.Username, c.token)}
	case auth == nil && hasOAuth:
		return errors.New("the SMTP server offers XOAUTH2 and takes no password; add the channel with --oauth-token-url, --oauth-client-id and a client secret")
	case auth == nil && fips.Enabled:
		return fips.Refuse("SMTP authentication with SCRAM-SHA-1, NTLM or CRAM-MD5", "enable AUTH PLAIN, LOGIN or SCRAM-SHA-256 on the server")
	case auth == nil:
		return errors.New("the SMTP server offers no supported way to send a password; enable AUTH PLAIN or LOGIN on it")
	}
	var refusal *textproto.Error
	err := c.do(stepAuth, func() error {
		err := c.client.Auth(auth)
		if err == nil || errors.As(err, &refusal) {
			return nil
		} else if errors.Is(err, os.ErrDeadlineExceeded) {
			return os.ErrDeadlineExceeded
		}
		return errors.New("it closed the connection or sent an invalid reply")
	})
	if refusal == nil {
		return err
	}
	c.broken = true // the client has sent QUIT
	return authFailure(parseReply(refusal), c.token != "", hasOAuth)
}

// authFailure is never permanent, because an administrator can fix the credentials.
func authFailure(r smtpReply, usedOAuth, hasOAuth bool) error {
	switch {
	case r.throttled() || r.code/100 == 4:
		return &outbox.SendError{Err: fmt.Errorf("the SMTP server deferred authentication (%s)", r.codes()), RateLimited: r.throttled()}
	case strings.Contains(r.text, "SmtpClientAuthentication is disabled"):
		return fmt.Errorf("the mailbox may not use SMTP AUTH (%s); allow it with Set-CASMailbox -SmtpClientAuthenticationDisabled $false", r.codes())
	case usedOAuth && r.code == 535:
		return fmt.Errorf("%w (%s); check username and oauth_scope; Microsoft 365 needs SMTP.SendAsApp with admin consent, New-ServicePrincipal and Add-MailboxPermission", errTokenRejected, r.codes())
	case usedOAuth:
		return fmt.Errorf("the SMTP server refused XOAUTH2 (%s); check that the mailbox may use it", r.codes())
	case hasOAuth:
		return fmt.Errorf("the SMTP server rejected the username and password (%s); check them, or use OAuth (--oauth-token-url), which the server offers and Microsoft 365 requires", r.codes())
	}
	return fmt.Errorf("the SMTP server rejected the username and password (%s); add the channel again with the right ones", r.codes())
}

// passwordAuth returns the first mechanism that the server offers, or nil. greet has already
// required TLS where it is needed.
func (c *smtpSession) passwordAuth(e *endpoint, offered []string) smtp.Auth {
	host, _, _ := net.SplitHostPort(e.Settings.SMTP)
	user, password := e.Settings.Username, e.Secrets.Password
	state, encrypted := c.client.TLSConnectionState()
	has := func(mechanism string) bool { return slices.Contains(offered, mechanism) }
	switch {
	case has("PLAIN"):
		return smtp.PlainAuth("", user, password, host, true)
	case has("LOGIN"):
		return smtp.LoginAuth(user, password, host, true)
	case has("SCRAM-SHA-256-PLUS") && encrypted:
		return smtp.ScramSHA256PlusAuth(user, password, &state)
	case has("SCRAM-SHA-256"):
		return smtp.ScramSHA256Auth(user, password)
	case fips.Enabled: // the others use SHA-1, MD4 or MD5
		return nil
	case has("SCRAM-SHA-1-PLUS") && encrypted:
		return smtp.ScramSHA1PlusAuth(user, password, &state)
	case has("SCRAM-SHA-1"):
		return smtp.ScramSHA1Auth(user, password)
	case has("NTLM"):
		return smtp.NTLMAuth(user, password, "")
	case has("CRAM-MD5"):
		return smtp.CRAMMD5Auth(user, password)
	}
	return nil
}

// longAuth waits for the server's prompt if the initial response does not fit into the AUTH
// command (RFC 4954, section 4). Microsoft's tokens do not.
type longAuth struct {
	smtp.Auth
	pending []byte
}

func (a *longAuth) Start(server *smtp.ServerInfo) (string, []byte, error) {
	mechanism, response, err := a.Auth.Start(server)
	if len("AUTH  \r\n")+len(mechanism)+base64.StdEncoding.EncodedLen(len(response)) > maxCommandLine {
		a.pending, response = response, nil
	}
	return mechanism, response, err
}

func (a *longAuth) Next(challenge []byte, more bool) ([]byte, error) {
	if response := a.pending; response != nil && more {
		a.pending = nil
		return response, nil
	}
	return a.Auth.Next(challenge, more)
}
