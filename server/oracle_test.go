package server

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// A caller of one tenant that asks for another's learns nothing from how the answer is found: for every method, the same is
// looked up as often, in the same order, whether the tenant exists or not. Both ways are timed and printed.
func TestRaft30NoTimingOracle(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	s := c.Servers()[0]
	service, _ := c.register(c.dial(0, c.ReadToken, false), registry.Service)
	engine, err := roles.New()
	if err != nil {
		t.Fatal(err)
	}
	var done []string // what was looked up
	note := func(what string) { done = append(done, what) }
	g := &guard{
		engine:  engine,
		token:   func(in nhi.ID, token []byte) roles.Set { note("token"); return s.tokenRoles(in, token) },
		current: func(ctx context.Context) error { note("barrier"); return s.barrier(ctx) },
		serving: func() bool { note("serving"); return true },
		removed: removals{s}.include,
		voter:   func(id nhi.ID) bool { note("voter"); return s.isMember(id, registry.RoleVoter) },
		sandbox: func(id nhi.ID) bool { note("sandbox"); return s.isMember(id, registry.RoleSandbox) },
		admin:   func(id nhi.ID) roles.Set { note("admin"); return s.adminRoles(id) },
		member:  func(p spiffe.Principal) roles.Set { note("member"); return s.memberRoles(p) },
		serves:  func(in, id nhi.ID) bool { note("serves"); return s.serves(in, id) },
		exists:  func(in nhi.ID) bool { note("exists"); return s.tenantExists(in) },
	}
	foreign := spiffe.Principal{TrustDomain: "dev.creto.internal", Tenant: nhi.ID{9}, Role: spiffe.RoleService, ID: service}
	unknown := nhi.ID{1, 2, 3}
	for name, by := range map[string]caller{
		"a token": {token: []byte("creto-read-00")}, "an SVID of another tenant": {principal: foreign},
		"both": {principal: foreign, token: []byte("creto-read-00")},
	} {
		var took [2][]time.Duration
		for method, r := range methods {
			if r.on == onCluster {
				continue
			}
			var steps [2]string
			for range 8 {
				for i, tenant := range []nhi.ID{c.Tenant, unknown} {
					done = nil
					start := time.Now()
					err := g.allow(t.Context(), by, method)
					if err == nil {
						_, _, err = g.allowRequest(t.Context(), by, method, tenantOf(tenant[:]))
					}
					took[i] = append(took[i], time.Since(start))
					steps[i] = fmt.Sprint(done, " ", err)
				}
			}
			if steps[0] != steps[1] || !strings.Contains(steps[0], "barrier") {
				t.Errorf("%s by %s: did %q for a tenant and %q for none", method, name, steps[0], steps[1])
			}
		}
		for i := range took {
			slices.Sort(took[i])
		}
		median := func(d []time.Duration) time.Duration { return d[len(d)/2] }
		t.Logf("%s: median %v for a tenant that exists, %v for one that does not (of %d each)", name, median(took[0]), median(took[1]), len(took[0]))
	}
}

// lockedBuffer is a log that several goroutines write.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer // guarded by mu
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// counted returns the value of a counter of a node.
func metric(t *testing.T, m prometheus.Metric) float64 {
	t.Helper()
	var d dto.Metric
	if err := m.Write(&d); err != nil {
		t.Fatal(err)
	}
	return d.GetCounter().GetValue()
}

// Refused calls are counted, all of them, and recorded, ten a second at most: with who asked for what, and without the token.
func TestRaft30DenialsAreAudited(t *testing.T) {
	lane.Integration(t)
	said := new(lockedBuffer)
	c := startDev(t, DevConfig{Nodes: 1, Logger: slog.New(slog.NewJSONHandler(said, nil))})
	service, _ := c.register(c.dial(0, c.ReadToken, false), registry.Service)
	const secret = "creto-read-secret-of-somebody"
	const calls = 40
	cc := cretov1.NewMeterServiceClient(c.dial(0, secret, false))
	begin := time.Now()
	for range calls {
		if err := second(cc.ListAccounts(t.Context(), &cretov1.ListAccountsRequest{Tenant: c.Tenant[:]})); status.Code(err) != codes.NotFound {
			t.Fatalf("a wrong token: got %v, want not found", err)
		}
	}
	foreign := c.dialPrincipal(spiffe.Principal{TrustDomain: "dev.creto.internal", Tenant: nhi.ID{9}, Role: spiffe.RoleService, ID: service})
	if err := second(cretov1.NewOversightServiceClient(foreign).ListApprovals(t.Context(), &cretov1.ListApprovalsRequest{Tenant: c.Tenant[:]})); status.Code(err) != codes.NotFound {
		t.Fatalf("another tenant's SVID: got %v, want not found", err)
	}
	seconds := int(time.Since(begin)/time.Second) + 2 // that these calls can have touched, at most
	denied := c.Servers()[0].metrics.denied
	if got := metric(t, denied.WithLabelValues(string(roles.MeterRead))); got != calls {
		t.Errorf("got %v refusals counted, want %d", got, calls)
	}
	if got := metric(t, denied.WithLabelValues(string(roles.ApprovalRead))); got != 1 {
		t.Errorf("got %v refusals of another tenant counted, want 1", got)
	}
	eventually(t, "a record of the refusals", func() bool {
		text := said.String()
		return strings.Contains(text, `"msg":"call was denied"`) && strings.Contains(text, `"tenant":"`+c.Tenant.String()+`"`)
	})
	if strings.Contains(said.String(), secret) {
		t.Error("a token stands in the log")
	}
	if got := strings.Count(said.String(), "call was denied"); got > deniedPerSecond*seconds {
		t.Errorf("got %d records in %d seconds, want at most %d a second", got, seconds, deniedPerSecond)
	}
}

// Of forty refusals in a second ten are recorded, and the first record of the next second says how many were not.
func TestTenDenialsASecondAreRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		said := new(lockedBuffer)
		d := &denials{log: slog.New(slog.NewJSONHandler(said, nil)), total: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "denied"}, []string{"action"})}
		const method = cretov1.MeterService_ListAccounts_FullMethodName
		refuse := func(n int) (recorded int) {
			before := strings.Count(said.String(), "call was denied")
			for range n {
				d.of(t.Context(), caller{}, method, nil, &Error{Kind: KindDenied})
			}
			return strings.Count(said.String(), "call was denied") - before
		}
		if got := refuse(40); got != 10 {
			t.Errorf("got %d records of 40 refusals in a second, want 10", got)
		}
		time.Sleep(time.Second)
		if got := refuse(1); got != 1 || !strings.Contains(said.String(), `"unrecorded_before":30`) {
			t.Errorf("got %d records of a refusal in the next second, want one that says that 30 have none:\n%s", got, said)
		}
		if got := metric(t, d.total.WithLabelValues(string(methods[method].action))); got != 41 {
			t.Errorf("got %v refusals counted, want 41", got)
		}
	})
}
