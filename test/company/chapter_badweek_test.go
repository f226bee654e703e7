//go:build linux

package company

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// badWeek: the clocks, the disks, the identity provider and a node fail in turn. The admin gets one mail
// that names each cause, and one when it ends. The checks then find nothing held.
func badWeek(t *testing.T, c *company) {
	ada := c.people["ada"]
	ada.login(t)
	wantRefusal := func(t *testing.T, cause string) {
		t.Helper()
		hello := request(provider.Claude, "Hello.", nil)
		c.modelsAt(c.hosts[0], ada.token).postOnce(t, "/messages", hello).want(t, http.StatusServiceUnavailable, cause)
	}
	t.Run("clocks", func(t *testing.T) {
		setUnsynchronized := func(on bool) {
			for _, h := range c.hosts {
				h.unsynchronized = on
			}
		}
		c.wantOneAlert(t, "clock", "model calls", func() {
			setUnsynchronized(true)
			defer setUnsynchronized(false)
			c.restartWith(t, `max_error: 1ms`, "max_error: 0s")
			c.awaitReadiness(t, "time_not_certified")
			wantText(t, ada.tryLogin(t).stderr, "clocks are not synchronized")
			wantRefusal(t, "clocks are not synchronized")
			// A node records a mail after it has sent it, and the repair kills the node.
			expect.Until(t, "a record of the mail", func() bool {
				return slices.ContainsFunc(c.hosts, func(h *host) bool {
					record, _ := os.ReadFile(h.path("data/local/alerts.pb"))
					return bytes.Contains(record, []byte("clock!/"))
				})
			})
		}, func() { c.restartWith(t, "", "") })
	})
	t.Run("disks", func(t *testing.T) {
		if out, err := exec.Command("unshare", "-rm", "mount", "-t", "tmpfs", "tmpfs", t.TempDir()).CombinedOutput(); err != nil {
			lane.Missing(t, "a small disk needs a user namespace: %v: %s", err, out)
		}
		setSmallDisks := func(small bool) {
			for _, h := range c.hosts {
				h.smallDisk = small
			}
		}
		filler := func(h *host) string { return fmt.Sprintf("/proc/%d/cwd/small/filler", h.server.Process.Pid) }
		setSmallDisks(true)
		c.restartWith(t, `min_free_percent: -1`, "min_free_percent: 50")
		defer func() {
			setSmallDisks(false)
			c.restartWith(t, "", "")
			c.awaitReadiness(t, "ready")
		}()
		c.awaitReadiness(t, "ready")
		c.wantOneAlert(t, "disk", "below the reserve", func() {
			for _, h := range c.hosts {
				expect.NoError(t, os.WriteFile(filler(h), make([]byte, 110<<20), 0o600))
			}
			c.awaitReadiness(t, "disk_full")
			wantRefusal(t, "disks are nearly full")
		}, func() {
			for _, h := range c.hosts {
				expect.NoError(t, os.RemoveAll(filler(h)))
			}
		})
	})
	t.Run("the identity provider", func(t *testing.T) { providerIsDown(t, c) })
	t.Run("a crash", func(t *testing.T) { nodeCrashes(t, c) })
}

// providerIsDown: an engineer works on, and the admin, who signs in there, stops her agent with a passkey.
func providerIsDown(t *testing.T, c *company) {
	engineer, admin := c.hireOne(t), c.admin
	engineer.login(t)
	id := find(t, readFile(t, c.operator.path("creto.state")), `"admin [^"]+": \{\s+"file": "(\w+)"`)
	admin.browser.Post(t, c.url+"/console/signout", nil)
	tenant, _ := nhi.ParseID(c.tenant)
	human, _ := nhi.ParseID(id)
	signIn := func() *http.Response {
		return admin.browser.SignInWithPasskey(t, c.url, slices.Concat(tenant[:], human[:]))
	}
	if resp := signIn(); resp.StatusCode != http.StatusForbidden {
		t.Fatalf("a passkey without an outage: got %s at %s", resp.Status, resp.Request.URL)
	}
	agent := find(t, readFile(t, engineer.loginFile(t)), `"agent": *"(\w{26})"`)

	c.wantOneAlert(t, "sign_in", "8 hours", func() {
		c.directory.failsRefreshes.Store(true) // only one host sees the refresh
		before := engineer.token
		engineer.expireToken(t)
		if engineer.token = strings.TrimSpace(engineer.creto(t, "auth", "token")); engineer.token == before {
			t.Fatal("the login was not refreshed")
		}
		models := c.modelsAt(c.hosts[0], engineer.token)
		models.claude(t, "Hello.").wantAnswer(t)

		for _, h := range c.hosts {
			expect.Until(t, h.name+" knows of the outage", func() bool {
				return strings.Contains(c.getAt(h, "/console/signin"), "Single sign-on is down")
			})
		}
		c.directory.down.Store(true)
		wantText(t, signIn().Request.URL.Path, "/console/emergency")
		wantText(t, admin.browser.Confirm(t, c.url+"/console/emergency", url.Values{"agent": {agent}, "clear": {""}}).Body, "Stopped by a kill switch")
		wantText(t, admin.browser.Get(t, c.console("/controls")).URL, "/console/signin")
		expect.Until(t, "the stop", func() bool { return models.claude(t, "Hello.").status == http.StatusForbidden })
	}, func() {
		c.directory.down.Store(false)
		c.directory.failsRefreshes.Store(false)
		admin.signIn(t)
	})
	c.admin.browser.Post(t, c.console("/controls/kill-switch"), url.Values{"agent": {agent}, "clear": {""}})
}

