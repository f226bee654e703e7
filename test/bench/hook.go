package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/test/internal/claudehook"
)

// placeholderClaude takes Claude Code's place until its standard input is closed.
const placeholderClaude = `#!/bin/sh
[ "$1" = --version ] && exec echo '2.1.358 (Claude Code)'
echo $$
read -r _ || true
`

// hookRatio compares the client's CPU time for an allowed tool call with that of another binary.
func (b *bench) hookRatio(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp(b.dir, "hook-")
	if err != nil {
		return err
	}
	base, err := b.otherBinary(dir)
	if err != nil {
		return err
	}
	// The release is a new copy, and the way a file was written affects the cost of mapping it.
	ours := filepath.Join(dir, "creto")
	if out, err := exec.CommandContext(ctx, "cp", b.bin, ours).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w\n%s", b.bin, err, out)
	}
	if err := os.WriteFile(filepath.Join(dir, "claude"), []byte(placeholderClaude), 0o700); err != nil {
		return err
	}
	d, err := startDev(ctx, b.bin, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.stop()) }()
	policy := filepath.Join(dir, "policy")
	for _, args := range [][]string{
		{"policy", "init", "engineering", "--dir", policy},
		{"policy", "publish", "--dir", policy},
		{"agent", "create", "coder", "--supervised"},
	} {
		if _, _, err := d.run(ctx, args...); err != nil {
			return err
		}
	}
	var served, command, released []float64
	for range b.rounds {
		s, err1 := hookCPU(ctx, d, ours, "--hook=http")
		c, err2 := hookCPU(ctx, d, ours, "--hook=command")
		r, err3 := hookCPU(ctx, d, base)
		if err := errors.Join(err1, err2, err3); err != nil {
			return err
		}
		served, command, released = append(served, s), append(command, c), append(released, r)
	}
	b.add(ratioFigure("client CPU per tool call, under creto run", "ms", served, released))
	b.add(ratioFigure("client CPU per tool call, command hook", "ms", command, released))
	return nil
}

// hookCPU returns the milliseconds per call of the hooks and of `creto run`, from its start to its end.
func hookCPU(ctx context.Context, d *devCluster, bin string, flags ...string) (float64, error) {
	// The session calls no model, so any URL will do for the gateway.
	args := append([]string{"run", "--agent", "coder", "--inference-url", d.ready.ConsoleURL}, flags...)
	run := d.command(ctx, append(args, "--", filepath.Join(d.dir, "claude"))...)
	run.Path, run.Stderr = bin, os.Stderr
	stdin, inErr := run.StdinPipe()
	stdout, outErr := run.StdoutPipe()
	if err := errors.Join(inErr, outErr, run.Start()); err != nil {
		return 0, err
	}
	cpu, err := callTools(ctx, stdout)
	if err := errors.Join(err, stdin.Close(), run.Wait()); err != nil {
		return 0, err
	}
	cpu += run.ProcessState.UserTime() + run.ProcessState.SystemTime()
	return cpu.Seconds() * 1000 / sessionCalls, nil
}

const sessionCalls = 100

// callTools plays a session of the placeholder, and returns the CPU time of its command hooks.
func callTools(ctx context.Context, placeholder io.Reader) (cpu time.Duration, _ error) {
	var pid string
	if _, err := fmt.Fscan(placeholder, &pid); err != nil {
		return 0, fmt.Errorf("the program did not start: %w", err)
	}
	args, argsErr := os.ReadFile("/proc/" + pid + "/cmdline")
	env, envErr := os.ReadFile("/proc/" + pid + "/environ")
	if err := errors.Join(argsErr, envErr); err != nil {
		return 0, err
	}
	client, err := claudehook.New(strings.Split(string(args), "\x00"), strings.Split(string(env), "\x00"))
	if err != nil {
		return 0, err
	}
	session := rand.Text()
	for call := range sessionCalls {
		for _, name := range []string{"PreToolUse", "PostToolUse"} {
			answer, err := client.Send(ctx, name, fmt.Appendf(nil, `{"hook_event_name": %q, "session_id": %q,
				"tool_use_id": "%[2]s-%d", "tool_name": "Bash", "tool_input": {"command": "git status"}}`, name, session, call))
			if err != nil {
				return 0, err
			}
			if answer.Refusal != "" {
				return 0, fmt.Errorf("%s: %s", name, answer.Refusal)
			}
			cpu += answer.CPU
		}
	}
	return cpu, nil
}
