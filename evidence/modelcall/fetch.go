//go:build !js

package modelcall

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const pollInterval = 50 * time.Millisecond

// FetchOptions configure Fetch.
type FetchOptions struct {
	Wait      time.Duration // for a running call to be settled
	Witnessed bool          // use checkpoints that the witnesses have cosigned
	Names     bool          // include the names that the caller can read
}

// Fetch downloads the evidence of a call and returns it with the call's status. It needs only the
// read access that the agent role has to its own calls. It does not verify the evidence.
func Fetch(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id uint64, o FetchOptions) (*Evidence, Status, error) {
	reservation, err := getReservation(ctx, conn, tenant, id)
	if err != nil {
		return nil, "", err
	}
	leaves := container.Fetcher{Conn: conn, Tenant: tenant, Witnessed: o.Witnessed}
	e := new(Evidence)
	if e.Reservation, err = leaves.Proof(ctx, id); err != nil {
		return nil, "", err
	}
	proof, err := verify.DecodeEventProof(e.Reservation)
	if err != nil {
		return nil, "", err
	}
	reserved, err := decodeReservation(proof.Payload)
	if err != nil {
		return nil, "", fmt.Errorf("read call %d: %w", id, err)
	}
	book, err := FetchBook(ctx, conn, tenant, id, reserved.Book)
	if err != nil {
		return nil, "", err
	}
	e.Book, e.HasFamilies, e.OnePerson = pricebook.PackBook(book), book.HasFamilies(), book.Approval == price.OnePerson
	if o.Names {
		e.Names = fetchNames(ctx, conn, proof)
	}
	end, err := awaitEnd(ctx, conn, tenant, reservation.leaf, o.Wait)
	if err != nil || end == nil {
		return e, Open, err
	}
	if end.leaf.Kind == kind.CallResolved {
		e.Resolution = end.payload
		holds, err := findHolds(ctx, conn, tenant, reserved, end)
		if err != nil {
			return nil, "", err
		}
		e.Holds = make([][]byte, len(holds))
		for i, index := range holds {
			if e.Holds[i], err = leaves.Proof(ctx, index); err != nil {
				return nil, "", err
			}
		}
	}
	e.Settlement, err = leaves.Proof(ctx, end.leaf.Index)
	return e, statusOf(end.leaf, end.body), err
}

// FetchBook returns the price book that a call names.
func FetchBook(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, call uint64, hash nhi.Digest) (*price.Book, error) {
	r, err := cretov1.NewInvoiceServiceClient(conn).GetBookText(ctx, &cretov1.GetBookTextRequest{Tenant: tenant[:], Sha256: hash[:], Call: call})
	if err != nil {
		return nil, fmt.Errorf("read price book %x: %w", hash, err)
	}
	if sha256.Sum256([]byte(r.GetText())) != hash {
		return nil, fmt.Errorf("the server returned a text that does not match price book %x", hash)
	}
	book, err := price.ParseBook([]byte(r.GetText()))
	if err != nil {
		return nil, fmt.Errorf("read price book %x: %w", hash, err)
	}
	return book, nil
}

// fetchNames returns the names of the chain's identities and of the gateway. It omits those that
// it cannot read, because the evidence is complete without them.
func fetchNames(ctx context.Context, conn grpc.ClientConnInterface, p *verify.EventProof) []Name {
	var ids []nhi.ID
	if leaf, err := verify.DecodeLeaf(p.Leaf); err == nil {
		ids = append(ids, leaf.Agent)
	}
	for _, body := range p.Links {
		if link, err := registry.DecodeLink(body); err == nil {
			ids = append(ids, link.Issuer)
		}
	}
	rpc := cretov1.NewIdentityServiceClient(conn)
	if p.Evidence != nil {
		key, err := rpc.GetKey(ctx, &cretov1.GetKeyRequest{Tenant: p.Tenant[:], KeyId: p.Evidence.KeyID[:]})
		if err == nil && len(key.GetOwner()) == len(nhi.ID{}) {
			ids = append(ids, nhi.ID(key.GetOwner()))
		}
	}
	var out []Name
	for _, id := range ids {
		r, err := rpc.GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: p.Tenant[:], Id: id[:]})
		if err != nil {
			continue
		}
		name, err := names.FetchName(ctx, conn, p.Tenant, r.GetIdentity().GetRegisteredIndex(), id)
		if err == nil && name != "" && len(name) <= maxName {
			out = append(out, Name{ID: id, Name: name})
		}
	}
	return out
}

// ending is a leaf that settles or resolves a call, or reports it as unresolved.
type ending struct {
	event
	body *kind.CallSettleBody
}

