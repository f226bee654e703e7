//go:build linux

package company

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/internal/seaweed"
	"github.com/creto-systems/creto/test/lane"
)

// TestLastSecondIsKept loses three hosts under load, right after an invoice, a revocation and an
// erasure. A restore from SeaweedFS keeps all three, also if it goes back to before them.
func TestLastSecondIsKept(t *testing.T) {
	lane.Long(t)
	store := seaweed.Start(t)
	store.CreateBucket(t, "backups", 0)
	c := startCompany(t, size{people: len(cast), teams: 2}, func(c *company) {
		c.operator.edit(t, "backups: file://"+c.backups, "backups: "+store.URL("backups/creto")+"&region=us-east-1")
		c.operator.edit(t, "member_budget: 5USD/7d", "member_budget: 1000USD/7d")
		c.operator.env = append(c.operator.env, store.Env()...)
		for _, h := range c.hosts {
			h.env = append(h.env, store.Env()...)
		}
	})
	o, ada, revoked, erased := c.operator, c.people["ada"], c.people["ben"], c.people["ivy"]
	for _, p := range []*person{ada, revoked, erased} {
		p.login(t)
	}
	c.admin.loginAs(t, "tenant-admin")
	from := time.Now().UTC().Format(time.RFC3339Nano)
	c.admin.change(t, "customer create "+ada.team+" --name Hooli --currency USD")
	stopLoad := c.callModels(t, ada.token)
	time.Sleep(2 * time.Second) // backups are named by the second
	before := time.Now().UTC().Format(time.RFC3339)
	time.Sleep(time.Minute) // beyond the time that the cluster has certified by then

	issue := func(file string) (number, total string) {
		t.Helper()
		draft := c.admin.creto(t, "invoice", "make", "--customer", "Hooli", "--book", "models", "--from", from, "--one-period", "--tax", "none",
			"--to", time.Now().UTC().Format(time.RFC3339Nano), "--out", file)
		return find(t, c.admin.change(t, "invoice issue "+file), `(INV-[\w-]+)`), find(t, draft, `(?m)^total +(\S+)$`)
	}
	number, total := issue("first.json")
	c.admin.change(t, "identity revoke "+address(revoked.name))
	c.directory.deactivate(t, erased)
	o.authority.creto(t, "erase", "subject", erased.id, "--as", "keys/authority/authority.key")
	time.Sleep(time.Second)
	for _, h := range c.hosts {
		h.kill()
	}
	stopLoad()

	for _, args := range [][]string{{"newest"}, {"newest", "--until", before}} {
		t.Log(c.restoreOnNewHosts(t, store.Env(), args...))
		expect.Until(t, "the end of the erasure, before the review", func() bool {
			return !strings.Contains(o.authority.creto(t, "identity", "list"), address(erased.name))
		})
		c.reviewRestore(t, nil)
		find(t, o.authority.creto(t, "invoice", "list"), number+` +issued [^\n]* `+total+` `)
		wantText(t, o.authority.creto(t, "identity", "show", revoked.id), "revoked")
		c.hosts[0].awaitGateway(t, c)
		expect.Until(t, "Ada's agent runs", func() bool { return c.modelsAt(c.hosts[0], ada.token).claude(t, "Hello.").status == http.StatusOK })
		for _, p := range []*person{revoked, erased} {
			c.modelsAt(c.hosts[0], p.token).claude(t, "Hello.").want(t, http.StatusUnauthorized)
		}
	}
	c.admin.shell = c.newShell("admin-after-the-restore") // the old one has the old addresses
	c.admin.loginAs(t, "tenant-admin")
	if next, _ := issue("second.json"); next == number {
		t.Errorf("%s was issued twice", number)
	}
}

// callModels keeps a model call running at each host, whatever the answers, until stop is called.
func (c *company) callModels(t *testing.T, token string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	body := marshal(t, request(provider.Claude, "Hello.", nil))
	var callers sync.WaitGroup
	for _, h := range c.hosts {
		m := c.modelsAt(h, token)
		callers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				req, _ := http.NewRequestWithContext(ctx, http.MethodPost, m.url+"/messages", bytes.NewReader(body))
				req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
				if resp, err := m.transport.RoundTrip(req); err == nil {
					_, _ = io.Copy(io.Discard, resp.Body)
					resp.Body.Close()
				}
			}
		})
	}
	return func() { cancel(); callers.Wait() }
}
