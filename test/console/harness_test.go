//go:build unix

package console

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// devCluster is a running "creto dev" with the agents and the policy that seed creates.
type devCluster struct {
	bin, dir string
	vars     map[string]string // what "creto env" prints, and AGENT_TOKEN
	process  *devtest.Cluster
}

var (
	shared    devCluster
	startOnce sync.Once
	seeded    bool
)

func TestMain(m *testing.M) {
	code := m.Run()
	if shared.process != nil {
		if code != 0 {
			fmt.Fprintf(os.Stderr, "log of creto dev:\n%s", shared.process.Log())
		}
		if err := shared.process.Stop(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	if shared.dir != "" {
		os.RemoveAll(shared.dir)
	}
	os.Exit(code)
}

// dev returns the shared cluster, and starts it on first use.
func dev(t *testing.T) *devCluster {
	t.Helper()
	startOnce.Do(func() {
		shared.start(t)
		shared.seed(t)
		seeded = true
	})
	if !seeded {
		t.Fatal("the cluster failed to start in an earlier test")
	}
	return &shared
}

func (d *devCluster) start(t *testing.T, flags ...string) {
	var err error
	d.dir, err = os.MkdirTemp("", "console")
	check(t, err)
	d.bin, err = cluster.Binary(d.dir)
	check(t, err)
	d.process, err = devtest.Start(t.Context(), devtest.Config{Bin: d.bin, Dir: d.dir, Args: flags})
	check(t, err)
	d.vars, err = d.process.Variables()
	check(t, err)
}

// seed creates the agent billing-agent, which acts for dev-owner through support-agent, and
// publishes testdata/soft.cedar. The human dev-reviewer never has a passkey.
func (d *devCluster) seed(t *testing.T) {
	const scope = "refund,deploy,export,ask,usage,quota.reserve,quota.close"
	d.creto(t, "agent", "create", "support-agent", "--scope", scope, "--budget", "20000USD/month")
	d.creto(t, "agent", "create", "billing-agent", "--scope", scope, "--budget", "5000USD/day", "--parent", "support-agent")
	d.vars["AGENT_TOKEN"] = d.creto(t, "agent", "env", "billing-agent", "--api", "-q")
	d.creto(t, "approver", "set", "dev-approver", "--group", "finance")
	d.creto(t, "approver", "invite", "dev-reviewer")
	d.creto(t, "role", "set", "dev-reviewer", "developer", "approver")
	d.creto(t, "policy", "publish", "--as", d.vars["CRETO_AUTHORITY"], "--soft", "testdata/soft.cedar", "--chains", "testdata/chains.yaml")
}

func (d *devCluster) environ() []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "CRETO_") && !strings.HasPrefix(v, "CRETO_SCREENSHOTS=")
	})
	env = append(env, "CRETO_HEADS=off", "PATH="+filepath.Dir(d.bin)+":"+os.Getenv("PATH"))
	for name, value := range d.vars {
		env = append(env, name+"="+value)
	}
	return env
}

// creto runs a command and returns its output.
func (d *devCluster) creto(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, d.environ(), d.bin, args...)
}

func run(t *testing.T, env []string, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env, cmd.Stderr, cmd.WaitDelay = env, &stderr, 10*time.Second
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", filepath.Base(name), strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// runScript runs a browser script of testdata against the shared cluster.
func runScript(t *testing.T, script string, env ...string) {
	t.Helper()
	dev(t).runScript(t, script, env...)
}

func (d *devCluster) runScript(t *testing.T, script string, env ...string) {
	t.Helper()
	node := lane.Program(t, "node")
	chromium := lane.Program(t, "chromium")
	modules, err := filepath.Abs("../../bin/browser")
	check(t, err)
	if _, err := os.Stat(filepath.Join(modules, "node_modules", ".ready")); err != nil {
		lane.Missing(t, "playwright-core and axe-core are not installed; run make browser-env")
	}
	env = slices.Concat(d.environ(), env, []string{"CRETO_CHROMIUM=" + chromium, "CRETO_BROWSER_MODULES=" + modules})
	t.Log(run(t, env, node, filepath.Join("testdata", script)))
}

var check = expect.NoError
