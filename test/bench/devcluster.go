package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi/keyfile"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/readyfile"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/devtest"
)

// devCluster is a `creto dev` process: three nodes with a clock that can be moved.
type devCluster struct {
	bin, dir string
	process  *devtest.Cluster
	ready    *readyfile.File
}

// startDev starts a cluster on dir/data and returns when it accepts writes.
func startDev(ctx context.Context, bin, dir string, args ...string) (*devCluster, error) {
	process, err := devtest.Start(ctx, devtest.Config{
		Bin: bin, Dir: dir, Args: append([]string{"--dir", filepath.Join(dir, "data")}, args...), Env: []string{"TMPDIR=" + dir},
	})
	if err != nil {
		return nil, err
	}
	return &devCluster{bin: bin, dir: dir, process: process, ready: process.Ready}, nil
}

// throttleScrubs makes the scrubs of a stopped cluster too slow to affect a measurement. Otherwise
// every node reads its whole store a minute after it starts.
func throttleScrubs(data string) error {
	files, err := filepath.Glob(filepath.Join(data, "node*", datadir.ConfigFile))
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		before, after, ok := strings.Cut(string(text), "\ndisk:\n")
		if !ok {
			return fmt.Errorf("%s has no disk section", file)
		}
		if err := os.WriteFile(file, []byte(before+"\ndisk:\n    scrub_bytes: 1024\n"+after), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (d *devCluster) stop() error { return d.process.Stop() }

// command returns a command for this cluster. It ignores the user's own Creto settings.
func (d *devCluster) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.bin, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + d.dir, "TMPDIR=" + d.dir, "CRETO_READY=" + d.process.ReadyFile}
	return cmd
}

// authority returns the agent of the tenant's authority. The caller closes the client.
func (d *devCluster) authority(ctx context.Context) (*creto.Agent, *creto.Client, error) {
	key, _, err := keyfile.Read(d.ready.AuthorityKey, nil)
	if err != nil {
		return nil, nil, err
	}
	cfg := creto.AgentConfig{ID: key.ID}
	if cfg.Signer, err = key.Private(); err != nil {
		return nil, nil, err
	}
	if err := cfg.Tenant.UnmarshalText([]byte(d.ready.Tenant)); err != nil {
		return nil, nil, err
	}
	if _, err := hex.Decode(cfg.LedgerID[:], []byte(d.ready.LedgerID)); err != nil {
		return nil, nil, err
	}
	if cfg.Client, err = creto.Dial(ctx, creto.Options{Addrs: d.ready.GRPC, CA: d.ready.CA, Token: d.ready.ReadToken}); err != nil {
		return nil, nil, err
	}
	agent, err := creto.NewAgent(cfg)
	if err != nil {
		return nil, nil, errors.Join(err, cfg.Client.Close())
	}
	return agent, cfg.Client, nil
}

// waitIdle waits until compactions and other background work use less than a fifth of a core.
func (d *devCluster) waitIdle(ctx context.Context) error {
	const window = time.Second
	return cluster.Eventually(ctx, 15*time.Minute, "an idle cluster", func(context.Context) error {
		before, err := processCPU(d.ready.PID)
		if err != nil {
			return err
		}
		time.Sleep(window)
		after, err := processCPU(d.ready.PID)
		if err == nil && after-before > window/5 {
			err = fmt.Errorf("it used %v of CPU in %v", after-before, window)
		}
		return err
	})
}

// commandCost is what one command cost the client and the cluster.
type commandCost struct {
	wall, clientCPU, nodeCPU time.Duration
	clientMiB                float64 // peak resident memory
	nodeMiB, nodeGrowthMiB   float64 // peak resident memory, and how far that is above the start
	otherCores               float64 // used by other processes and the kernel
}

func (c commandCost) cpu() time.Duration { return c.clientCPU + c.nodeCPU }

// run runs a client command against the first node and returns its standard output.
func (d *devCluster) run(ctx context.Context, args ...string) (out []byte, cost commandCost, err error) {
	var stdout, stderr bytes.Buffer
	cmd := d.command(ctx, append([]string{"--addr", d.ready.GRPC[0]}, args...)...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	nodeBefore, err := processCPU(d.ready.PID)
	if err != nil {
		return nil, cost, err
	}
	resident := residentMiB(d.ready.PID)
	busyBefore, _ := busy()
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return nil, cost, err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	// The peak is sampled, because the one in a child's rusage can be that of its parent.
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for cost.nodeMiB = resident; cost.wall == 0; {
		select {
		case err = <-done:
			cost.wall = time.Since(start)
		case <-tick.C:
			cost.clientMiB = max(cost.clientMiB, memoryMiB(cmd.Process.Pid, "VmHWM"))
			cost.nodeMiB = max(cost.nodeMiB, residentMiB(d.ready.PID))
		}
	}
	if err != nil {
		return nil, cost, fmt.Errorf("creto %s: %w\n%s", strings.Join(args, " "), err, &stderr)
	}
	nodeAfter, err := processCPU(d.ready.PID)
	busyAfter, _ := busy()
	cost.clientCPU, cost.nodeCPU = cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime(), nodeAfter-nodeBefore
	cost.nodeGrowthMiB = cost.nodeMiB - resident
	cost.otherCores = max(0, (busyAfter-busyBefore)/100-cost.cpu().Seconds()) / cost.wall.Seconds()
	return stdout.Bytes(), cost, err
}
