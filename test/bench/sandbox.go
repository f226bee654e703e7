package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
)

const (
	sandboxPool = 8
	// claimsPerColdRun interleaves the baseline, so that both see the same machine.
	claimsPerColdRun = 4
)

var echo = []string{"echo", "hello"}

// sandboxBench is a development cluster with a sandbox node, and an agent.
type sandboxBench struct {
	dev      *devCluster
	client   *creto.Client
	tenant   []byte
	template *kind.TemplateBody
	rootfs   driver.Rootfs

	total, create, bind, exec latencies
	coldRun, coldByte         latencies
	runByte                   latencies
}

// sandboxes measures the time from a claim to the first byte of a command, against cold runs.
func (b *bench) sandboxes(ctx context.Context) (err error) {
	upstream, err := provider.Start(provider.Options{}) // a run gets a token for model calls
	if err != nil {
		return err
	}
	defer upstream.Close()
	prices := filepath.Join(b.dir, "sandbox-prices.json")
	if err := os.WriteFile(prices, provider.CodingPriceList(), 0o600); err != nil {
		return err
	}
	defer os.Remove(prices)
	s := new(sandboxBench)
	if s.dev, err = startDev(ctx, b.bin, b.dir, "--sandbox", "--upstream", upstream.URL, "--prices", prices); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.dev.stop()) }()
	if err := s.prepare(ctx); err != nil {
		return err
	}
	defer s.client.Close()
	if err := s.awaitPool(ctx); err != nil {
		return err
	}
	idleMiB := descendantsPSS(s.dev.ready.PID) / sandboxPool
	for i := range b.claims {
		if i%claimsPerColdRun == 0 {
			err = s.runCold(ctx)
		}
		if err == nil {
			err = s.claim(ctx)
		}
		if err = errors.Join(err, s.awaitPool(ctx)); err != nil {
			return err
		}
	}
	for range max(1, b.claims/claimsPerColdRun) {
		if err := errors.Join(s.run(ctx), s.awaitPool(ctx)); err != nil {
			return err
		}
	}

	for _, part := range []struct {
		name string
		l    latencies
	}{
		{"cold runsc run", s.coldRun}, {"  until its first byte", s.coldByte}, {"claim to first byte", s.total},
		{"  CreateSandbox", s.create}, {"    between its two commits", s.bind}, {"  StartProcess", s.exec},
		{"creto run --sandbox to first byte", s.runByte},
	} {
		all := part.l.summary()
		b.add(Figure{Name: part.name, Value: all["p50_ms"], Unit: "ms", More: map[string]float64{"p90_ms": all["p90_ms"], "p99_ms": all["p99_ms"]}})
	}
	cold := s.coldRun.at(0.5)
	b.add(Figure{Name: "claim p50 / cold run p50", Value: s.total.at(0.5) / cold})
	b.add(Figure{Name: "claim p99 / cold run p50", Value: s.total.at(0.99) / cold})
	b.add(Figure{Name: "memory per idle sandbox (PSS)", Value: idleMiB, Unit: "MiB"})
	return nil
}

