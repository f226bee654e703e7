//go:build linux

package sandbox

import (
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

var smallMemory = &cretov1.SandboxResources{MemoryBytes: 128 << 20}

// exhaustMemory ends a sandbox. It allocates in one system call, which a kill cannot interrupt.
func exhaustMemory(t *testing.T, s *creto.Sandbox) {
	t.Helper()
	_, err := s.Run(t.Context(), creto.Command{Args: []string{"dd", "if=/dev/zero", "of=/dev/null", "bs=1500M", "count=1"}})
	wantReason(t, err, creto.ErrMemoryLimit)
}

func TestSandbox16CrashAndMemoryLimit(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	agent := c.Agent(t)
	neighbor := agent.Create(t, creto.SandboxOptions{})

	s := agent.Create(t, creto.SandboxOptions{})
	host, p := footprintOf(t, c, s), sleep(t, s)
	host.killKernel(t)
	_, err := p.Wait()
	wantReason(t, err, creto.ErrSandboxCrashed)
	info := awaitEnd(t, c, s, kind.EndCrashed)
	if info.GetState() != "failed" || !strings.Contains(info.GetReason(), "signal 9") || used(info, kind.MeterCPU) == 0 || info.GetSession().GetUnmeasuredNs() != 0 {
		t.Errorf("got %s (%s) with usage %v, want failed by signal 9 with its final usage", info.GetState(), info.GetReason(), info.GetUsage())
	}
	must(t, host.gone())

	s = agent.Create(t, creto.SandboxOptions{Resources: smallMemory})
	host = footprintOf(t, c, s)
	if got := sandboxtest.Shell(t, s, `echo kept >work; { python3 -c 'b"x" * 2**30'; } 2>/dev/null; echo $? $(cat work)`); got != "137 kept" {
		t.Errorf("got %q, want exit code 137 and the file from before", got)
	}
	exhaustMemory(t, s)
	awaitEnd(t, c, s, kind.EndMemory)
	must(t, host.gone())
	_, err = s.ListFiles(t.Context(), "")
	wantReason(t, err, creto.ErrMemoryLimit)

	// A signal ends only its command.
	r, err := neighbor.Run(t.Context(), creto.Command{Args: []string{"sh", "-c", "kill -9 $$"}})
	if must(t, err); r.ExitCode != 137 || sandboxtest.Shell(t, neighbor, "echo ok") != "ok" {
		t.Errorf("got exit code %d, want 137 in a sandbox that keeps running", r.ExitCode)
	}
}

func TestIdleTimeout(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c := cluster(t)
	s := c.Agent(t).Create(t, creto.SandboxOptions{IdleTimeout: 3 * time.Second})
	sandboxtest.Shell(t, s, "sleep 4") // waiting for output is activity
	awaitEnd(t, c, s, kind.EndIdle)
	_, err := s.ListFiles(t.Context(), "")
	wantReason(t, err, creto.ErrSandboxIdle)
}

func TestExtend(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c := cluster(t)
	s := c.Agent(t).Create(t, creto.SandboxOptions{Timeout: 4 * time.Second})
	_, err := s.Extend(t.Context(), time.Hour)
	must(t, err)
	sandboxtest.Shell(t, s, "sleep 5")

	host, p := footprintOf(t, c, s), sleep(t, s)
	_, err = s.Extend(t.Context(), 2*time.Second)
	must(t, err)
	_, err = p.Wait()
	wantReason(t, err, creto.ErrSandboxTimeout)
	awaitEnd(t, c, s, kind.EndTimeout)
	must(t, host.gone())
}

func TestExhaustedQuotaStopsASandbox(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c := cluster(t)
	// One second is left after the deposit of 30.
	const limit = 31 * time.Second
	agent := c.Agent(t, "--quota", kind.MeterWall+"=31s/month")
	s := agent.Create(t, creto.SandboxOptions{})
	_, err := sleep(t, s).Wait()
	wantReason(t, err, creto.ErrSandboxQuota)
	if wall := time.Duration(used(awaitEnd(t, c, s, kind.EndQuota), kind.MeterWall)); wall <= time.Second || wall > limit {
		t.Errorf("got %s charged, want more than 1s and at most %s", wall, limit)
	}
	_, err = agent.Sandboxes.Create(t.Context(), creto.SandboxOptions{Template: sandboxtest.Template})
	wantReason(t, err, creto.ErrSandboxQuota)
}

func TestKillSwitchStopsASandbox(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	agent := c.Agent(t)
	s, other := agent.Create(t, creto.SandboxOptions{}), c.Agent(t).Create(t, creto.SandboxOptions{})
	host, p := footprintOf(t, c, s), sleep(t, s)
	c.Run(t, "kill-switch", "set", agent.Name, "--reason", "test")
	_, err := p.Wait()
	wantReason(t, err, creto.ErrSandboxRevoked)
	awaitEnd(t, c, s, kind.EndRevoked)
	must(t, host.gone())
	sandboxtest.Shell(t, other, "true")

	c.Run(t, "kill-switch", "clear", agent.Name)
	sandboxtest.Shell(t, agent.Create(t, creto.SandboxOptions{}), "true")
}
