package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// documentedListeners are the listeners in the table of docs/reference/ports.md.
func documentedListeners(t *testing.T) (names []string) {
	t.Helper()
	f, err := os.Open(filepath.Join("..", "docs", "reference", "ports.md"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for s, in := bufio.NewScanner(f), false; s.Scan(); {
		cells := strings.Split(s.Text(), "|")
		switch {
		case len(cells) > 1 && strings.TrimSpace(cells[1]) == "listener":
			in = true
		case in && len(cells) < 2:
			return names
		case in && strings.Contains(cells[1], "`"):
			names = append(names, strings.Trim(cells[1], " `"))
		}
	}
	t.Fatal("docs/reference/ports.md has no table of listeners")
	return nil
}

// Whoever sends a byte now and then, at whatever stage of a connection, is cut off by every listener that docs/reference/ports.md names, and
// who sends in time is served beside it.
func TestSlowCallersAreCutOffEverywhere(t *testing.T) {
	lane.Integration(t)
	lane.Reads(t, "docs/reference/ports.md")
	s, made := startTLS(t)
	admin, err := tls.LoadX509KeyPair(made.AdminSVID.Cert, made.AdminSVID.Key)
	if err != nil {
		t.Fatal(err)
	}
	const (
		preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
		request = "GET /livez HTTP/1.1\r\nHost: x\r\nX-Long: "
		hello   = "\x16\x03\x01\x40\x00" // a TLS record that announces more than comes
	)
	over := func(addr, alpn string) func() (net.Conn, error) {
		return func() (net.Conn, error) {
			return tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13, NextProtos: []string{alpn}, Certificates: []tls.Certificate{admin}})
		}
	}
	plain := func(network, addr string) func() (net.Conn, error) {
		return func() (net.Conn, error) { return net.Dial(network, addr) }
	}
	// What a voter says slowly on a connection that it has proved to be its own is not here: between messages it says nothing.
	stages := []struct {
		listener, stage string
		dial            func() (net.Conn, error)
		say             string
	}{
		{"peer", "TLS hello", plain("tcp", s.PeerAddr()), hello},
		{"grpc", "TLS hello", plain("tcp", s.GRPCAddr()), hello},
		{"grpc", "HTTP/2 preface", over(s.GRPCAddr(), "h2"), preface},
		{"read", "TLS hello", plain("tcp", s.addresses.Read), hello},
		{"read", "header", over(s.addresses.Read, "http/1.1"), request},
		{"api", "TLS hello", plain("tcp", s.addresses.API), hello},
		{"api", "header", over(s.addresses.API, "http/1.1"), request},
		{"metrics", "TLS hello", plain("tcp", s.MetricsAddr()), hello},
		{"metrics", "header", over(s.MetricsAddr(), "http/1.1"), request},
		{"health", "header", plain("tcp", s.probes.listener.Addr().String()), request},
		{"admin", "HTTP/2 preface", plain("unix", s.admin.Addr().String()), preface},
	}
	covered := make(map[string]bool)
	for _, st := range stages {
		covered[st.listener] = true
	}
	for _, name := range documentedListeners(t) {
		if !covered[name] {
			t.Errorf("listener %s stands in docs/reference/ports.md and not in this test", name)
		}
	}
	ctx, stop := context.WithTimeout(t.Context(), 90*time.Second)
	defer stop()
	var group sync.WaitGroup
	start := time.Now()
	took := make([]time.Duration, len(stages))
	for i, st := range stages {
		group.Go(func() {
			conn, err := st.dial()
			if err != nil {
				t.Errorf("%s, %s: %v", st.listener, st.stage, err)
				return
			}
			defer conn.Close()
			gone := make(chan struct{})
			go func() {
				defer close(gone)
				_, _ = io.Copy(io.Discard, conn)
			}()
			tick := time.NewTicker(250 * time.Millisecond)
			defer tick.Stop()
			for k := 0; ; k++ {
				select {
				case <-gone:
					took[i] = time.Since(start)
					return
				case <-ctx.Done():
					t.Errorf("%s, %s: still open after %v", st.listener, st.stage, time.Since(start))
					return
				case <-tick.C:
					b := byte('a')
					if k < len(st.say)-2 { // never the whole of it
						b = st.say[k]
					} else if !strings.HasPrefix(st.say, "GET") {
						continue
					}
					_, _ = conn.Write([]byte{b})
				}
			}
		})
	}
	// Beside them everybody else is served.
	for _, addr := range []string{s.addresses.Read, s.addresses.API, s.MetricsAddr()} {
		heard, err := knock(addr, "http/1.1", "GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", &admin, tls.VersionTLS13, true)
		if !heard {
			t.Errorf("%s beside slow callers: %v", addr, err)
		}
	}
	group.Wait()
	for i, st := range stages {
		t.Logf("%s, %s: cut off after %v", st.listener, st.stage, took[i].Round(time.Second))
	}
}