func (s *sandboxBench) prepare(ctx context.Context) (err error) {
	s.template = &kind.TemplateBody{Name: "python", Class: kind.UserspaceKernel, Resources: kind.DefaultResources(), Warm: sandboxPool, Writable: true}
	if s.template.Image, s.template.Digest, err = image.Resolve(ctx, image.Host); err != nil {
		return err
	}
	store, err := image.NewStore(image.Config{Dir: filepath.Join(s.dev.dir, "images"), Sources: image.Sources{Host: true}})
	if err != nil {
		return err
	}
	prepared, err := store.Prepare(ctx, s.template)
	if err != nil {
		return err
	}
	s.rootfs = prepared.Rootfs
	authority, client, err := s.dev.authority(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	tenant := authority.Tenant()
	s.tenant = tenant[:]
	body, err := s.template.Encode()
	if err != nil {
		return err
	}
	if _, err := authority.Do(ctx, kind.SetTemplate, body); err != nil {
		return err
	}
	out, _, err := s.dev.run(ctx, "agent", "create", "bot", "-o", "json")
	if err != nil {
		return err
	}
	var agent struct{ Token string }
	if err := json.Unmarshal(out, &agent); err != nil {
		return err
	}
	s.client, err = creto.Dial(ctx, creto.Options{Addrs: s.dev.ready.GRPC, CA: s.dev.ready.CA, Token: agent.Token})
	return err
}

func (s *sandboxBench) awaitPool(ctx context.Context) error {
	return cluster.Eventually(ctx, time.Minute, "a full pool", func(ctx context.Context) error {
		list, err := cretov1.NewSandboxSessionServiceClient(s.client).ListSandboxTemplates(ctx, &cretov1.ListSandboxTemplatesRequest{Tenant: s.tenant})
		if pools := list.GetPools(); err == nil && (len(pools) != 1 || pools[0].GetReady() != sandboxPool) {
			err = fmt.Errorf("the pools are %v", pools)
		}
		return err
	})
}

func (s *sandboxBench) claim(ctx context.Context) error {
	sessions := cretov1.NewSandboxSessionServiceClient(s.client)
	start := time.Now()
	created, err := sessions.CreateSandbox(ctx, &cretov1.CreateSandboxRequest{Tenant: s.tenant, Template: s.template.Name})
	if err != nil {
		return err
	}
	create, id, session := time.Since(start), created.GetSandbox().GetClaim(), created.GetSandbox().GetSession()
	request := &cretov1.StartProcessRequest{Tenant: s.tenant, Claim: id, ProcessId: "echo", Command: echo, WaitMs: 10_000}
	out, err := cretov1.NewSandboxProcessServiceClient(s.client).StartProcess(ctx, request)
	total := time.Since(start)
	if err != nil {
		return err
	}
	if !bytes.HasPrefix(out.GetStdout(), []byte("h")) || !session.GetWarm() {
		return fmt.Errorf("got output %q with warm = %t, want hello from a warm sandbox", out.GetStdout(), session.GetWarm())
	}
	s.total, s.create, s.exec = append(s.total, total), append(s.create, create), append(s.exec, total-create)
	s.bind = append(s.bind, time.Duration(session.GetStartedNs()-session.GetCreatedNs()))
	_, err = sessions.KillSandbox(ctx, &cretov1.KillSandboxRequest{Tenant: s.tenant, Claim: id})
	return err
}

// run times "creto run --sandbox", including the start of creto and the files for Claude Code.
func (s *sandboxBench) run(ctx context.Context) error {
	args := append([]string{"run", "--agent", "bot", "--sandbox", s.template.Name, "--client", "claude", "--"}, echo...)
	first, _, err := timeOutput(s.dev.command(ctx, args...))
	s.runByte = append(s.runByte, first)
	return err
}

// runCold times "runsc run" of echo with the template's image and limits. Creating and removing the
// bundle and the cgroup is not included.
func (s *sandboxBench) runCold(ctx context.Context) (err error) {
	spec := driver.Spec{Name: "cold-" + strconv.Itoa(os.Getpid()), Rootfs: s.rootfs, Resources: s.template.Resources}
	bundle, err := driver.NewBundle("bench", spec)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bundle.Destroy(context.WithoutCancel(ctx))) }()
	bin := filepath.Dir(s.dev.bin)
	config := driver.OCISpec(spec, driver.OCIOptions{Rootfs: bundle.Rootfs, Init: filepath.Join(bin, driver.InitName), Cgroup: bundle.Cgroup.Path()})
	config.Process.Args, config.Process.Env = echo, s.rootfs.Env
	raw, err := json.Marshal(config)
	if err := errors.Join(err, os.WriteFile(filepath.Join(bundle.Dir, "config.json"), raw, 0o600)); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "tools", "runsc"), "--platform=systrap", "--network=none", "--overlay2=none",
		"--gofer-network-namespace=new", "--file-access-mounts=exclusive", "--root="+bundle.Dir, "run", "--bundle="+bundle.Dir, "c")
	first, total, err := timeOutput(cmd)
	s.coldByte, s.coldRun = append(s.coldByte, first), append(s.coldRun, total)
	return err
}

// timeOutput runs a command, and returns the times until its first byte and its exit.
func timeOutput(cmd *exec.Cmd) (first, total time.Duration, err error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return 0, 0, err
	}
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return 0, 0, err
	}
	_, err = io.ReadFull(stdout, make([]byte, 1))
	first = time.Since(start)
	if err = errors.Join(err, cmd.Wait()); err != nil {
		return 0, 0, fmt.Errorf("%s: %w\n%s", cmd.Path, err, &stderr)
	}
	return first, time.Since(start), nil
}

// descendantsPSS returns the proportional set size of all processes below one, in MiB.
func descendantsPSS(pid int) (mib float64) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for name := range strings.FieldsSeq(string(text)) {
			child, _ := strconv.Atoi(name)
			kib, _ := strconv.ParseFloat(strings.TrimSuffix(field("/proc/"+name+"/smaps_rollup", "Pss"), " kB"), 64)
			mib += kib/1024 + descendantsPSS(child)
		}
	}
	return mib
}
