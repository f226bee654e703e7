//go:build linux

package company

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// checkHosts has Cleo call both providers through each host that runs.
func checkHosts(t *testing.T, c *company, left fault) {
	running := c.runningHosts()
	if want := len(c.hosts) - left.stoppedHosts; len(running) != want || want == 0 {
		t.Fatalf("%d hosts run, want %d", len(running), want)
	}
	cleo := c.people["cleo"]
	cleo.login(t)
	for _, h := range running {
		// A node without a leader asks its clients to retry.
		expect.Eventually(t, "a call through "+h.name, func() error {
			r := c.modelsAt(h, cleo.token).claude(t, "Hello.")
			if r.status == http.StatusServiceUnavailable {
				return fmt.Errorf("got %s", r)
			}
			r.wantAnswer(t)
			return nil
		})
		c.modelsAt(h, cleo.token).gpt(t, "Hello.").wantAnswer(t)
	}
}

// checkSupervision has Cleo's agent try a force-push, which Dan denies.
func checkSupervision(t *testing.T, c *company, _ fault) {
	c.needEnforcement(t)
	cleo, dan := c.people["cleo"], c.people["dan"]
	dan.signIn(t)
	request := cleo.runClaude(t).wantWaits(t, forcePush)
	wantText(t, dan.decide(t, request, "deny"), forcePush)
}
