package notify

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/textproto"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger/outbox"
)

// timeoutError describes a timeout within an attempt. It matches context.DeadlineExceeded, so that
// the outbox fails a backlog over without waiting for one timeout per message.
type timeoutError string

func (e timeoutError) Error() string        { return string(e) }
func (e timeoutError) Is(target error) bool { return target == context.DeadlineExceeded }

func unanswered(format string, args ...any) error {
	return timeoutError(fmt.Sprintf(format, args...))
}

// explainTLS names the fix for a certificate from a private CA.
func explainTLS(err error) error {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return errUnknownAuthority
	}
	return err
}

// smtpReply is a server's negative reply.
type smtpReply struct {
	code   int
	status string // the enhanced status code of RFC 3463, or ""
	text   string // with the status
}

var (
	enhancedStatus = regexp.MustCompile(`^[45]\.[0-9]{1,3}\.[0-9]{1,3}\b`)
	// Amazon SES and Exchange also throttle without a 4.7.x status.
	throttlingText = regexp.MustCompile(`(?i)throttl|too many|rate limit|submission rate`)
)

func parseReply(e *textproto.Error) smtpReply {
	return smtpReply{e.Code, enhancedStatus.FindString(e.Msg), strings.Join(strings.Fields(e.Msg), " ")}
}

// codes returns the reply without its free text.
func (r smtpReply) codes() string { return strings.TrimSpace(fmt.Sprint(r.code, " ", r.status)) }

// throttled reports whether the server limits the sender's rate, connections or daily volume.
func (r smtpReply) throttled() bool {
	switch r.code / 100 {
	case 4:
		return slices.Contains([]int{421, 450, 451, 452}, r.code) && strings.HasPrefix(r.status, "4.7.") ||
			r.code == 432 && r.status == "4.3.2" || throttlingText.MatchString(r.text)
	case 5: // the daily quotas of Gmail and Exchange Online
		return r.status == "5.4.5" || strings.Contains(r.text, "SubmissionQuotaExceeded")
	}
	return false
}

// needsAuth reports whether the server wants credentials, or better ones (RFC 4954, section 6).
func (r smtpReply) needsAuth() bool { return r.code/10 == 53 }

// failure classifies the reply to a step other than AUTH. Only a refused recipient is permanent. A
// permanent failure can end an approval step, so an agent must not be able to cause one with text
// that a filter rejects or with enough requests to fill a mailbox.
func (r smtpReply) failure(step smtpStep) *outbox.SendError {
	var fix string
	switch {
	case r.needsAuth():
		fix = "; check the channel's credentials"
	case r.status == "5.7.60" || strings.Contains(r.text, "SendAsDenied"):
		fix = "; use the mailbox's own address as from, or grant it Send As"
	}
	full := r.code == 552 || r.status == "5.2.2"
	return &outbox.SendError{
		// The server's text comes last, because the log keeps only the start of a long error.
		Err:         fmt.Errorf("the SMTP server refused %s%s: %d %s", step.name, fix, r.code, r.text),
		RateLimited: r.throttled(),
		Permanent:   step == stepRecipient && r.code/100 == 5 && !r.throttled() && !r.needsAuth() && !full,
	}
}
