package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/server"
)

// demoRun is a run in a sandbox.
type demoRun struct {
	agent     *demoProcess // the sandbox node
	reportLog uint64       // index of the report; 0 = nothing ran
}

// runSandbox runs one command for the coder in a sandbox of a node of its own process.
func (d *demo) runSandbox(ctx context.Context) (string, error) {
	if d.noSandbox {
		return leftOut + "--no-sandbox was given", nil
	}
	if _, err := exec.LookPath("bwrap"); err != nil {
		if _, err := exec.LookPath("runc"); err != nil {
			const hint = "the sandbox needs bubblewrap or runc; on Debian or Ubuntu: apt-get install bubblewrap"
			if d.ci {
				return "", errors.New(hint)
			}
			return leftOut + hint, nil
		}
	}
	rootfs := filepath.Join(d.dir, "rootfs")
	command, err := makeRootfs(ctx, rootfs, d.program)
	if err != nil {
		return "", fmt.Errorf("create the root file system: %w", err)
	}
	if err := d.joinSandboxNode(ctx, rootfs); err != nil {
		return "", err
	}
	coder := d.people.agents[0]
	claim := &sandbox.ClaimBody{
		Template: "demo", Command: append(command, "version"), Class: sandbox.Process,
		// Without cgroups the memory limit also counts the unused part of each C thread's stack.
		Limits: sandbox.Limits{Wall: int64(20 * time.Second), Memory: 1 << 30}, TTL: int64(2 * time.Minute),
	}
	// Until the node has registered its template the claim waits for it.
	r, err := demoDo(ctx, coder.Agent, sandbox.Claim, claim)
	if err != nil {
		return "", err
	}
	claimed, err := sandbox.DecodeClaimed(r.Detail)
	if err != nil {
		return "", err
	}
	s, err := d.awaitSandbox(ctx, claimed.Claim)
	if err != nil {
		return "", err
	}
	if s.GetState() != "finished" || s.GetExitCode() != 0 {
		return "", fmt.Errorf("the run is %s with exit code %d, want finished with 0", s.GetState(), s.GetExitCode())
	}
	run, _, err := evidence.CheckRun(ctx, d.client, d.people.tenant[:], s)
	if err != nil {
		return "", err
	}
	d.run.reportLog = s.GetReportIndex()
	used := make(map[string]uint64)
	for _, q := range s.GetUsage() {
		used[q.GetMeter()] = q.GetN()
	}
	return fmt.Sprintf("the coder ran `creto version` in %s %s (%s isolation): exit code 0, output hash %x…\n"+
		"verified the node's attestation of the agent, delegation, file system (%x…), command and output\n"+
		"usage measured by %s: %s CPU time, %s wall time, %d KiB peak memory",
		run.Backend, run.BackendVersion, run.Isolation, run.Output[:4], run.Rootfs[:4], s.GetMeasuredFrom(),
		time.Duration(used[sandbox.MeterCPU]).Round(time.Millisecond), time.Duration(used[sandbox.MeterWall]).Round(time.Millisecond), //nolint:gosec // bounded by the limits
		used[sandbox.MeterMemory]>>10), nil
}

// joinSandboxNode admits a node by a single-use token and starts its process.
func (d *demo) joinSandboxNode(ctx context.Context, rootfs string) error {
	c := d.cluster
	token, digest, err := server.NewJoinToken(rand.Reader)
	if err != nil {
		return err
	}
	admin, err := d.adminAgent()
	if err != nil {
		return err
	}
	body := &ledger.JoinTokenBody{Token: digest, Role: registry.RoleSandbox, Expires: time.Now().Add(5 * time.Minute).UnixNano()}
	if _, err := demoDo(ctx, admin, ledger.KindJoinTokenAdd, body); err != nil {
		return err
	}
	bundle, err := os.ReadFile(c.made.AdminSVID.Bundle)
	if err != nil {
		return err
	}
	dir := filepath.Join(d.dir, "sandbox-node")
	if _, err := server.JoinCluster(ctx, server.JoinConfig{Addr: c.grpc[0], Token: token, Bundle: bundle, Role: "sandbox", Dir: dir}); err != nil {
		return err
	}
	d.run.agent, err = startProcess(d.program, filepath.Join(d.dir, "logs", "sandbox-node.log"), sandboxArgs(dir, d, rootfs)...)
	return err
}

// sandboxArgs are the arguments that start a sandbox node from its directory.
func sandboxArgs(dir string, d *demo, rootfs string) []string {
	return []string{"sandbox-node", "--dir", dir, "--tenant", d.people.tenant.String(), "--template", "demo=" + rootfs}
}

// awaitSandbox waits until a claim has come to its end, or the node's process to its own.
func (d *demo) awaitSandbox(ctx context.Context, claim uint64) (s *cretov1.Sandbox, err error) {
	ctx, cancel := context.WithTimeout(ctx, demoPatience)
	defer cancel()
	rpc := cretov1.NewSandboxServiceClient(d.client)
	err = d.run.agent.until(ctx, "the sandbox run ends", func(ctx context.Context) (bool, error) {
		r, err := rpc.AwaitSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: d.people.tenant[:], Claim: claim, TimeoutMs: 2000})
		if err != nil {
			return false, err
		}
		s = r.GetSandbox()
		switch s.GetState() {
		case "finished", "failed", "killed", "expired":
			return true, nil
		}
		return false, nil
	})
	return s, err
}
