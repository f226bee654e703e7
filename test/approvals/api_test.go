package approvals

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// api answers a client's reads from a world's ledger, without a network.
type api struct {
	grpc.ClientConnInterface
	w *world
	// approver limits the caller like the approver role: no addenda, and only the payloads of requests.
	approver bool
}

func (a api) Changed(context.Context, nhi.ID) <-chan struct{} { return nil }

func (a api) Snapshot(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	snap := a.w.Read()
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil {
		return err
	}
	return fn(snap, t, &cretov1.ReadInfo{TimeNs: snap.Time()})
}

func (a api) service() *approvalapi.Service {
	return approvalapi.New(approvalapi.Config{
		Reads:      a,
		Caller:     func(context.Context, nhi.ID) nhi.ID { return nhi.ID{} },
		RequestURL: func(nhi.ID, uint64) string { return "" },
		OpenAddendum: func(id nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error) {
			return keyring.OpenAddendum(a.w.kek, id, tenant, sealed)
		},
	})
}

func (a api) Invoke(ctx context.Context, _ string, req, reply any, _ ...grpc.CallOption) error {
	err := a.Snapshot(ctx, a.w.Tenant, 0, func(snap *ledger.Snapshot, t ledger.Tenant, _ *cretov1.ReadInfo) error {
		resp, err := a.answer(ctx, snap, t, req)
		if err == nil {
			proto.Merge(reply.(proto.Message), resp)
		}
		return err
	})
	if errors.Is(err, ledger.ErrPruned) {
		return status.Error(codes.OutOfRange, err.Error())
	}
	return err
}

func (a api) answer(ctx context.Context, snap *ledger.Snapshot, t ledger.Tenant, req any) (proto.Message, error) {
	v, err := snap.View(t)
	if err != nil {
		return nil, err
	}
	switch r := req.(type) {
	case *cretov1.DescribeApprovalRequest:
		return a.service().DescribeApproval(ctx, r)
	case *cretov1.GetEventRequest:
		return a.getEvent(snap, t, r)
	case *cretov1.ListEventsRequest:
		return a.listEvents(snap, t, r)
	case *cretov1.GetProofRequest:
		proof, err := snap.EventProof(t, r.GetIndex(), a.w.anchor)
		if err != nil {
			return nil, err
		}
		file, err := proof.Encode()
		return &cretov1.GetProofResponse{File: file}, err
	case *cretov1.GetIdentityRequest:
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), nhi.ID(r.GetId()), v.NextIndex())
		if err != nil {
			return nil, err
		}
		return &cretov1.GetIdentityResponse{Identity: &cretov1.Identity{RegisteredIndex: who.Registered}}, nil
	case *cretov1.GetKeyRequest:
		k, err := registry.ResolveKey(ledger.RegistryView(v), nhi.KeyID(r.GetKeyId()), r.GetAsOfIndex())
		if err != nil {
			return nil, err
		}
		return &cretov1.GetKeyResponse{KeyId: k.ID[:], Owner: k.Owner[:], Suite: k.Suite.String(), PublicKey: k.Public}, nil
	}
	return nil, status.Errorf(codes.Unimplemented, "%T", req)
}

func (a api) view(e *ledger.StoredEvent) *cretov1.EventView {
	v := &cretov1.EventView{Index: e.Index, Leaf: e.Raw}
	if !a.approver || e.Leaf.Kind == kind.Request {
		v.Payload, v.Detail = e.Payload, e.Detail
	}
	if e.Signature != nil {
		v.KeyId, v.Signature = e.Signature.Key[:], e.Signature.Signature
	}
	return v
}

func (a api) getEvent(snap *ledger.Snapshot, t ledger.Tenant, r *cretov1.GetEventRequest) (proto.Message, error) {
	if a.approver && r.GetWithAddenda() {
		return nil, status.Error(codes.PermissionDenied, "the role cannot read addenda")
	}
	e, err := snap.Event(t.Slot, r.GetIndex())
	if err != nil {
		return nil, err
	}
	resp := &cretov1.GetEventResponse{Event: a.view(e)}
	if !r.GetWithAddenda() || e.Addenda == 0 {
		return resp, nil
	}
	sealed, err := snap.Addenda(t.Slot, e.Index)
	for _, one := range sealed {
		plain, err := keyring.OpenAddendum(a.w.kek, snap.LedgerID(), t.ID, one)
		if err != nil {
			return nil, err
		}
		resp.Event.Addenda = append(resp.Event.Addenda, &cretov1.Addendum{Salt: plain.Salt[:], Data: plain.Data})
	}
	return resp, err
}

// listEvents returns short pages, so that callers must follow the cursor.
func (a api) listEvents(snap *ledger.Snapshot, t ledger.Tenant, r *cretov1.ListEventsRequest) (proto.Message, error) {
	if a.approver && r.GetWithPayload() {
		return nil, status.Error(codes.PermissionDenied, "the role cannot read payloads")
	}
	f := r.GetFilter()
	q := ledger.Query{
		Kind: f.GetKind(), FromIndex: f.GetFromIndex(), ToIndex: f.GetToIndex(), ToTime: f.GetToTimeNs(),
		NewestFirst: r.GetNewestFirst(), Cursor: r.GetCursor(), Limit: 8,
	}
	copy(q.Agent[:], f.GetAgent())
	page, err := snap.List(t.Slot, q)
	if err != nil {
		return nil, err
	}
	resp := &cretov1.ListEventsResponse{NextCursor: page.Next}
	for _, e := range page.Events {
		resp.Events = append(resp.Events, a.view(e))
	}
	return resp, nil
}