// awaitEnd returns the leaf that ended a call, or else the last one that reports it as unresolved.
// It returns nil if there is neither after the wait. A finished call has no row in the ledger, so
// this reads the agent's later settlements.
func awaitEnd(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, reserve *verify.Leaf, wait time.Duration) (*ending, error) {
	var filters []*cretov1.EventFilter
	for _, name := range []string{kind.CallResolved, kind.CallSettle} { // resolutions are rare, so they go first
		filters = append(filters, &cretov1.EventFilter{Kind: name, Agent: reserve.Agent[:], FromIndex: reserve.Index + 1})
	}
	for deadline := time.Now().Add(wait); ; {
		for _, f := range filters {
			if end, err := findEnd(ctx, conn, tenant, reserve.Index, f); err != nil || end != nil {
				return end, err
			}
		}
		if !time.Now().Before(deadline) {
			return nil, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// findEnd searches the leaves that f selects, and advances f past those that it has read.
func findEnd(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, call uint64, f *cretov1.EventFilter) (*ending, error) {
	var last *ending
	next := f.FromIndex
	for e, err := range acceptedEvents(ctx, conn, &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: f}) {
		if err != nil {
			return nil, err
		}
		next = e.leaf.Index + 1
		body, err := kind.ReadCallUsage(e.leaf, e.payload)
		if err != nil {
			return nil, err
		}
		if body.Call != call {
			continue
		}
		if last = (&ending{e, body}); !body.Unresolved {
			return last, nil
		}
	}
	f.FromIndex = next
	return last, nil
}

// findHolds returns the settlements that shrank a call's hold, if its resolution charged exactly
// the smaller hold. It changes reserved.
func findHolds(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, reserved *kind.CallReserveBody, end *ending) ([]uint64, error) {
	if len(end.body.Quantities) == 0 || chargesHold(end.body, reserved) {
		return nil, nil
	}
	var holds []uint64
	f := &cretov1.EventFilter{Kind: kind.CallSettle, Agent: end.leaf.Agent[:], FromIndex: end.body.Call + 1, ToIndex: end.leaf.Index}
	for e, err := range acceptedEvents(ctx, conn, &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: f}) {
		if err != nil {
			return nil, err
		}
		body, err := kind.ReadCallUsage(e.leaf, e.payload)
		if err != nil {
			return nil, err
		}
		if body.Call == end.body.Call && reserved.Shrink(body) {
			if holds = append(holds, e.leaf.Index); chargesHold(end.body, reserved) {
				return holds, nil
			}
		}
	}
	return nil, nil
}

// How many of the agent's settlements are searched for a proposal. A tool usually starts before its
// model call is settled, so some follow the action.
const (
	searchAfter  = 100
	searchBefore = 2000
)

// An action that is younger than recentAction waits for its model call's settlement for up to
// proposalWait. A gateway holds one back for up to a second, to share a signature.
const (
	recentAction = time.Minute
	proposalWait = 5 * time.Second
)

// FetchProposal returns the event proof of the settlement of the model call that proposed an action.
// It returns nil if no gateway recorded one, or if the caller may not read it.
func FetchProposal(ctx context.Context, conn grpc.ClientConnInterface, a Action, witnessed bool) ([]byte, error) {
	if a.Call == (nhi.Digest{}) && a.Conversation == (nhi.Digest{}) {
		return nil, nil
	}
	index, err := a.searchLater(ctx, conn)
	if index == 0 && err == nil {
		before := &cretov1.EventFilter{Kind: kind.CallSettle, Agent: a.Agent[:], ToIndex: a.Index}
		index, err = a.search(ctx, conn, &cretov1.ListEventsRequest{Tenant: a.Tenant[:], Filter: before, NewestFirst: true}, searchBefore)
	}
	if index == 0 && err == nil {
		index, err = a.awaitSettlement(ctx, conn)
	}
	var proof []byte
	if index != 0 {
		proof, err = container.Fetcher{Conn: conn, Tenant: a.Tenant, Witnessed: witnessed}.Proof(ctx, index)
	}
	if code := status.Code(err); code == codes.PermissionDenied || code == codes.NotFound {
		return nil, nil
	}
	return proof, err
}

// awaitSettlement repeats searchLater while the proposing call may still be open.
func (a Action) awaitSettlement(ctx context.Context, conn grpc.ClientConnInterface) (uint64, error) {
	for deadline := time.Now().Add(proposalWait); ; {
		open, err := a.followsOpenCall(ctx, conn)
		if err != nil && status.Code(err) != codes.PermissionDenied {
			return 0, err
		}
		// The search comes second, so that it finds a call that was settled just before the listing.
		if index, err := a.searchLater(ctx, conn); index != 0 || err != nil || !open || !time.Now().Before(deadline) {
			return index, err
		}
		if err := ctxtime.Sleep(ctx, 4*pollInterval); err != nil {
			return 0, err
		}
	}
}

// followsOpenCall reports whether the action is recent, and its agent has an earlier call that awaits
// its settlement. A spare counts, because only the settlement says that it was used.
func (a Action) followsOpenCall(ctx context.Context, conn grpc.ClientConnInterface) (bool, error) {
	for req := (&cretov1.ListCallsRequest{Tenant: a.Tenant[:], PageSize: 8}); ; req.PageSize = 1000 {
		page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, req)
		if err != nil || page.GetRead().GetTimeNs()-a.Time > int64(recentAction) {
			return false, err
		}
		for _, c := range page.GetCalls() {
			if c.GetId() < a.Index && !c.GetUnresolved() && bytes.Equal(c.GetAgent(), a.Agent[:]) {
				return true, nil
			}
		}
		if page.GetNextId() <= req.FromId || page.GetNextId() >= a.Index {
			return false, nil
		}
		req.FromId = page.GetNextId()
	}
}

// searchLater searches the settlements that follow the action.
func (a Action) searchLater(ctx context.Context, conn grpc.ClientConnInterface) (uint64, error) {
	after := &cretov1.EventFilter{Kind: kind.CallSettle, Agent: a.Agent[:], FromIndex: a.Index}
	return a.search(ctx, conn, &cretov1.ListEventsRequest{Tenant: a.Tenant[:], Filter: after}, searchAfter)
}

// search returns the index of the first settlement that matches, or 0.
func (a Action) search(ctx context.Context, conn grpc.ClientConnInterface, req *cretov1.ListEventsRequest, limit int) (uint64, error) {
	for e, err := range acceptedEvents(ctx, conn, req) {
		if limit--; err != nil || limit < 0 {
			return 0, err
		}
		if len(e.payload) == 0 { // pruned
			continue
		}
		body, err := kind.ReadCallUsage(e.leaf, e.payload)
		if err != nil {
			return 0, err
		}
		if matches, _ := a.proposedBy(body); matches {
			return e.leaf.Index, nil
		}
	}
	return 0, nil
}
