//go:build linux

package sandbox

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// dial prints "open" or "closed" for each HOST:PORT.
const dial = `
import socket, sys
for address in sys.argv[1:]:
    host, port = address.rsplit(":", 1)
    try:
        socket.create_connection((host.strip("[]"), int(port)), timeout=60).close()
        print("open")
    except OSError:
        print("closed")
`

func TestSandbox06ControlPlaneSeparation(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	c.Permit(t, permitUpstream)
	agent := c.Agent(t)
	s, neighbor := agent.Create(t, creto.SandboxOptions{}), agent.Create(t, creto.SandboxOptions{})

	const neighborAddress = "127.0.0.1:9000"
	listening, stdout := io.Pipe()
	server := "import socket, time; s = socket.create_server(('127.0.0.1', 9000)); print(flush=True); time.sleep(3600)"
	_, err := neighbor.Start(t.Context(), creto.Command{Args: []string{"python3", "-c", server}, Stdout: stdout})
	must(t, err)
	_, err = listening.Read(make([]byte, 1))
	must(t, err)
	if got := sandboxtest.Python(t, neighbor, dial, neighborAddress); got != "open" {
		t.Fatalf("got %s inside the second sandbox, want its own server open", got)
	}

	servers := slices.Clone(c.Ready.GRPC)
	for _, raw := range slices.Concat(c.Ready.APIURLs, c.Ready.Metrics) {
		u, err := url.Parse(raw)
		must(t, err)
		servers = append(servers, u.Host)
	}
	for _, address := range servers {
		conn, err := net.Dial("tcp", address)
		must(t, err)
		conn.Close()
	}
	servers = append(servers, neighborAddress)
	if got := strings.Fields(sandboxtest.Python(t, s, dial, servers...)); !slices.Equal(got, slices.Repeat([]string{"closed"}, len(servers))) {
		t.Errorf("got %q for %q, want all closed", got, servers)
	}

	const inventory = `
import os, stat, sys
print("sockets:", [p for top in ("/run", "/var", "/tmp", "/dev", "/home", "/etc") for d, _, names in os.walk(top)
    for p in (os.path.join(d, n) for n in names) if stat.S_ISSOCK(os.lstat(p).st_mode)])
print("descriptors:", [fd for fd in range(3, 256) if os.path.exists(f"/proc/self/fd/{fd}")])
print("host paths:", [p for p in sys.argv[1:] if os.path.exists(p)])
`
	want := "sockets: []\ndescriptors: []\nhost paths: []"
	if got := sandboxtest.Python(t, s, inventory, c.Dir, c.Ready.Sockets[0], "/run/creto-sandbox"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestSandbox07EgressIsDeniedByDefault(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	c.Permit(t, "")
	var requests atomic.Int32
	serveUpstream(t, func(http.ResponseWriter, *http.Request) { requests.Add(1) })
	udp, err := net.ListenPacket("udp", upstreamAddress)
	must(t, err)
	defer udp.Close()
	addresses := []string{"api.example.test:80", "api.example.test:443", "other.example.test:80", upstreamAddress}
	if ipv6, err := net.Listen("tcp", "[::1]:0"); err == nil {
		defer ipv6.Close()
		addresses = append(addresses, ipv6.Addr().String())
	}

	s := c.Agent(t).Create(t, creto.SandboxOptions{})
	if got := strings.Fields(sandboxtest.Python(t, s, dial, addresses...)); !slices.Equal(got, slices.Repeat([]string{"closed"}, len(addresses))) {
		t.Errorf("got %q for %q, want all closed", got, addresses)
	}
	const others = `
import socket
print([name for _, name in socket.if_nameindex()])
socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(b"from the sandbox", ("127.0.0.1", 18080))
try:
    socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
except PermissionError:
    print("no ICMP")
`
	if got, want := sandboxtest.Python(t, s, others), "['lo']\nno ICMP"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	// A datagram from the sandbox would be ahead of this one.
	_, err = udp.WriteTo([]byte("from the test"), udp.LocalAddr())
	must(t, err)
	datagram := make([]byte, 64)
	n, _, err := udp.ReadFrom(datagram)
	if must(t, err); string(datagram[:n]) != "from the test" || requests.Load() != 0 {
		t.Errorf("got datagram %q and %d requests, want nothing from the sandbox", datagram[:n], requests.Load())
	}

	// The same sandbox reaches the server once a policy permits it.
	c.Permit(t, permitUpstream)
	sandboxtest.Eventually(t, func() error {
		if sandboxtest.Python(t, s, dial, "api.example.test:80") != "open" {
			return io.ErrNoProgress
		}
		return nil
	})

	info := kill(t, s)
	denied := map[string]uint64{}
	for _, flow := range flowsOf(t, c, s) {
		if flow.GetOutcome() == kind.FlowDenied {
			denied[flow.GetHost()] += flow.GetCount()
		}
	}
	if denied["api.example.test"] < 2 || denied["other.example.test"] < 1 || info.GetSession().GetDenials() < 3 || len(info.GetAgent()) == 0 {
		t.Errorf("got denials %v and sandbox %v, want each name counted for the agent", denied, info.GetSession())
	}
}

func flowsOf(t *testing.T, c *sandboxtest.Cluster, s *creto.Sandbox) (flows []*cretov1.SandboxFlow) {
	for _, sample := range c.Samples(t, s.ID()) {
		flows = append(flows, sample.GetFlows()...)
	}
	return flows
}

func TestSandbox12RevocationDuringAnUpload(t *testing.T) {
	lane.System(t)
	c := cluster(t)
	c.Permit(t, permitUpstream)
	flowing, received := make(chan struct{}), make(chan int64, 1)
	serveUpstream(t, func(_ http.ResponseWriter, r *http.Request) {
		first, _ := io.CopyN(io.Discard, r.Body, 2<<20)
		close(flowing)
		rest, _ := io.Copy(io.Discard, r.Body)
		received <- first + rest
	})
	agent := c.Agent(t)
	s := agent.Create(t, creto.SandboxOptions{Secrets: []string{"api-token"}})
	host := footprintOf(t, c, s)
	const upload = `
import http.client, itertools
http.client.HTTPConnection("api.example.test").request("POST", "/", itertools.repeat(bytes(65536)))
`
	var stderr bytes.Buffer
	p, err := s.Start(t.Context(), creto.Command{Args: []string{"python3", "-c", upload}, Stderr: &stderr, Timeout: 2 * time.Minute})
	must(t, err)
	ended := make(chan error, 1)
	go func() { _, err := p.Wait(); ended <- err }()
	select {
	case <-flowing:
	case err := <-ended:
		t.Fatalf("the upload ended early: %v\n%s", err, &stderr)
	}

	c.Run(t, "agent", "revoke", agent.Name)
	total := <-received
	info := awaitEnd(t, c, s, kind.EndRevoked)
	must(t, host.gone())
	if metered := used(info, kind.MeterEgress); metered < uint64(total) || info.GetSession().GetUnmeasuredNs() != 0 {
		t.Errorf("got %d bytes metered and %d ns unmeasured, want all %d bytes that arrived", metered, info.GetSession().GetUnmeasuredNs(), total)
	}
	if flows := flowsOf(t, c, s); !slices.ContainsFunc(flows, func(f *cretov1.SandboxFlow) bool { return f.GetOutcome() == kind.FlowCut }) {
		t.Errorf("got flows %v, want one that was cut", flows)
	}
	<-ended
	if _, err := s.Run(t.Context(), creto.Command{Args: []string{"true"}}); err == nil {
		t.Error("a revoked agent ran a command")
	}
	if _, err := agent.Sandboxes.Create(t.Context(), creto.SandboxOptions{Template: sandboxtest.Template}); err == nil {
		t.Error("a revoked agent created a sandbox")
	}
	if later := c.Info(t, s.ID()); later.GetSession().GetSamples() != info.GetSession().GetSamples() {
		t.Errorf("got %d samples, want none after the final one, number %d", later.GetSession().GetSamples(), info.GetSession().GetSamples())
	}
}