// nodeCrashes: a node is killed while it holds a spare for Ada's next call.
func nodeCrashes(t *testing.T, c *company) {
	reader, h := c.hireInto(t, "rita", "audit"), c.hosts[1]
	reader.login(t)
	cluster, tenant := reader.dial(t)
	defer cluster.Close()
	models := c.modelsAt(h, c.people["ada"].token)
	models.session = rand.Text()
	open := func() (calls []*cretov1.OpenCall) {
		expect.Eventually(t, "the open calls", func() error {
			page, err := cretov1.NewInferenceServiceClient(cluster).ListCalls(t.Context(), &cretov1.ListCallsRequest{Tenant: tenant[:], PageSize: 1000})
			calls = slices.DeleteFunc(page.GetCalls(), func(call *cretov1.OpenCall) bool { return call.GetSession() != models.session })
			return err
		})
		return calls
	}
	c.wantOneAlert(t, "node "+h.grpcAddr(t), "does not respond", func() {
		expect.Until(t, "a spare", func() bool {
			models.gpt(t, "Hello.", object{"max_tokens": 100}).wantAnswer(t)
			checkBills(t, c, fault{})
			return len(open()) > 0
		})
		h.kill()
	}, func() { h.start(t) })
	expect.Until(t, "the spare is returned", func() bool { return len(open()) == 0 })
}

// wantOneAlert requires one mail with the title and the cause after fail, and one after repair. On a busy
// machine, mail about other checks can come too.
func (c *company) wantOneAlert(t *testing.T, title, cause string, fail, repair func()) {
	t.Helper()
	seen := len(c.mail.Mails())
	defer func() {
		if t.Failed() {
			t.Logf("end of the log of %s:\n%s", c.hosts[0].name, c.hosts[0].logTail())
			for _, m := range c.mail.Mails()[seen:] {
				t.Logf("mail to %s: %s\n%s", m.To, m.Subject, m.Body)
			}
		}
	}()
	bodies := func(prefix string) (list []string) {
		about := regexp.MustCompile(prefix + `: (.*, )?` + regexp.QuoteMeta(title) + `(,|$| \()`)
		for _, m := range c.mail.Mails()[seen:] {
			if m.To == "<"+address(c.admin.name)+">" && about.MatchString(m.Subject) {
				list = append(list, m.Body)
			}
		}
		return list
	}
	func() {
		defer repair() // the later chapters need it also after a failure
		fail()
		expect.Until(t, "a mail about "+title, func() bool { return len(bodies("Alert")) > 0 })
	}()
	expect.Until(t, "a mail about the end", func() bool { return len(bodies("Resolved")) > 0 })
	c.awaitReadiness(t, "ready")
	if alerts, ends := bodies("Alert"), bodies("Resolved"); len(alerts) != 1 || len(ends) != 1 || !strings.Contains(alerts[0], cause) {
		t.Errorf("want one mail with %q and one about its end, got %q and %q", cause, alerts, ends)
	}
}

// restartWith restarts all hosts with a text of node.yaml replaced, or with their own file again if from is empty.
func (c *company) restartWith(t *testing.T, from, to string) {
	for _, h := range c.hosts {
		h.kill()
	}
	for _, h := range c.hosts {
		const path = "data/node.yaml"
		if from == "" {
			h.write(t, path, readFile(t, h.path("own.yaml")))
		} else {
			text := readFile(t, h.path(path))
			wantText(t, text, from, "after: 2s")
			h.write(t, "own.yaml", text)
			// A fault's effect follows its cause by seconds. With the default delay they share a mail too.
			h.write(t, path, strings.NewReplacer(from, to, "after: 2s", "after: 15s").Replace(text))
		}
		h.start(t)
	}
	for _, h := range c.hosts {
		h.awaitListener(t)
	}
}

// awaitReadiness waits until each host answers the load balancer with 200 and a text.
func (c *company) awaitReadiness(t *testing.T, start string) {
	t.Helper()
	for _, h := range c.hosts {
		expect.Until(t, h.name+" answers "+start, func() bool { return strings.HasPrefix(c.getAt(h, "/inference/readyz"), start) })
	}
}

// getAt returns one host's page, or "" if its status is not 200.
func (c *company) getAt(h *host, path string) string {
	resp, err := (&http.Client{Transport: c.transport}).Get("https://" + h.api + path)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}
