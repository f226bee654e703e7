package ops

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/ports"
)

const root = "../.."

// scratch is for what the tests share.
var scratch string

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "fault" {
		os.Exit(fault(os.Args[2:]))
	}
	dir, err := os.MkdirTemp("", "creto-ops-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	scratch = dir
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(scratch) // the system's business then
		os.Exit(code)
	}))
}

// startDev starts a development cluster that ends with the test.
func startDev(t *testing.T, cfg server.DevConfig) *server.Dev {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	if cfg.Port == 0 {
		cfg.Port = ports.Block(t)
	}
	d, err := server.StartDev(context.WithoutCancel(t.Context()), cfg)
	if err != nil {
		t.Fatalf("start: %v", err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return d
}

var eventually = expect.Until

// get fetches a page of a node's metrics listener.
func get(ctx context.Context, url string) (int, string, error) {
	tr := &http.Transport{DisableKeepAlives: true}
	defer tr.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, "", err
	}
	r, err := (&http.Client{Transport: tr}).Do(req)
	if err != nil {
		return 0, "", err
	}
	defer r.Body.Close()
	b, err := io.ReadAll(io.LimitReader(r.Body, 16<<20))
	return r.StatusCode, string(b), err
}

// A metric is one family as /metrics gives it.
type metric struct {
	typ, help string
	labels    map[string]bool // without le and quantile
	values    map[string]float64
}

// scrape reads the metrics of a node: the text format, of which nothing but what client_golang writes is understood.
func scrape(t *testing.T, s *server.Server) map[string]*metric {
	t.Helper()
	code, text, err := get(t.Context(), "http://"+s.MetricsAddr()+"/metrics")
	if err != nil || code != http.StatusOK {
		t.Fatalf("scrape: got %d, %v", code, err)
	}
	m, err := parseMetrics(text)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func parseMetrics(text string) (map[string]*metric, error) {
	out := make(map[string]*metric)
	family := func(name string) *metric {
		if out[name] == nil {
			out[name] = &metric{labels: make(map[string]bool), values: make(map[string]float64)}
		}
		return out[name]
	}
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if rest, ok := strings.CutPrefix(line, "# HELP "); ok {
			name, help, _ := strings.Cut(rest, " ")
			family(name).help = help
			continue
		}
		if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
			name, typ, _ := strings.Cut(rest, " ")
			family(name).typ = typ
			continue
		}
		if line == "" || line[0] == '#' {
			continue
		}
		series, value, ok := cutLast(line, " ")
		if !ok {
			return nil, fmt.Errorf("line %q is no sample", line)
		}
		name, labels, _ := strings.Cut(series, "{")
		base := name
		for _, suffix := range []string{"_bucket", "_sum", "_count"} {
			if b, ok := strings.CutSuffix(name, suffix); ok && out[b] != nil {
				base = b
			}
		}
		m := family(base)
		for _, l := range strings.Split(strings.TrimSuffix(labels, "}"), `",`) {
			if k, _, ok := strings.Cut(l, "="); ok && k != "le" && k != "quantile" {
				m.labels[k] = true
			}
		}
		var v float64
		if _, err := fmt.Sscan(value, &v); err != nil {
			return nil, fmt.Errorf("line %q: %w", line, err)
		}
		m.values[series] = v
	}
	return out, nil
}

func cutLast(s, sep string) (before, after string, ok bool) {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+len(sep):], true
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name)))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// client dials nodes of a cluster with a tenant's read token, or, without one, with the admin's SVID.
func client(t *testing.T, d *server.Dev, token string, addrs ...string) *creto.Client {
	t.Helper()
	opt := creto.Options{Addrs: addrs, CA: d.AdminSVID.Bundle, Token: token}
	if token == "" {
		opt.Cert, opt.Key = d.AdminSVID.Cert, d.AdminSVID.Key
	}
	c, err := creto.Dial(t.Context(), opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// actor is somebody of the demo tenant who acts.
func actor(t *testing.T, d *server.Dev, c *creto.Client, key nhi.Signer, id, account nhi.ID) *creto.Agent {
	t.Helper()
	a, err := creto.NewAgent(creto.AgentConfig{Client: c, Signer: key, ID: id, Account: account, Tenant: d.Tenant, LedgerID: d.LedgerID})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// authority is the demo tenant's identity authority.
func authority(t *testing.T, d *server.Dev, c *creto.Client) *creto.Agent {
	t.Helper()
	return actor(t, d, c, d.AuthorityKey, d.Authority, nhi.ID{})
}

// service registers a service of the demo tenant and returns it as somebody who acts.
func service(t *testing.T, d *server.Dev, c *creto.Client) *creto.Agent {
	t.Helper()
	key, err := nhi.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	id, err := nhi.NewID(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	reg, err := registry.NewRegistration(key, d.LedgerID, d.Tenant, id, registry.Service)
	if err != nil {
		t.Fatal(err)
	}
	do(t, authority(t, d, c), registry.KindRegister, reg)
	return actor(t, d, c, key, id, d.Tenant)
}

// do submits one event that must be accepted.
func do(t *testing.T, a *creto.Agent, kind string, body interface{ Encode() ([]byte, error) }, opts ...creto.EventOption) {
	t.Helper()
	raw, err := body.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Do(t.Context(), kind, raw, opts...); err != nil {
		t.Fatalf("%s: %v", kind, err)
	}
}
