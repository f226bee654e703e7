package egress

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// A node with a short lease saves often.
func TestCrashedNodeLosesOnlyTheLastMinutes(t *testing.T) {
	lane.System(t)
	host := githost.Start(t)
	cluster, node := startPushCluster(t, host, "lease: 10s")
	d := &deliveryTest{t, cluster, host, cluster.Agent(t), "acme/app.git", host.Create("acme/app.git", map[string]string{"status": "old"})}
	ended := d.start("echo new >status; git commit -qam New; echo draft >notes; sleep 600", "--wait=false")
	var id string
	sandboxtest.Eventually(t, func() error {
		if id = cluster.Run(t, "sandbox", "runs", "--agent", d.agent.Name, "--limit", "1", "-q"); id == "" {
			return errors.New("the run has not started")
		}
		if out, err := cluster.Command(t.Context(), "sandbox", "fetch", id, t.TempDir(), "--agent", d.agent.Name).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	node.Crash()
	d.want(<-ended, 2, "warning: the work up to ", "creto sandbox fetch "+id)
	if _, text := d.restore(id); !strings.Contains(text, "before its end") {
		t.Errorf("the command does not say that later work can be missing:\n%s", text)
	}
	d.wantGit("new", "show", "refs/restored/branches/main:status")
	d.wantGit("draft", "show", "refs/restored/uncommitted:notes")
	cluster.StartNode(t, "node") // it removes the instance
	cluster.AwaitPool(t, sandboxtest.Template, 0)
}
