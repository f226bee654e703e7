//go:build linux

package ops

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// configure changes a setting in the node.yaml of every node, and restarts one after the other.
func configure(t *testing.T, d *server.Dev, name string, value any) {
	t.Helper()
	for i := range d.Servers() {
		path := filepath.Join(d.Dir, "node"+strconv.Itoa(i+1), datadir.ConfigFile)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var cfg map[string]any
		if err := yaml.Unmarshal(b, &cfg); err != nil {
			t.Fatal(err)
		}
		if value == nil {
			delete(cfg, name)
		} else {
			cfg[name] = value
		}
		if b, err = yaml.Marshal(cfg); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := d.StopNode(i); err != nil {
			t.Fatal(err)
		}
		if err := d.StartNode(context.WithoutCancel(t.Context()), i); err != nil {
			t.Fatal(err)
		}
	}
}

// The page pushback: a tenant sends more than limits.tenant lets it; when the bound is raised, as the page says, nobody is turned away.
// The page files-run-out: the process has opened more than four fifths of the files that it may; when the limit is raised, it has not.
func TestDrillPushbackAndFiles(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs")
	d := startDev(t, server.DevConfig{})
	p := startPrometheus(t, d.Servers())
	stop := load(t, d)
	defer stop()
	eventually(t, "calls", func() bool {
		got, err := p.query(`sum(rate(creto_calls_total{code="OK"}[5s])) > 1`)
		return err == nil && len(got) > 0
	})
	p.wantClear("CretoPushback", "CretoFilesRunOut")
	configure(t, d, "limits", map[string]any{"tenant": map[string]any{"events_per_second": 1}})
	// Clients wait as long as they are told: it takes some to be turned away more than once a second.
	var addrs []string
	for _, s := range d.Servers() {
		addrs = append(addrs, s.GRPCAddr())
	}
	a := service(t, d, client(t, d, d.ReadToken, addrs...))
	enough := make(chan struct{})
	var flood sync.WaitGroup
	for range 30 {
		flood.Go(func() {
			for {
				select {
				case <-enough:
					return
				default:
					_ = spend(t, a, "tokens") // it is turned away, and comes again
				}
			}
		})
	}
	p.wantFires("CretoPushback")
	close(enough)
	flood.Wait()
	if page := read(t, "docs/runbooks/pushback.md"); !strings.Contains(page, "`limits` in `node.yaml`") {
		t.Error("docs/runbooks/pushback.md does not name the bounds that this raises")
	}
	configure(t, d, "limits", nil)
	p.wantClear("CretoPushback")

	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
			t.Error(err)
		}
	}()
	open := value(t, d.Servers()[0], "process_open_fds")
	few := before
	few.Cur = uint64(open * 1.15)
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &few); err != nil {
		t.Fatal(err)
	}
	p.wantFires("CretoFilesRunOut")
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	p.wantClear("CretoFilesRunOut")
}
