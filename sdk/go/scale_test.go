package creto

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	approval "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// catalogNode defines the meter stored, in hundredths of a GB. It answers with code instead, if that is set.
type catalogNode struct {
	cretov1.UnimplementedCatalogServiceServer
	code atomic.Uint32
}

func (n *catalogNode) GetMeter(_ context.Context, r *cretov1.GetMeterRequest) (*cretov1.GetMeterResponse, error) {
	if code := codes.Code(n.code.Load()); code != codes.OK {
		return nil, status.Error(code, "no")
	}
	if r.GetName() != "stored" {
		return nil, status.Error(codes.NotFound, "no such meter")
	}
	return &cretov1.GetMeterResponse{Meter: &cretov1.Meter{Unit: "GB", Scale: 2}}, nil
}

func startCatalogNode(t *testing.T, scales map[string]int) (*catalogNode, *fakeNode, *Agent) {
	ca, catalog := newCA(t), new(catalogNode)
	events := &fakeNode{submit: func(_ int, r *cretov1.SubmitRequest) (*cretov1.SubmitResponse, error) { return accept(r), nil }}
	addr := startNode(t, ca, spiffe.RoleNode, func(s *grpc.Server) {
		cretov1.RegisterCatalogServiceServer(s, catalog)
		cretov1.RegisterEventServiceServer(s, events)
	})
	return catalog, events, newAgent(t, dial(t, ca, Options{Addrs: []string{addr}, Attempts: 1, Scales: scales}))
}

func errorOf[T any](_ T, err error) error { return err }

func TestAmountOfAnotherScaleIsNotSent(t *testing.T) {
	_, events, a := startCatalogNode(t, map[string]int{"audio_seconds": 2})
	e, err := a.Enforcer(enforce.Config{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, byToken := t.Context(), &Approvals{client: a.c.Client, tenant: a.Tenant()}
	for _, meter := range []string{"stored", "gpu_seconds", "cost_usd", "audio_seconds"} {
		q := Quantity{Meter: meter, N: 3600}
		request := Request{Operation: "train", Reserve: []approval.Reservation{{Meter: meter, Amount: 3600}}}
		for name, err := range map[string]error{
			"usage":             errorOf(a.Usage(ctx, used, q)),
			"batch":             a.NewBatch().AddUsage(kind.UsageBody{Quantities: []Quantity{q}}),
			"lease":             errorOf(a.Reserve(ctx, meter, 3600, 0, 0)),
			"signed request":    errorOf(a.RequestApproval(ctx, request)),
			"token's request":   errorOf(byToken.Request(ctx, request)),
			"enforcer's spend":  e.Budget(nhi.ID{4}, meter).Spend(ctx, 3600),
			"enforcer's report": e.Budget(nhi.ID{4}, meter).Report(ctx, 3600),
		} {
			if _, ok := errors.AsType[*ScaleError](err); !ok {
				t.Errorf("%s of %s: got %v, want a *ScaleError", name, meter, err)
			}
		}
	}
	if len(events.calls) > 0 {
		t.Errorf("got %d events, want none", len(events.calls))
	}
	const want = `meter gpu_seconds has scale 3, not 0: the amount 1 records 0.001 s, and 1000 records 1 s; ` +
		`convert your amounts, and set Options.Scales["gpu_seconds"] to 3`
	if err := errorOf(a.Usage(ctx, Quantity{Meter: "gpu_seconds", N: 3600})); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestDeclaredScaleIsSent(t *testing.T) {
	_, _, a := startCatalogNode(t, map[string]int{"stored": 2, "gpu_seconds": 3})
	if _, err := a.Usage(t.Context(), Quantity{Meter: "gpu_seconds", N: 3600}, Quantity{Meter: "stored", N: 5}, used); err != nil {
		t.Fatal(err)
	}
	if got, err := a.c.Client.FormatAmount(t.Context(), a.Tenant(), "stored", 250); got != "2.5 GB" {
		t.Errorf("got %q, %v, want 2.5 GB", got, err)
	}
}

func TestUnreadableMeterMustBeStandardOrDeclared(t *testing.T) {
	catalog, _, a := startCatalogNode(t, map[string]int{"rows": 0})
	catalog.code.Store(uint32(codes.Unavailable))
	if err := errorOf(a.Usage(t.Context(), Quantity{Meter: "stored", N: 5})); !Unavailable(err) {
		t.Errorf("usage in an outage: got %v, want unavailable", err)
	}
	catalog.code.Store(uint32(codes.Unauthenticated))
	for meter, isSent := range map[string]bool{"images": true, "rows": true, "stored": false, "gpu_seconds": false} {
		if err := errorOf(a.Usage(t.Context(), Quantity{Meter: meter, N: 5})); (err == nil) != isSent {
			t.Errorf("%s without a token: got %v, want it sent: %v", meter, err, isSent)
		}
	}
}

func TestEnforcerKnowsScalesAfterARestartInAnOutage(t *testing.T) {
	node, client := startDeclaringNode(t) // it serves no definitions
	config := enforce.Config{Journal: filepath.Join(t.TempDir(), "journal")}
	if _, err := newEnforced(newAgent(t, client), config).ParseAmount("stored", "5"); !errors.Is(err, enforce.ErrAway) {
		t.Errorf("before the first answer: got %v, want ErrAway", err)
	}
	newEnforced(newAgent(t, client), config).declarations.keepCurrent(t.Context())
	node.away.Store(true)
	restarted := newEnforced(newAgent(t, client), config)
	for amount, want := range map[string]uint64{"stored=2.5GB": 250, "stored=5": 0, "rows=5": 5, "gpu_seconds=2s": 2000, "gpu_seconds=2": 0} {
		meter, text, _ := strings.Cut(amount, "=")
		if got, err := restarted.ParseAmount(meter, text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %d, %v, want %d", amount, got, err, want)
		}
	}
}
