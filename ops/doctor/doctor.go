// Package doctor checks a cluster's quorum, clocks, disks, certificates, backups and versions, and
// names the fix for each problem. It changes nothing.
//
// The checks read status responses. For a stopped node, the caller builds one from its directory.
package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Level is the result of a check.
type Level string

// Levels of a finding.
const (
	OK      Level = "ok"
	Warning Level = "warning" // works now, but needs attention
	Failure Level = "failure"
)

// Finding is the result of one check. JSON names are a contract.
type Finding struct {
	Level   Level  `json:"level"`
	Check   string `json:"check"`
	Node    string `json:"node_id,omitempty"`
	Addr    string `json:"addr,omitempty"`
	Message string `json:"message"`
	Fix     string `json:"fix,omitempty"`     // set unless Level is OK
	Runbook string `json:"runbook,omitempty"` // name of a page in docs/runbooks
	Skipped bool   `json:"skipped,omitempty"` // the check did not run; Level is OK all the same

	// Unread is set for a skipped check whose data the cluster did not return.
	Unread bool `json:"-"`
	// Subject tells apart the findings of one check and node that end separately.
	Subject string `json:"-"`
	// Failing marks a warning about something that fails or is about to, in a check whose other warnings are advice.
	Failing bool `json:"-"`
	// Consequence marks a finding that only follows from another one in the report.
	Consequence bool `json:"-"`
}

// Report collects findings.
type Report struct {
	Now time.Time
	// CAStatus is a node's report of the CAs that the members use. It is nil if unknown.
	CAStatus *cretov1.GetCAStatusResponse
	Findings []Finding
}

// Count returns the number of findings of a level.
func (r *Report) Count(level Level) (n int) {
	for _, f := range r.Findings {
		if f.Level == level {
			n++
		}
	}
	return n
}

// CountSkipped returns the number of checks that did not run.
func (r *Report) CountSkipped() (n int) {
	for _, f := range r.Findings {
		if f.Skipped {
			n++
		}
	}
	return n
}

// check adds the findings of one check on one node, or on the cluster.
type check struct {
	report *Report
	base   Finding
}

func (r *Report) check(name, runbook string, n Node) check {
	return check{r, Finding{Check: name, Runbook: runbook, Node: n.ID, Addr: n.Addr}}
}

func (c check) about(subject string) check {
	c.base.Subject = subject
	return c
}

func (c check) failing() check {
	c.base.Failing = true
	return c
}

func (c check) consequence() check {
	c.base.Consequence = true
	return c
}

func (c check) add(level Level, fix, format string, args ...any) {
	f := c.base
	f.Level, f.Fix, f.Message = level, fix, fmt.Sprintf(format, args...)
	if level == OK {
		f.Fix, f.Runbook, f.Skipped = "", "", strings.HasPrefix(f.Message, skipPrefix)
	}
	if !slices.Contains(c.report.Findings, f) {
		c.report.Findings = append(c.report.Findings, f)
	}
}

func (c check) ok(format string, args ...any)        { c.add(OK, "", format, args...) }
func (c check) warn(fix, format string, args ...any) { c.add(Warning, fix, format, args...) }
func (c check) fail(fix, format string, args ...any) { c.add(Failure, fix, format, args...) }

// skipPrefix begins the message of every check that did not run. Scripts rely on it.
const skipPrefix = "not checked: "

// skip reports a check that did not run, and why.
func (c check) skip(format string, args ...any) { c.ok(skipPrefix+format, args...) }

// notChecked reports a check whose data the caller could not read.
func (c check) notChecked(what string, err error) {
	_, c.base.Unread = status.FromError(err)
	c.skip("%s: %s", what, status.Convert(err).Message())
}

// fixSetting tells how to change a setting of node.yaml on every node.
func fixSetting(setting string) string {
	return "set `" + setting + "` under `node` in creto.yaml and run `creto setup` (without setup: in every node.yaml)"
}

const day = 24 * time.Hour

// span formats a duration with the precision that an operator needs.
func span(d time.Duration) string {
	switch d = d.Abs(); {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d.Round(day)/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d.Round(time.Hour)/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d.Round(time.Minute)/time.Minute)
	case d >= time.Second:
		return d.Round(time.Second).String()
	}
	return d.Round(time.Millisecond).String()
}

func date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func size(bytes uint64) string {
	if bytes < 1<<30 {
		return fmt.Sprintf("%d MiB", bytes>>20)
	}
	return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
}
