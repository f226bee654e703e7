package sandboxtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/readyfile"
)

// Options configure a cluster.
type Options struct {
	// Config is the text of the node's configuration file.
	Config string
	// Files are written beside that file, by name.
	Files map[string]string
	// DevArgs are more arguments of "creto dev".
	DevArgs []string
	// NoNode leaves out --sandbox. See Cluster.StartNode.
	NoNode bool
}

// Cluster is a "creto dev" process.
type Cluster struct {
	Bin     string
	Dir     string // has the data directory, the configuration and the logs
	Ready   *readyfile.File
	Process *Process

	args   []string
	reader *creto.Client
}

// Start starts a cluster that ends with the test.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	c, err := start(Binary(t), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of creto dev:\n%s", c.Process.Tail())
		}
		if err := c.close(); err != nil {
			t.Errorf("stop creto dev: %v", err)
		}
	})
	return c
}

func start(bin string, o Options) (*Cluster, error) {
	// t.TempDir can be too long for the servers' sockets.
	dir, err := os.MkdirTemp("", "creto-sandboxtest-")
	if err != nil {
		return nil, err
	}
	c := &Cluster{Bin: bin, Dir: dir}
	c.args = []string{"dev", "--dir", filepath.Join(dir, "data"), "--port", "0", "--ready", c.ReadyFile(), "--log-level", "info"}
	if !o.NoNode {
		c.args = append(c.args, "--sandbox", "--sandbox-config", c.ConfigFile())
	}
	c.args = append(c.args, o.DevArgs...)
	err = os.WriteFile(c.ConfigFile(), []byte(o.Config), 0o600)
	for name, text := range o.Files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	if err == nil {
		err = c.launch()
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return c, nil
}

func (c *Cluster) launch() (err error) {
	if c.Process, err = startProcess(c.Command(context.Background(), c.args...), filepath.Join(c.Dir, "dev.log")); err != nil {
		return err
	}
	_ = poll(func() error {
		if c.Ready, err = readyfile.Read(c.ReadyFile()); c.Process.Exited() {
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("creto dev did not start: %w", errors.Join(c.Process.Stop(), err))
	}
	c.reader, err = creto.Dial(context.Background(), creto.Options{Addrs: c.Ready.GRPC, CA: c.Ready.CA, Token: c.Ready.ReadToken})
	return err
}

func (c *Cluster) close() error {
	return errors.Join(c.reader.Close(), c.Process.Stop(), os.RemoveAll(c.Dir))
}

// Restart stops the cluster and starts it on the same directory. The addresses change.
func (c *Cluster) Restart(t testing.TB) {
	t.Helper()
	check(t, errors.Join(c.reader.Close(), c.Process.Stop()))
	check(t, c.launch())
}

// ReadyFile returns the path of the ready file.
func (c *Cluster) ReadyFile() string { return filepath.Join(c.Dir, "ready.json") }

// ConfigFile returns the path of the node's configuration.
func (c *Cluster) ConfigFile() string { return filepath.Join(c.Dir, "sandbox.yaml") }

// Env returns the whole environment of a creto command for this cluster.
func (c *Cluster) Env() []string {
	path := filepath.Dir(c.Bin) + string(os.PathListSeparator) + os.Getenv("PATH")
	return []string{"PATH=" + path, "HOME=" + c.Dir, "GOGC=" + os.Getenv("GOGC"), "CRETO_READY=" + c.ReadyFile()}
}

// Command returns a creto command that runs in Dir.
func (c *Cluster) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.Bin, args...)
	cmd.Env, cmd.Dir = c.Env(), c.Dir
	return cmd
}

// Run runs a creto command that must succeed, and returns its trimmed standard output.
func (c *Cluster) Run(t testing.TB, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var stderr bytes.Buffer
	cmd := c.Command(ctx, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("creto %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// StartNode runs "creto sandbox-node" as a process of its own until the test ends. It joins the
// cluster first, unless a node of that name has run before.
func (c *Cluster) StartNode(t testing.TB, name string) *Process {
	t.Helper()
	dir := filepath.Join(c.Dir, name)
	if !exists(dir) {
		token := dir + ".token"
		if err := os.WriteFile(token, []byte(c.Run(t, "cluster", "token", "--role", "sandbox", "-q")), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Run(t, "cluster", "join", "--role", "sandbox", "--addr", c.Ready.GRPC[0], "--join-token-file", token, "--dir", dir)
	}
	p, err := startProcess(c.Command(context.Background(), "sandbox-node", "--dir", dir, "--config", c.ConfigFile()), dir+".log")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, p.Tail())
		}
		if !p.Exited() {
			if err := p.Stop(); err != nil {
				t.Errorf("stop %s: %v", name, err)
			}
		}
	})
	return p
}
