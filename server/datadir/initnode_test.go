package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestParseInitNode(t *testing.T) {
	for text, want := range map[string]InitNode{
		"db-1.example.org": {"db-1.example.org:7400", "db-1.example.org:7401", "db-1.example.org:7402", "db-1.example.org:7403", "db-1.example.org:7404"},
		"2001:db8::1":      {"[2001:db8::1]:7400", "[2001:db8::1]:7401", "[2001:db8::1]:7402", "[2001:db8::1]:7403", "[2001:db8::1]:7404"},
		"a:1,a:2":          {Peer: "a:1", GRPC: "a:2"},
		"a:1,a:2,,a:4":     {Peer: "a:1", GRPC: "a:2", Metrics: "a:4"},
		"":                 {},
		"a:7400":           {},
		"0.0.0.0":          {},
		"https://a":        {},
		"a b":              {},
		"a:1,a:2,,,a:5":    {},
	} {
		got, err := ParseInitNode(text)
		if got != want || (err != nil) != (want == InitNode{}) {
			t.Errorf("%q: got %+v, %v, want %+v", text, got, err, want)
		}
	}
}

func FuzzParseInitNode(f *testing.F) {
	for _, seed := range []string{"192.0.2.1", "::1", "a:1,a:2", "fe80::1%]"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := ParseInitNode(text); err == nil && n.API != "" && !isAddress(n.API) {
			t.Errorf("%q: got the invalid address %q", text, n.API)
		}
	})
}

// initWith runs Init for three hosts with the given shared settings.
func initWith(t *testing.T, settings string) (dir string, err error) {
	t.Helper()
	c := InitConfig{Dir: filepath.Join(t.TempDir(), "cluster"), NodeConfig: filepath.Join(t.TempDir(), "settings.yaml")}
	if err := os.WriteFile(c.NodeConfig, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"} {
		n, err := ParseInitNode(host)
		if err != nil {
			t.Fatal(err)
		}
		c.Nodes = append(c.Nodes, n)
	}
	_, err = Init(c)
	return c.Dir, err
}

func TestInitMergesNodeConfig(t *testing.T) {
	dir, err := initWith(t, "time: {max_error: 50ms}\nlisten: {metrics: '127.0.0.1:9000'}\npeers: []\n")
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := LoadConfig(filepath.Join(dir, "node2", ConfigFile))
	if err != nil {
		t.Fatal(err)
	}
	want := ListenConfig{Peer: "192.0.2.2:7400", GRPC: "192.0.2.2:7401", Read: "192.0.2.2:7402", Metrics: "127.0.0.1:9000", API: "192.0.2.2:7404"}
	if cfg.Listen != want || cfg.Time.MaxError != 50*time.Millisecond || len(cfg.Peers) != 2 || cfg.Log.Level != "" {
		t.Errorf("got %+v, want the node's addresses and peers, the shared settings and no defaults", cfg)
	}
}

func TestInitRefusesBadNodeConfig(t *testing.T) {
	for settings, want := range map[string]string{
		"time: {max_eror: 1ms}":      "max_eror",
		"time: {max_error: 1h}":      "time.max_error must be",
		"plain_api: true":            "needs a loopback address",
		"listen: {grpc: 'a:1'}":      "differ between nodes",
		"advertise: {peer: 'a:1'}":   "differ between nodes",
		"data_dir: /var/lib/creto/x": "differ between nodes",
	} {
		dir, err := initWith(t, settings)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "settings.yaml") {
			t.Errorf("%s: got %v, want the file's name and %q", settings, err, want)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("%s: the output directory was created", settings)
		}
	}
}
