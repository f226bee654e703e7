//go:build linux

package company

import "testing"

var stoppedHost = fault{
	stoppedHosts: 1,
	doctor:       []string{`^node: does not respond`, `^quorum: one more failure stops writes`},
	setup:        `127\.0\.0\.11:\d+ does not answer`,
}

// hostStops: a host goes down for maintenance, and Ada works on without it. The admin gets a mail.
func hostStops(t *testing.T, c *company) {
	c.hosts[0].stop(t)
	c.people["ada"].runClaude(t).wantRuns(t, "go test ./...")
	c.admin.awaitMail(t, `Alert: node 127\.0\.0\.11:`)
}

// hostReturns: the host starts again with its disk. It catches up without anybody's help, which the
// checks show.
func hostReturns(t *testing.T, c *company) {
	c.hosts[0].start(t)
	c.hosts[0].awaitListener(t)
	c.admin.awaitMail(t, `Resolved: node 127\.0\.0\.11:`)
}
