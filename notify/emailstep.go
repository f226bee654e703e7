package notify

import "time"

// smtpStep is a part of a session with its own timeout (RFC 5321, section 4.5.3.2).
type smtpStep struct {
	name    string
	timeout time.Duration
}

// Until the final dot, giving up cannot duplicate a mail, and the timeouts are shorter than the
// RFC's so that an approval request fails over in time.
var (
	stepGreeting  = smtpStep{"the connection", 30 * time.Second}
	stepHello     = smtpStep{"EHLO", 30 * time.Second}
	stepStartTLS  = smtpStep{"STARTTLS", 30 * time.Second}
	stepAuth      = smtpStep{"AUTH", time.Minute}
	stepSender    = smtpStep{"the sender", time.Minute}
	stepRecipient = smtpStep{"a recipient", time.Minute}
	stepData      = smtpStep{"DATA", time.Minute}
	stepContent   = smtpStep{"the mail's content", time.Minute}
	stepDot       = smtpStep{"the mail", 10 * time.Minute}
	stepReset     = smtpStep{"RSET", time.Minute}
	stepQuit      = smtpStep{"QUIT", 2 * time.Second}
)
