package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/bucket/buckettest"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// exitChecker runs commands in a new directory, against a cluster if it has started one.
type exitChecker struct {
	t    *testing.T
	vars map[string]string
}

func newExitChecker(t *testing.T) *exitChecker {
	t.Chdir(t.TempDir())
	return &exitChecker{t, map[string]string{"CRETO_KEY_DIR": "keys", "CRETO_HEADS": "off"}}
}

func (c *exitChecker) start(config server.DevConfig) (*server.Dev, *server.ReadyFile) {
	config.Dir, config.Version = c.t.TempDir(), "test"
	d, err := server.StartDev(c.t.Context(), config)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { d.Close() })
	ready, err := d.Ready()
	if err == nil {
		err = server.WriteReady("ready.json", ready)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.vars["CRETO_READY"] = "ready.json"
	return d, ready
}

// want requires an exit code and some texts, and returns the standard output.
func (c *exitChecker) want(code int, line string, texts ...string) string {
	c.t.Helper()
	got, stdout, stderr := runApp(c.t, c.vars, strings.Fields(line)...)
	for _, text := range append(texts, "") {
		if got != code || !strings.Contains(stdout+stderr, text) {
			c.t.Fatalf("%s: got exit code %d, want %d and %q:\n%s%s", line, got, code, texts, stdout, stderr)
		}
	}
	return strings.TrimSpace(stdout)
}

func TestUncheckedPartsExitWith9(t *testing.T) {
	lane.Volume(t)
	var objects buckettest.Store
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("prefix") {
			buckettest.Refuse(w, http.StatusForbidden, "AccessDenied", "No listing.")
			return
		}
		objects.ServeHTTP(w, r)
	}))
	t.Cleanup(store.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	c := newExitChecker(t)
	d, ready := c.start(server.DevConfig{Archive: "s3://history/creto?endpoint=" + store.URL})
	c.want(exit.Incomplete, "ledger archive", "archived to index", "the earlier objects were not checked")

	noNode := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(noNode.Close)
	c.want(exit.OK, "ledger trust --out trust.txt")
	monitor := "monitor --once --trust trust.txt --dir seen --url " + ready.SpineURL
	c.want(exit.OK, monitor)
	c.want(exit.Incomplete, monitor+" --url "+noNode.URL, noNode.URL+" was not compared")

	c.want(exit.OK, "cluster finalize --check")
	if err := d.StopNode((d.Leader() + 1) % 3); err != nil {
		t.Fatal(err)
	}
	c.want(exit.Incomplete, "cluster finalize --check", "active level", "is unknown")
}

func TestPrunedUsageExitsWith9(t *testing.T) {
	lane.Volume(t)
	c := newExitChecker(t)
	c.start(server.DevConfig{Nodes: 1})
	const book = "id: list\ncurrency: USD\neffective: 2026-01-01\ncharges:\n  - {id: calls, meter: tool_calls, tiers: [{price: 1}]}\n"
	if err := os.WriteFile("book.yaml", []byte(book), 0o600); err != nil {
		t.Fatal(err)
	}
	c.want(exit.OK, "retention terms usage=2")
	c.want(exit.OK, "retention set usage=2")
	c.want(exit.OK, "identity create --type service --out service.key --plain")
	event := c.want(exit.OK, "usage add tool_calls=5 --dim tool=grep --as service.key --account / -q")
	reports := []string{"meter query tool_calls --group-by tool --from 30d", "usage cost --book book.yaml --from 30d"}
	for _, line := range reports {
		c.want(exit.OK, line, "5")
	}

	c.want(exit.OK, "dev clock advance 120h")
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if code, _, _ := runApp(t, c.vars, "event", "get", event); code == exit.NotFound {
			break
		}
		if time.Since(start) > 2*time.Minute {
			t.Fatalf("event %s was not pruned", event)
		}
	}
	for _, line := range reports {
		c.want(exit.Incomplete, line, "pruned")
	}
}

// The log has a call that was allowed, although the policy of its day forbids it.
func TestPackWithAWrongDecisionExitsWith12(t *testing.T) {
	dir, err := filepath.Abs("testdata/wrong-decision")
	if err != nil {
		t.Fatal(err)
	}
	c := newExitChecker(t)
	if err := os.CopyFS(".", os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	const pack = "audit pack --export log.creto-complete --trust trust.txt "
	c.want(exit.OK, pack+"--out plain")
	c.want(exit.Consistency, pack+"--out replayed --replay", "1 of 2 decisions differ")
	c.want(exit.OK, "verify replayed --trust trust.txt")
}
