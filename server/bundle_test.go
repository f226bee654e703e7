package server

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/bundle"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// collect collects from a node of a development cluster and returns the files of the archive, and all of it unpacked.
func collect(t *testing.T, cfg datadir.Config, log []byte) (*bundle.Manifest, map[string]string, []byte) {
	t.Helper()
	cfg.EnsureDefaults()
	var out bytes.Buffer
	m, err := bundle.Write(t.Context(), bundle.Config{Config: cfg, Version: "test", Log: log, Now: time.Now()}, &out)
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(&out)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string]string)
	for r := tar.NewReader(bytes.NewReader(raw)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return m, files, raw
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		name, ok := strings.CutPrefix(h.Name, "creto-bundle/")
		if !ok || h.Mode != 0o600 {
			t.Errorf("got file %q of mode %o", h.Name, h.Mode)
		}
		files[name] = string(b)
	}
}

// A bundle of a node that runs holds what helps, and none of: keys, tokens, names, what addenda and events say; not even what
// somebody has written into the log.
func TestBundleHoldsNoSecretsAndNoNames(t *testing.T) {
	lane.Integration(t)
	dir := filepath.Join(t.TempDir(), "ada-lovelace")
	c := startDev(t, DevConfig{Dir: dir, Nodes: 1})
	s := c.Servers()[0]
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	e := c.usage(service, 424242424242)
	addendum := nhi.Addendum{Salt: [16]byte{4}, Data: []byte("Ada Lovelace, 12 St James's Square")}
	e.Addenda = []nhi.Digest{nhi.AddendumDigest(addendum)}
	env := c.sign(key, e)
	env.Addenda = []*cretov1.Addenda{{Items: []*cretov1.Addendum{{Salt: addendum.Salt[:], Data: addendum.Data}}}}
	resp, err := cretov1.NewEventServiceClient(cc).Submit(t.Context(), &cretov1.SubmitRequest{Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{env}})
	if err != nil || resp.GetResults()[0].GetOutcome() != "accepted" {
		t.Fatalf("submit: got %v, %v", resp, err)
	}

	secrets := map[string][]byte{
		"read token": []byte(c.ReadToken), "addendum": addendum.Data, "amount": []byte("424242424242"), "name in a path": []byte("lovelace"),
		"mail address": []byte("ada@example.org"), "passphrase": []byte("correct horse"), "age key": []byte("AGE-SECRET-KEY-1QQQQ"),
		"join token": []byte("creto-join-" + strings.Repeat("ab", 32)),
	}
	node := filepath.Join(dir, "node1")
	for _, f := range []string{datadir.EdSeedFile, datadir.PQSeedFile, datadir.LogSeedFile, datadir.KEKFile} {
		if secrets[f], err = os.ReadFile(filepath.Join(node, f)); err != nil {
			t.Fatal(err)
		}
	}
	k, _, err := keyfile.Read(filepath.Join(node, datadir.NodeKeyFile), nil)
	if err != nil {
		t.Fatal(err)
	}
	secrets["node key"] = k.Seed
	for name, path := range map[string]string{"SVID key": datadir.SVIDFiles(filepath.Join(node, datadir.SVIDDir)).Key, "CA key": filepath.Join(c.CADir, "ca.key")} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		block, _ := pem.Decode(text)
		secrets[name] = block.Bytes
		s.log.Warn("planted", "pem", string(text))
	}
	// What no code of ours logs: it must not come out all the same.
	for what, secret := range secrets {
		switch what {
		case "amount", "addendum", "name in a path", "passphrase":
		case "read token", "join token", "mail address", "age key":
			s.log.Info("planted", "text", string(secret))
		default:
			s.log.Info("planted", "raw", string(secret), "hex", hex.EncodeToString(secret), "bytes", secret)
		}
	}
	s.log.Info("planted", "passphrase", "correct horse", "authorization", "Bearer "+c.ReadToken, "who", "Ada <ada@example.org>", "path", node)
	s.log.Info("the last record of the test")
	eventually(t, "the record", func() bool { return bytes.Contains(s.tail.text(), []byte("the last record of the test")) })

	cfg, err := datadir.LoadConfig(filepath.Join(node, datadir.ConfigFile))
	if err != nil {
		t.Fatal(err)
	}
	cfg.CADir = c.CADir
	m, files, raw := collect(t, *cfg, []byte("from the journal: password=hunter2 end\n"))
	secrets["password"] = []byte("hunter2")
	for what, secret := range secrets {
		for _, f := range forms(secret) {
			if bytes.Contains(bytes.ToLower(raw), bytes.ToLower(f)) {
				t.Errorf("%s is in the bundle", what)
				break
			}
		}
	}
	for name, want := range map[string]string{
		"MANIFEST.json": s.ID().String(), "config.yaml": "listen:", "status.json": `"role": "leader"`, "metrics.txt": "creto_ready 1", "readyz.txt": "ok",
		"goroutines.txt": "goroutine profile:", "log.jsonl": "the last record of the test", "log.txt": "from the journal", "files.txt": " genesis.cbor",
		"certificate.txt": "spiffe://dev.creto.internal/system/node/", "machine.json": "cpus",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s: got %q, want something with %q", name, clip(files[name], 300), want)
		}
	}
	if len(m.Missing) > 0 || m.Redacted == 0 || len(m.Files) != len(files)-1 {
		t.Errorf("got missing %v, %d redacted, %d files, want none, some and %d", m.Missing, m.Redacted, len(m.Files), len(files)-1)
	}

	// Stopped, with its log quarantined and without what only a running node knows.
	if err := c.StopNode(0); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(node, "raft", "QUARANTINE.json"), []byte(`{"first":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	m, files, _ = collect(t, *cfg, nil)
	var missing []string
	for _, x := range m.Missing {
		missing = append(missing, x.What)
		if x.Why == "" || strings.Contains(x.Why, "lovelace") {
			t.Errorf("%s is missing because of %q", x.What, x.Why)
		}
	}
	if want := []string{"status.json", "metrics.txt", "readyz.txt", "goroutines.txt", "log.jsonl"}; !slices.Equal(missing, want) {
		t.Errorf("of a stopped node: got %v missing, want %v", missing, want)
	}
	if files["quarantine.json"] == "" || files["config.yaml"] == "" {
		t.Errorf("of a stopped node: got files %v, want evidence and configuration among them", len(files))
	}
	var again bundle.Manifest
	if err := json.Unmarshal([]byte(files["MANIFEST.json"]), &again); err != nil || len(again.Files) != len(m.Files) {
		t.Errorf("got manifest %v, %v", again, err)
	}
}

func clip(s string, n int) string { return s[:min(n, len(s))] }

// The tail keeps the newest records within its bound, and all of them while a sink hangs.
func TestLogTailIsBounded(t *testing.T) {
	handler, tail := keepTail(slog.DiscardHandler)
	log := slog.New(handler)
	for i := range 2000 {
		log.With("part", "x").Info("record", "n", i, "text", strings.Repeat("x", 1000))
	}
	text := tail.text()
	if len(text) > maxLogTail || len(text) < maxLogTail-2000 {
		t.Errorf("got %d bytes, want at most and about %d", len(text), maxLogTail)
	}
	if !bytes.Contains(text, []byte(`"n":1999`)) || bytes.Contains(text, []byte(`"n":1,`)) {
		t.Error("got other records than the newest")
	}
}

// serveOnce answers a request to the metrics listener.
func serveOnce(s *Server, path string) int {
	w := httptest.NewRecorder()
	s.metricsHandler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Code
}

// Without mutual TLS a ledger that is no test gives no stacks and no log.
func TestDebugPagesNeedTLS(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	s := c.Servers()[0]
	if code := serveOnce(s, "/debug/goroutines"); code != 200 {
		t.Errorf("test ledger: got %d, want 200", code)
	}
	g := *s.identity.Genesis
	g.Test = false
	id := *s.identity
	id.Genesis = &g
	other := &Server{cfg: s.cfg, identity: &id, log: s.log, tail: s.tail, metrics: s.metrics}
	for _, path := range []string{"/debug/goroutines", "/debug/log", "/debug/cpu?duration=1ms"} {
		if code := serveOnce(other, path); code != 403 {
			t.Errorf("%s in plain: got %d, want 403", path, code)
		}
	}
	other.cfg.PlainMetrics = false
	if code := serveOnce(other, "/debug/log"); code != 200 {
		t.Errorf("with TLS: got %d, want 200", code)
	}
}
