//go:build linux

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// startNode starts the cluster's one separate node, and waits for its pool.
func startNode(t *testing.T, c *sandboxtest.Cluster, warm uint32) *sandboxtest.Process {
	t.Helper()
	p := c.StartNode(t, "node")
	c.AwaitPool(t, sandboxtest.Template, warm)
	return p
}

const allowHostImage = "images: {host: true}\n"

func TestSandbox17NodeRestart(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c := sandboxtest.Start(t, sandboxtest.Options{Config: allowHostImage + "lease: 1m", NoNode: true, DevArgs: []string{"--port", "17400"}})
	c.SetTemplate(t, kind.TemplateBody{Warm: 1})
	node := startNode(t, c, 1)
	agent := c.Agent(t)
	s := agent.Create(t, creto.SandboxOptions{})
	sandboxtest.Shell(t, s, "echo kept > file")

	// A restart of all servers within the lease does not affect the sandbox.
	c.Restart(t)
	if got := sandboxtest.Shell(t, s, "cat file"); got != "kept" {
		t.Fatalf("got %q after the servers' restart, want kept", got)
	}

	out, err := c.Command(t.Context(), "sandbox-node", "--dir", "node").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "another sandbox node is running") {
		t.Fatalf("got %v and %s from a second node in the directory, want a refusal", err, out)
	}
	sandboxtest.Eventually(t, func() error {
		if c.Info(t, s.ID()).GetSession().GetSamples() == 0 {
			return errors.New("no sample")
		}
		return nil
	})
	c.AwaitPool(t, sandboxtest.Template, 1)
	all := footprintOf(t, c, s).node()
	before := all.bundles()
	if len(before) != 2 {
		t.Fatalf("got %q, want the sandbox and one warm instance", before)
	}

	node.Crash()
	sandboxtest.Eventually(t, func() error {
		if left := all.processes(); len(left) > 0 {
			return fmt.Errorf("%d processes outlive their node", len(left))
		}
		return nil
	})
	node = startNode(t, c, 1)
	info := awaitEnd(t, c, s, kind.EndNodeStopped)
	for _, dir := range before {
		must(t, footprint(filepath.Base(dir)).gone())
	}
	session := info.GetSession()
	wall, gap := int64(used(info, kind.MeterWall)), session.GetUnmeasuredNs()
	if lived := session.GetEndedNs() - session.GetStartedNs(); wall == 0 || gap == 0 || wall > lived {
		t.Errorf("got %d ns charged and a gap of %d ns in %d ns, want the samples once and the rest as a gap", wall, gap, lived)
	}

	// A node that is stopped in order leaves no gap.
	s = agent.Create(t, creto.SandboxOptions{})
	sandboxtest.Shell(t, s, "true")
	must(t, node.Stop())
	must(t, all.gone())
	if info := awaitEnd(t, c, s, kind.EndNodeStopped); info.GetSession().GetUnmeasuredNs() != 0 || used(info, kind.MeterCPU) == 0 {
		t.Errorf("got usage %v and a gap of %d ns, want the final usage", info.GetUsage(), info.GetSession().GetUnmeasuredNs())
	}
}

func TestSandbox18NodeEnforcesItsLease(t *testing.T) {
	lane.System(t)
	t.Parallel()
	c := sandboxtest.Start(t, sandboxtest.Options{Config: allowHostImage + "lease: 8s", NoNode: true})
	c.SetTemplate(t, kind.TemplateBody{Warm: 1})
	node := startNode(t, c, 1)
	agent := c.Agent(t)
	s := agent.Create(t, creto.SandboxOptions{})
	host := footprintOf(t, c, s)

	must(t, c.Process.Signal(syscall.SIGSTOP))
	defer c.Process.Signal(syscall.SIGCONT)
	sandboxtest.Eventually(t, host.gone)
	must(t, c.Process.Signal(syscall.SIGCONT))

	awaitEnd(t, c, s, kind.EndNodeLost)
	_, err := s.ListFiles(t.Context(), "")
	wantReason(t, err, creto.ErrNodeLost)

	// The node gets sandboxes again once it has renewed its registration.
	sandboxtest.Eventually(t, func() error {
		s, err = agent.Sandboxes.Create(t.Context(), creto.SandboxOptions{Template: sandboxtest.Template})
		return err
	})
	sandboxtest.Shell(t, s, "true")

	// A command learns that its node is lost, even if that takes longer than the client's retries.
	client, err := creto.Dial(t.Context(), creto.Options{Addrs: c.Ready.GRPC, CA: c.Ready.CA, Token: agent.Token, Attempts: 2})
	must(t, err)
	defer client.Close()
	sandboxes, err := client.Sandboxes()
	must(t, err)
	p := sleep(t, sandboxes.Attach(s.ID()))
	node.Crash()
	_, err = p.Wait()
	wantReason(t, err, creto.ErrNodeLost)
	startNode(t, c, 1) // removes what the crash left on the host
}

func TestDevRestartsAndCleansUp(t *testing.T) {
	lane.System(t)
	c := sandboxtest.Start(t, sandboxtest.Options{})
	agent, node := c.Agent(t), c.Ready.SandboxNode
	s := agent.Create(t, creto.SandboxOptions{})
	all := footprintOf(t, c, s).node()
	c.SetTemplate(t, kind.TemplateBody{Warm: 1})

	c.Restart(t)
	if log, _ := os.ReadFile(c.Process.Log); !strings.Contains(string(log), "template python") {
		t.Errorf("got output\n%s\nwant a line about the template", log)
	}
	if info := awaitEnd(t, c, s, kind.EndNodeStopped); info.GetSession().GetUnmeasuredNs() != 0 || c.Ready.SandboxNode != node {
		t.Errorf("got a gap of %d ns and node %s, want a final sample and node %s again", info.GetSession().GetUnmeasuredNs(), c.Ready.SandboxNode, node)
	}
	if got := all.bundles(); len(got) != 1 {
		t.Errorf("got instances %q, want the pool of 1 that was set before the restart", got)
	}
	s = c.Agent(t).Create(t, creto.SandboxOptions{})
	if !c.Info(t, s.ID()).GetSession().GetWarm() {
		t.Error("the first sandbox after the ready file was cold")
	}
	kill(t, s)
	must(t, c.Process.Stop())
	must(t, all.gone())
}

func TestDoctor(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	if out := c.Run(t, "sandbox", "doctor", "-o", "json"); !strings.Contains(out, `"works": true`) {
		t.Errorf("got %s, want gVisor to work", out)
	}
	dir := t.TempDir()
	config, data := filepath.Join(dir, "sandbox.yaml"), filepath.Join(dir, "data")
	must(t, os.WriteFile(config, []byte("backends: [{type: gvisor, runsc: missing-runsc}]"), 0o600))
	for _, args := range [][]string{
		{"sandbox", "doctor", "--config", config},
		{"dev", "--sandbox", "--sandbox-config", config, "--port", "0", "--dir", data},
	} {
		cmd := c.Command(t.Context(), args...)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "missing-runsc") || !strings.Contains(string(out), "make tools") {
			t.Errorf("%q: got exit code %d and\n%s\nwant 1 with the problem and its fix", args, cmd.ProcessState.ExitCode(), out)
		}
	}
	if _, err := os.Stat(data); err == nil {
		t.Error("creto dev created a cluster on a host that cannot run sandboxes")
	}
}
