package datadir

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
)

func TestConfig(t *testing.T) {
	good := "listen: {peer: 127.0.0.1:1, grpc: 127.0.0.1:2}\ndata_dir: /x\nraft: {heartbeat: 2s}\n" +
		"limits: {tenant: {events_per_second: 5}, tenants: {aaaaaaaaaaaaaaaaaaaaaaaaae: {calls: -1}}}\nspiffe: {endpoint_socket: 'unix:///run/spire/agent.sock'}\n"
	c, err := ParseConfig([]byte(good))
	if err != nil {
		t.Fatal(err)
	}
	c.EnsureDefaults()
	if err := c.Validate(); err != nil {
		t.Fatalf("good configuration: %v", err)
	}
	if got := c.Limits.Tenants[nhi.ID{15: 1}]; got.Calls != -1 || c.Limits.Tenant.EventsPerSecond != 5 {
		t.Errorf("limits: got %+v", c.Limits)
	}
	text, err := c.YAML()
	if err != nil {
		t.Fatal(err)
	}
	again, err := ParseConfig(text)
	if err != nil || again.Raft != c.Raft || again.Listen != c.Listen {
		t.Errorf("round trip: got %+v, %v, want %+v", again, err, c)
	}
	for name, text := range map[string]string{
		"unknown key":        good + "colour: blue\n",
		"unknown nested key": "listen: {peer: a:1, grpc: a:2, gprc: a:3}\n",
		"twice":              good + "data_dir: /y\n",
		"two documents":      good + "---\n" + good,
		"wrong type":         "listen: 7\n",
	} {
		if _, err := ParseConfig([]byte(text)); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	bad := Config{
		Listen: ListenConfig{Peer: "x", Read: "0.0.0.0:1", Admin: "tcp:1"}, PlainRead: true,
		Log: LogConfig{Level: "loud", Format: "xml"}, Raft: RaftConfig{Heartbeat: 1, Election: 1, LeaderLease: 1},
		Peers: []PeerConfig{{}}, SPIFFE: SPIFFEConfig{EndpointSocket: "/run/x"}, CADir: "ca",
		Inference: InferenceConfig{Config: "gateway.yaml"},
	}
	bad.Limits.Tenant.Calls, bad.Limits.AuditLag = -2, 1
	bad.EnsureDefaults()
	err = bad.Validate()
	if err == nil {
		t.Fatal("bad configuration accepted")
	}
	for _, want := range []string{"data_dir", "listen.peer", "listen.grpc", "listen.admin", "plain_read", "log.level", "log.format", "raft timers", "peers[0]", "spiffe.endpoint_socket", "ca_dir", "inference.tenant", "inference needs listen.api", "limits.tenant", "limits.audit_lag"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s too", err, want)
		}
	}
}

func FuzzParseConfig(f *testing.F) {
	f.Add([]byte("listen: {peer: 127.0.0.1:1, grpc: 127.0.0.1:2}\n"))
	f.Add([]byte("peers: [{id: aaaaaaaaaaaaaaaaaaaaaaaaaa}]\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := ParseConfig(b)
		if err != nil {
			return
		}
		c.EnsureDefaults()
		_ = c.Validate()
	})
}

// What nobody can vouch for is refused before a node starts.
func TestVouchedClockConfig(t *testing.T) {
	c := &Config{DataDir: "x", Listen: ListenConfig{Peer: "127.0.0.1:1", GRPC: "127.0.0.1:2"}}
	c.EnsureDefaults()
	for _, bad := range []time.Duration{-1, time.Second} {
		c.Time.MaxError = bad
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "time.max_error") {
			t.Errorf("time.max_error %v: got %v", bad, err)
		}
	}
}

// What cannot be an authority is refused before a node starts.
func TestAnchorConfig(t *testing.T) {
	for name, a := range map[string]AnchorConfig{
		"no name":     {URL: "https://tsa.test", Roots: "r"},
		"long name":   {Name: strings.Repeat("x", 65), URL: "https://tsa.test", Roots: "r"},
		"spaces":      {Name: "a b", URL: "https://tsa.test", Roots: "r"},
		"no url":      {Name: "a", Roots: "r"},
		"another url": {Name: "a", URL: "ftp://tsa.test", Roots: "r"},
		"no roots":    {Name: "a", URL: "https://tsa.test"},
	} {
		c := &Config{DataDir: "x", Listen: ListenConfig{Peer: "127.0.0.1:1", GRPC: "127.0.0.1:2"}, Time: TimeConfig{Anchors: []AnchorConfig{a}}}
		c.EnsureDefaults()
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "time.anchors[0]") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// How the sources treat a leap second is one of two words.
func TestLeapConfig(t *testing.T) {
	cfg := Config{Time: TimeConfig{Leap: "repeat"}}
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "time.leap") {
		t.Errorf("time.leap repeat: got %v, want it refused", err)
	}
}

// An address in a genesis stays for ever.
func TestInitRefusesWhatIsNoPort(t *testing.T) {
	for _, address := range []string{"127.0.0.1:65536", "127.0.0.1:abc", "127.0.0.1:", "127.0.0.1:-1"} {
		_, err := Init(InitConfig{Dir: t.TempDir(), Cluster: "c", Plain: true, Nodes: []InitNode{{Peer: address, GRPC: "127.0.0.1:1"}}})
		if err == nil || !strings.Contains(err.Error(), "is not host:port") {
			t.Errorf("%s: got %v, want it refused", address, err)
		}
	}
}

func TestLogIsJSONOnRequest(t *testing.T) {
	var out strings.Builder
	(&Config{Log: LogConfig{Format: "json"}}).NewLogger(&out).Info("ready", "term", 2)
	var got struct {
		Msg  string
		Term int
	}
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil || got.Msg != "ready" || got.Term != 2 {
		t.Errorf("got %q, %v, want the record as JSON", out.String(), err)
	}
}
