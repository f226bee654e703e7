package usageimport

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// fakeCluster has no live events. Its log grows by one leaf with every refusal.
type fakeCluster struct {
	grpc.ClientConnInterface
	conflicts int // how many more submissions it refuses
	size      uint64
	compared  []uint64 // as each submitted import states
	sentAt    time.Time
}

func (f *fakeCluster) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *cretov1.GetTenantResponse:
		r.ActiveLevel = level.ImportedRepeats - 1
	case *cretov1.ListEventsResponse:
		r.Read = &cretov1.ReadInfo{TreeSize: f.size, TimeNs: time.Now().UnixNano()}
	}
	return nil
}

func (f *fakeCluster) submit(_ context.Context, r *cretov1.SubmitRequest) ([]*creto.Result, error) {
	event, err := nhi.DecodeEvent(r.GetEnvelopes()[0].GetPayloads()[0])
	if err != nil {
		return nil, err
	}
	body, err := kind.DecodeImportBody(event.Body)
	if err != nil {
		return nil, err
	}
	f.compared, f.sentAt = append(f.compared, body.Compared), time.Now()
	result := &creto.Result{State: creto.StateSequenced, Outcome: verify.OutcomeAccepted}
	if f.conflicts > 0 {
		f.conflicts--
		f.size++
		result.Outcome = verify.OutcomeConflict
	}
	return []*creto.Result{result}, nil
}

// importOne imports a file with one event.
func (f *fakeCluster) importOne(t *testing.T, at time.Time) (int, error) {
	body, err := kind.ImportBody{Key: nhi.Digest{1}, Time: at.UnixNano(), Quantities: map[string]uint64{"n": 1}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	b := &builder{Plan: Plan{name: "history.csv", records: []*record{{line: 2, time: at.UnixNano(), account: nhi.ID{1}, body: body, counted: true}}}}
	b.live = b.newLiveMatcher(&Cluster{Conn: f, Timeout: time.Second})
	if err := b.skipLive(t.Context()); err != nil {
		t.Fatal(err)
	}
	who := ledgertest.NewIdentity(t, "importer", registry.Service)
	agent, err := creto.NewAgent(creto.AgentConfig{
		Client: new(creto.Client), Signer: who.Key, ID: who.ID, Tenant: nhi.ID{1}, LedgerID: nhi.Digest{1}, Submit: f.submit, Now: time.Now,
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.finish().Send(t.Context(), agent, func(_, _ uint64) {})
}

func TestImportComparesAgainAfterLateUsage(t *testing.T) {
	f := &fakeCluster{conflicts: 2, size: 10}
	imported, err := f.importOne(t, time.Now().Add(-time.Hour))
	if want := []uint64{10, 11, 12}; imported != 1 || err != nil || !slices.Equal(f.compared, want) {
		t.Errorf("imported %d after comparing %v leaves, with error %v; want 1 after %v", imported, f.compared, err, want)
	}
}

func TestImportFailsIfLateUsageKeepsArriving(t *testing.T) {
	f := &fakeCluster{conflicts: 100, size: 10}
	imported, err := f.importOne(t, time.Now().Add(-time.Hour))
	if imported != 0 || err == nil || !strings.Contains(err.Error(), "history.csv: line 2") || len(f.compared) != maxRounds {
		t.Errorf("imported %d in %d attempts, with error %v", imported, len(f.compared), err)
	}
}

func TestImportWaitsUntilALiveCopyWouldBeLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, at := &fakeCluster{size: 10}, time.Now().Add(-time.Second)
		if imported, err := f.importOne(t, at); imported != 1 || err != nil || f.sentAt.Sub(at) <= kind.LateAfter {
			t.Errorf("imported %d after %s, with error %v", imported, f.sentAt.Sub(at), err)
		}
	})
}

func TestImportNeedsALevelThatPairsEvents(t *testing.T) {
	_, err := Prepare(t.Context(), &Cluster{Conn: &fakeCluster{}, Timeout: time.Second}, "history.csv", strings.NewReader(""), Options{})
	if !errors.Is(err, ErrLevel) {
		t.Errorf("got %v, want %v", err, ErrLevel)
	}
}
