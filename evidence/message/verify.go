// Package message verifies the disclosure of an encrypted message and formats message content.
package message

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/disclosure"
)

// Magic begins every disclosure file.
const Magic = disclosure.Prefix

// Kind is the kind of file in the report of Verify.
const Kind verify.FileKind = "message"

// StepCommitment compares the disclosed content with the commitment that the sender signed.
const StepCommitment = "commitment"

// Summary is a verified message. Its JSON form is stable.
type Summary struct {
	ID           uint64       `json:"id,string"`
	From         string       `json:"from"`
	To           string       `json:"to"`
	Chain        []string     `json:"chain,omitempty"` // from the root to the sender
	Root         *verify.Root `json:"root,omitempty"`  // how the first of Chain was authenticated
	Time         string       `json:"time"`
	ContentType  string       `json:"content_type,omitempty"`
	ReplyTo      uint64       `json:"reply_to,string,omitempty"`
	ContentBytes int          `json:"content_bytes"`
	Content
}

// Lines returns the message for display. The caller must escape control characters.
func (s *Summary) Lines() []string {
	lines := []string{fmt.Sprintf("id        %d", s.ID), "from      " + s.From, "to        " + s.To}
	if len(s.Chain) > 0 {
		lines = append(lines, "chain     "+strings.Join(s.Chain, " > "), "root      "+s.Root.String())
	}
	lines = append(lines, "time      "+s.Time)
	if s.ReplyTo != 0 {
		lines = append(lines, fmt.Sprintf("reply to  %d", s.ReplyTo))
	}
	if s.ContentType != "" {
		lines = append(lines, fmt.Sprintf("type      %q", s.ContentType))
	}
	lines = append(lines, fmt.Sprintf("content   %d bytes", s.ContentBytes))
	return append(lines, s.Content.Lines()...)
}

// Verify verifies a disclosure offline. The report is never nil. The error is a *verify.Failure, and
// the summary is then nil.
func Verify(r io.Reader, t *verify.Trust, o verify.Options) (*verify.Report, *Summary, error) {
	d, err := read(r, t, o)
	if err != nil {
		f := failureOf(err)
		return &verify.Report{
			Kind: Kind, AsOf: "unknown", Steps: []verify.Step{{Name: f.Step, Detail: f.Detail}},
			Statement: []string{}, NotProved: []string{}, Keys: []verify.KeyUse{}, Failure: f,
		}, nil, f
	}
	report := d.Report
	report.Kind = Kind
	report.Steps = append(report.Steps, verify.Step{Name: StepCommitment, OK: true, Detail: "the content matches the commitment that the sender signed"})
	report.Statement = append(report.Statement, fmt.Sprintf("message: agent %s sent this content to agent %s as message %d", d.From, d.To, d.ID))
	report.NotProved = append(report.NotProved, "that the recipient received, decrypted or read the message")
	return report, &Summary{
		ID: d.ID, From: d.From.String(), To: d.To.String(), Chain: report.Subject.Chain, Root: report.Subject.Root, Time: d.Time.Format(time.RFC3339Nano),
		ContentType: d.ContentType, ReplyTo: d.ReplyTo, ContentBytes: len(d.Content), Content: NewContent(d.Content),
	}, nil
}

func read(r io.Reader, t *verify.Trust, o verify.Options) (*disclosure.Message, error) {
	file, err := io.ReadAll(io.LimitReader(r, int64(disclosure.MaxSize)+1))
	if err != nil {
		return nil, err
	}
	if len(file) > disclosure.MaxSize {
		return nil, fmt.Errorf("a disclosure has at most %d bytes", disclosure.MaxSize)
	}
	return disclosure.Verify(file, t, o)
}

func failureOf(err error) *verify.Failure {
	if f, ok := errors.AsType[*verify.Failure](err); ok {
		return f
	}
	if errors.As(err, new(*disclosure.ContentError)) {
		return &verify.Failure{
			Step: StepCommitment, Class: verify.ClassTampering, ExitCode: verify.ExitSignature, Err: err,
			Detail: "the message in the file is not the one that the sender signed",
			Advice: "keep the file, and ask the sender or the recipient for a new one from `creto message disclose`",
		}
	}
	f := &verify.Failure{
		Step: verify.StepFile, Class: verify.ClassMalformed, ExitCode: verify.ExitMalformed, Detail: err.Error(), Err: err,
		Advice: "pass the complete file from `creto message disclose`; it is binary, so do not edit or convert it",
	}
	if verify.IsNewerFormat(err) {
		f.MarkNewer()
	}
	return f
}