// A request that is a byte larger than its method takes is refused, with a reason that programs can read, before anything is done;
// its connection goes on.
func TestGiantRequestsOnEveryMethod(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{})
	admin := c.dial(0, "", true)
	bundle, err := os.ReadFile(c.AdminSVID.Bundle)
	if err != nil {
		t.Fatal(err)
	}
	joined := c.join(admin, &JoinConfig{Addr: c.Servers()[0].GRPCAddr(), Bundle: bundle, Dir: filepath.Join(t.TempDir(), "s"), Role: "sandbox"})
	sandbox, err := spiffe.OpenSource(time.Now, "dev.creto.internal", datadir.SVIDFiles(filepath.Join(joined.Dir, datadir.SVIDDir)))
	if err != nil {
		t.Fatal(err)
	}
	var dialled atomic.Int64
	dial := func(src *spiffe.Source, token string) *grpc.ClientConn {
		return c.dialAs(0, src, token, true, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			dialled.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}))
	}
	callers := map[string]*grpc.ClientConn{
		"admin": dial(c.adminSource(), c.ReadToken), "node": dial(c.Servers()[1].source, ""), "sandbox": dial(sandbox, ""),
	}
	service, _ := c.register(admin, registry.Service)
	callers["token"] = dial(c.adminSource(), c.agentToken(service))
	for _, role := range []roles.Role{roles.Finance, roles.TenantAdmin} {
		id, _ := c.register(admin, registry.Service)
		c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{role}})
		callers[role.String()] = dial(c.issueSVID(spiffe.Principal{
			TrustDomain: "dev.creto.internal", Tenant: c.Tenant, Role: spiffe.RoleService, ID: id,
		}), "")
	}
	eventually(t, "the sandbox node to be known here", func() bool { return c.Servers()[0].isMember(joined.NodeID, registry.RoleSandbox) })
	before := c.Clock.Now()
	asked := 0
	for method, rule := range methods {
		if method == "/creto.v1.MCPRelayService/RelayMCP" {
			continue // a node without an MCP gateway refuses it before reading
		}
		who := "admin"
		switch rule.action {
		case accessNode.action, roles.ClusterRenew:
			who = "node"
		case accessSandbox.action:
			who = "sandbox"
		case roles.UsageRecord:
			who = "token"
		case roles.UsageReconcile:
			who = "finance"
		case roles.ChangeRequest:
			who = "tenant-admin"
		}
		cc := callers[who]
		limit := maxSmallMessage
		if largeMethods[method] {
			limit = maxLargeMessage
		}
		err := callGiant(t, cc, method, c.Tenant[:], limit+1)
		const want = codes.InvalidArgument
		st := status.Convert(err)
		reason := ""
		for _, d := range st.Details() {
			if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == errorDomain {
				reason = info.GetReason()
			}
		}
		if st.Code() != want || reason == "" {
			t.Errorf("%s with %d bytes by %s: got %v (reason %q), want %s", method, limit+1, who, err, reason, want)
		}
		asked++
		r, err := healthpb.NewHealthClient(cc).Check(t.Context(), &healthpb.HealthCheckRequest{})
		if err != nil || r.GetStatus() == healthpb.HealthCheckResponse_UNKNOWN {
			t.Errorf("after %s: got %v, %v, want the connection to go on", method, r, err)
		}
	}
	if got := dialled.Load(); got != int64(len(callers)) {
		t.Errorf("got %d connections of %d callers, want one each", got, len(callers))
	}
	if got := c.Clock.Now().Sub(before); got > time.Hour {
		t.Errorf("the clock went on by %v", got)
	}
	t.Logf("%d methods refused a request of a byte more than they take", asked)
}

// callGiant calls a method with a well-formed request of so many bytes.
func callGiant(t *testing.T, cc *grpc.ClientConn, method string, tenant []byte, size int) error {
	t.Helper()
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + name))
	if err != nil {
		t.Fatalf("find %s: %v", method, err)
	}
	md := d.(protoreflect.MethodDescriptor)
	req := dynamicpb.NewMessage(md.Input())
	fill(req, 0)
	if f := md.Input().Fields().ByName("tenant"); f != nil {
		req.Set(f, protoreflect.ValueOfBytes(tenant))
	}
	// A field that nobody knows is part of a well-formed message.
	const field = 15_000
	rest := size - proto.Size(req) - protowire.SizeTag(field)
	rest -= protowire.SizeVarint(uint64(rest))
	req.SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), make([]byte, rest)))
	if got := proto.Size(req); got != size {
		t.Fatalf("%s: made a request of %d bytes, want %d", method, got, size)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	s, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method, grpc.MaxCallSendMsgSize(2*size))
	if err != nil {
		return err
	}
	if err := s.SendMsg(req); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("send: %w", err)
	}
	_ = s.CloseSend()
	return s.RecvMsg(dynamicpb.NewMessage(md.Output()))
}

// Every method of the API has a bound of its requests in docs/reference/ports.md: 4 MiB where events or price books travel, 1 MiB elsewhere.
func TestLargeMethodsAreDocumented(t *testing.T) {
	ports, err := os.ReadFile("../docs/reference/ports.md")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(ports)) {
		if !strings.HasPrefix(line, "| message | 4 MiB for ") {
			continue
		}
		for m := range largeMethods {
			if name := m[strings.LastIndexByte(m, '/')+1:]; !strings.Contains(line, "`"+name+"`") {
				t.Errorf("%s takes large requests, which docs/reference/ports.md does not say", m)
			}
		}
		return
	}
	t.Error("docs/reference/ports.md does not say how large messages may be")
}
