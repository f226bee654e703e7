//go:build linux

package company

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
)

// largeChanges: CI applies 500 resources, and the admin imports 20,000 rows. Each needs one
// confirmation, and the import outlasts the leader that began it.
func largeChanges(t *testing.T, c *company) {
	admin := c.admin
	job := c.newJob(t, "large-job", jwt.MapClaims{"repository_id": "9", "event_name": "push"})
	accounts := "meters:\n  parcels: {unit: parcel, kind: parcel, property: n}\naccounts:\n  depots: {type: org}\n"
	quotas := "customers:\n  - {account: depots, currency: USD, name: Depots, external_ids: [cus_depots]}\nquotas:\n"
	for i := range 250 {
		accounts += fmt.Sprintf("  depots/depot%d: {type: project}\n", i)
		quotas += fmt.Sprintf("  - {account: depots/depot%d, meter: parcels, period: day, limit: 5}\n", i)
	}
	job.write(t, "depots.yaml", accounts+quotas)
	r := job.send(t, "apply", "--no-wait")
	r.wantEnd(t, 0)
	admin.confirm(t, r)
	expect.Until(t, "the resources are made", func() bool { return strings.Contains(admin.read(t, r.page), "All 503 steps were made") })
	job.wantApplied(t)

	var rows strings.Builder
	rows.WriteString("id,time,type,subject,n\n")
	for i := range 20_000 {
		fmt.Fprintf(&rows, "p%d,%s,parcel,cus_depots,2\n", i, time.Date(2025, 3, 1, 0, i, 0, 0, time.UTC).Format(time.RFC3339))
	}
	admin.write(t, "parcels.csv", rows.String())
	admin.loginAs(t, "tenant-admin")
	r = admin.send(t, "usage", "import", "parcels.csv")
	admin.confirm(t, r)
	leader := c.leader(t)
	begun := regexp.MustCompile(`[1-9]\d* of 20000 steps are made`)
	expect.Until(t, "the import has begun", func() bool { return begun.MatchString(admin.read(t, r.page)) })
	leader.kill()
	r.wantEnd(t, 0, "20000")
	leader.start(t)
	leader.awaitListener(t)
	leader.awaitGateway(t, c)
	wantText(t, admin.creto(t, "meter", "query", "parcels", "--from", "2025-03-01", "--to", "2025-04-01", "-q"), "40000")
	admin.creto(t, "logout")
}

// leader returns the host whose node has most recently begun to lead.
func (c *company) leader(t *testing.T) (leader *host) {
	var latest string
	for _, h := range c.runningHosts() {
		for line := range strings.Lines(readFile(t, h.path("log"))) {
			if strings.Contains(line, " msg=leading ") && line > latest { // a line starts with its time
				latest, leader = line, h
			}
		}
	}
	if leader == nil {
		t.Fatal("no node has logged that it leads")
	}
	return leader
}
