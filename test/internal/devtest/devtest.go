// Package devtest runs "creto dev" as a child process, for tests and benchmarks. It does not link
// the server.
package devtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/readyfile"
)

// patience bounds the start and the stop of a cluster on a busy machine.
const patience = 2 * time.Minute

// Config says how to run a cluster.
type Config struct {
	Bin  string   // the creto program
	Dir  string   // gets ready.json and dev.log, and is the cluster's HOME
	Args []string // more flags of "creto dev"; relative paths start at the caller's directory
	Env  []string // variables besides PATH, TMPDIR and HOME
}

// Cluster is a "creto dev" process on free ports.
type Cluster struct {
	Ready     *readyfile.File
	ReadyFile string

	cfg    Config
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // of the process; valid after exited
	stop   func() error
}

// Start starts a cluster and returns when it is ready. ctx bounds only the start.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	c := &Cluster{cfg: cfg, ReadyFile: filepath.Join(cfg.Dir, "ready.json"), exited: make(chan struct{})}
	if err := os.RemoveAll(c.ReadyFile); err != nil { // of a cluster that was killed
		return nil, err
	}
	log, err := os.Create(c.logFile())
	if err != nil {
		return nil, err
	}
	defer log.Close()
	c.cmd = c.command(slices.Concat([]string{"dev", "--port", "0", "--ready", c.ReadyFile}, cfg.Args)...)
	c.cmd.Stderr = log
	if err := c.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start creto dev: %w", err)
	}
	go func() {
		c.err = c.cmd.Wait()
		close(c.exited)
	}()
	c.stop = sync.OnceValue(c.terminate)
	if err := c.awaitReady(ctx); err != nil {
		_ = c.stop() // the log says more
		return nil, fmt.Errorf("start creto dev: %w\n%s", err, c.Log())
	}
	return c, nil
}

// Run starts a cluster that stops with the test, and logs its output if the test fails.
func Run(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	c, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Error(err)
		} else if t.Failed() {
			t.Logf("log of creto dev:\n%s", c.Log())
		}
	})
	return c
}

func (c *Cluster) command(args ...string) *exec.Cmd {
	cmd := exec.Command(c.cfg.Bin, args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(), "HOME=" + c.cfg.Dir, "GOGC=" + os.Getenv("GOGC")}, c.cfg.Env...)
	return cmd
}

func (c *Cluster) awaitReady(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if c.Ready, err = readyfile.Read(c.ReadyFile); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.exited:
			return fmt.Errorf("the process ended with %s", c.cmd.ProcessState)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Variables returns what "creto env" prints for the cluster.
func (c *Cluster) Variables() (vars map[string]string, err error) {
	out, err := c.command("env", "--ready", c.ReadyFile, "-o", "json").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("creto env: %w\n%s", err, out)
	}
	err = json.Unmarshal(out, &vars)
	return vars, err
}

// Stop stops the cluster, and returns an error unless it exits with 0. It may be called again.
func (c *Cluster) Stop() error { return c.stop() }

func (c *Cluster) terminate() error {
	_ = c.cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	select {
	case <-c.exited:
	case <-time.After(patience):
		_ = c.cmd.Process.Kill()
		<-c.exited
	}
	if c.err != nil {
		return fmt.Errorf("stop creto dev: %w\n%s", c.err, c.Log())
	}
	return nil
}

// Log returns the end of the cluster's standard error.
func (c *Cluster) Log() string {
	text, _ := os.ReadFile(c.logFile())
	return string(text[max(0, len(text)-8<<10):])
}

func (c *Cluster) logFile() string { return filepath.Join(c.cfg.Dir, "dev.log") }
