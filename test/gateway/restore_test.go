package gateway

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// A restore brings back the spend and the suspension that the archive has after the backup, and
// reconciliation marks the lost calls.
func TestRestoreListsLostEvents(t *testing.T) {
	lane.Long(t)
	archive := "file://" + t.TempDir()
	s := startTenantWith(t, cluster.Options{Edit: func(c *datadir.Config) { c.Archive = archive }}).newScenario(t)
	p, a := s.newProvider(), s.newAgent(0)
	g := s.newGateway(passThrough(p, nil))
	authority := func(command string) string {
		t.Helper()
		return s.run(t, strings.Fields(command+asAuthority)...)
	}
	authority("identity create --type human --name grace --out grace.key --plain")
	authority("role set grace tenant-admin auditor")
	authority("account create --name research")
	authority("budget set research 50USD/month")
	authority("token create --role billing --out billing.token")
	authority("token create --role auditor --out auditor.token")
	s.run(t, "ledger", "trust", "--out", "trust.txt")
	bill := "request_id,time,model,input_tokens,output_tokens,cache_read_tokens,cache_write_tokens,cost\n"
	addToBill := func() int64 {
		c := lastCall(p)
		bill += fmt.Sprintf("%s,%s,%s,%d,%d,%d,%d,%s\n", c.RequestID, time.Now().Format(time.RFC3339Nano), c.Model,
			c.Tokens.Input, c.Tokens.Output, c.Tokens.CacheRead, c.Tokens.CacheWrite, provider.Dollars(c.Cost))
		return c.Cost
	}

	open := g.startStream(a, request{}, "open")
	s.run(t, "cluster", "backup", "--out", "state.creto-backup", "--keyring", "state.creto-keyring")
	p.Release("open")
	open.finishStream(t)
	var lost int64
	for range 3 {
		g.succeed(a, request{})
		lost += addToBill()
	}
	waitFor(t, "the settlements", func() bool { return len(s.openCalls()) == 0 })
	g.stop()
	authority("role set grace auditor")
	authority("identity suspend grace --reason left")
	authority("budget set research 10USD/month --threshold 80")
	authority("token revoke auditor.token")
	authority("kill-switch set --all")
	s.run(t, "ledger", "archive")
	wantSpent, _, _ := s.budget(s.team, "total")
	must(t, s.cluster.Stop())

	key, err := nhi.GenerateKey(rand.Reader)
	must(t, err)
	token := strings.TrimSpace(string(readFiles(t, s.path("tenant/read-token"))))
	old, dir := &cluster.Tenant{ID: s.id, Token: token, Authority: &cluster.Party{ID: nhi.ID{1}, Key: key}}, t.TempDir()
	writeFile(t, s.path("settings.yaml"), "archive: "+archive)
	s.cluster, _, err = s.cluster.Restore(t.Context(), cluster.Options{Bin: s.bin, Dir: dir, Nodes: 3},
		s.path("state.creto-backup"), s.path("state.creto-keyring"), filepath.Join(s.cluster.Nodes[0].Dir, "keys", "kek"), old,
		"--trust", s.path("trust.txt"), "--node-config", s.path("settings.yaml"))
	must(t, err)
	t.Cleanup(s.cluster.Close)
	admin := s.cluster.Init.AdminSVID
	s.env = append(s.env, "HOME="+t.TempDir(), "CRETO_CA="+admin.Bundle, "CRETO_CERT="+admin.Cert, "CRETO_KEY="+admin.Key,
		"CRETO_ADDR="+strings.Join(s.cluster.Addrs(), ","))
	s.client, err = creto.Dial(t.Context(), creto.Options{Addrs: s.cluster.Addrs(), CA: admin.Bundle, Token: token})
	must(t, err)
	t.Cleanup(func() { _ = s.client.Close() })

	wantText := func(got string, phrases ...string) {
		t.Helper()
		t.Log(got)
		for _, phrase := range phrases {
			if !strings.Contains(got, phrase) {
				t.Errorf("the text above lacks %q", phrase)
			}
		}
	}
	wantText(s.run(t, "event", "list", "--kind", "restore.change", "-o", "json"), "restore.change")
	wantText(s.run(t, "identity", "show", "grace"), "suspended")
	spent, held, _ := s.budget(s.team, "total")
	equal(t, "spent and held", [2]int64{spent, held}, [2]int64{wantSpent, 0})

	// Like the finance role, the billing role cannot read the bodies of other events.
	billing := *s.tenant
	billing.env = slices.DeleteFunc(slices.Clone(s.env), func(v string) bool {
		return strings.HasPrefix(v, "CRETO_AUTHORITY=") || strings.HasPrefix(v, "CRETO_CERT=") || strings.HasPrefix(v, "CRETO_KEY=")
	})
	billing.env = append(billing.env, "CRETO_TOKEN_FILE=billing.token")
	writeFile(t, s.path("bill.csv"), bill)
	wantText(billing.runDifferent(t, "inference", "reconcile", "bill.csv"), "gap of restore", "3, "+strings.TrimRight(provider.Dollars(lost), "0"))
}
