package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/server/internal/owndata"
)

// The names of the two heights.
const (
	heightSequenced = "sequenced"
	heightPublished = "published"
)

// tailPage is how many leaves a tail reads at once.
const tailPage = 200

// maxPagePayloads is the size of payloads at which a page of events ends early.
const maxPagePayloads = 2 << 20

type eventService struct {
	cretov1.UnsafeEventServiceServer
	s *Server
}

// Submit commits envelopes, here or through the leader.
func (e *eventService) Submit(ctx context.Context, req *cretov1.SubmitRequest) (*cretov1.SubmitResponse, error) {
	return e.admitAndSubmit(ctx, req, receiptsAsRequested(ctx, e.s.edge.Submit))
}

func (e *eventService) admitAndSubmit(ctx context.Context, req *cretov1.SubmitRequest, commit commitFunc) (*cretov1.SubmitResponse, error) {
	if e.s.raft.Leading() {
		if err := e.s.admitEvents(req); err != nil {
			return nil, err
		}
	}
	return e.s.submit(ctx, req, commit)
}

func (s *Server) submit(ctx context.Context, req *cretov1.SubmitRequest, commit commitFunc) (*cretov1.SubmitResponse, error) {
	start := time.Now()
	subs, err := submissions(req.GetEnvelopes())
	if err != nil {
		return nil, err
	}
	tenant := nhi.ID(req.GetTenant())
	if tenant.IsZero() && changesMembers(subs) {
		return nil, &Error{
			Kind: KindInvalid, Message: "members are changed through ClusterService.ChangeMember",
			Hint: "use creto cluster, or call that method, so that the leader can check the change is safe",
		}
	}
	if err := (auditLimit{s}).admit(tenant, subs); err != nil {
		return nil, err
	}
	rs, err := backupSource{s}.noting(commit)(ctx, tenant, subs)
	if errors.Is(err, edge.ErrUnauthenticated) {
		// A deposed leader does not know the keys that its successor has registered.
		if err := s.gate.Sync(ctx); err != nil {
			return nil, err
		}
		if !s.raft.Leading() {
			return nil, edge.Unavailable("this node is no longer the leader", nil)
		}
	}
	if err != nil {
		return nil, err
	}
	s.metrics.commit.Observe(time.Since(start).Seconds())
	for _, r := range rs {
		s.metrics.events.WithLabelValues(r.State.String(), outcomeOf(&r).String()).Inc()
	}
	resp := answer(rs)
	if req.GetWait() != cretov1.Height_HEIGHT_PUBLISHED {
		return resp, nil
	}
	last, found := uint64(0), false
	for _, r := range rs {
		if r.State == ledger.Sequenced || r.State == ledger.Duplicate {
			last, found = max(last, r.Index), true
		}
	}
	if found {
		if err := s.waitPublished(ctx, tenant, last); err != nil {
			// It is committed: an error would make the caller doubt that.
			s.log.Debug("answered before publication", "err", err)
			return resp, nil
		}
		resp.Height = heightPublished
	}
	return resp, nil
}

// GetEvent returns one leaf with what belongs to it.
func (e *eventService) GetEvent(ctx context.Context, req *cretov1.GetEventRequest) (*cretov1.GetEventResponse, error) {
	resp := new(cretov1.GetEventResponse)
	err := e.s.tenantRead(ctx, req.GetTenant(), req.GetConsistency(), func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		stored, err := snap.Event(t.Slot, req.GetIndex())
		if err != nil {
			return err
		}
		payload, err := mayReadPayload(ctx, snap, t, stored)
		if err != nil {
			return err
		}
		if req.GetWithAddenda() && !payload && viewerOf(ctx) == nil && !allows(ctx, roles.EventAddenda) { // see guard.moreFor
			return refuse(KindDenied, "permission denied: a proposer reads the addenda only of customers and policies")
		}
		resp.Read = info
		resp.Event, err = e.s.eventView(snap, t, stored, viewOptions{
			// Who may see leaves and not what events say gets the rest: without the payload, its digest in the leaf is all there is.
			payload: payload, evidence: !req.GetWithoutSignature(),
		})
		if err == nil && stored.Signature != nil {
			resp.Event.KeyId = stored.Signature.Key[:]
		}
		if err != nil || !req.GetWithAddenda() || !hasReadableAddenda(stored) {
			return err
		}
		if err := e.openAddenda(ctx, snap, t, stored, resp.Event, addendaOptions{limit: req.GetMaxAddendumBytes()}); err != nil {
			return err
		}
		if len(resp.Event.GetMaskedAddenda()) > 0 && !req.GetWithMasked() && !req.GetWithoutSignature() {
			return status.Errorf(codes.FailedPrecondition,
				"event %d has a credential, so only a masked copy of it can be read; upgrade creto, or set with_masked", req.GetIndex())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// hasReadableAddenda is false for a channel and a change request, whose addenda hold secrets that no role may read.
func hasReadableAddenda(e *ledger.StoredEvent) bool {
	return e.Erased == nil && e.Addenda > 0 && !slices.Contains([]string{outbox.KindSet, request.KindRequest, request.KindChunk}, e.Leaf.Kind)
}

// mayListAddenda limits a caller who can read only their own data to the events that GetEvent allows.
func mayListAddenda(ctx context.Context, snap *ledger.Snapshot, t ledger.Tenant, e *ledger.StoredEvent) (bool, error) {
	viewer := viewerOf(ctx)
	if viewer == nil {
		return allows(ctx, roles.EventAddenda), nil
	}
	v, err := snap.View(t)
	if err != nil {
		return false, err
	}
	return viewer.ReadsEvent(owndata.State{View: v, Snapshot: snap, Now: snap.Time()}, e)
}

type viewOptions struct{ payload, evidence bool }

// eventView writes a leaf and what belongs to it.
func (s *Server) eventView(snap *ledger.Snapshot, t ledger.Tenant, e *ledger.StoredEvent, o viewOptions) (*cretov1.EventView, error) {
	hash := verify.LeafHash(e.Raw)
	v := &cretov1.EventView{Index: e.Index, Leaf: e.Raw, LeafHash: hash[:], Height: heightSequenced}
	if epoch := min(s.publisher.Published().Epoch, snap.Epoch()); epoch > 0 {
		if _, head, err := snap.SealedHead(t.Slot, epoch); err == nil && e.Index < head.Size {
			v.Height = heightPublished
		}
	}
	if e.Signature != nil {
		view, err := snap.View(t)
		if err != nil {
			return nil, err
		}
		// With a token, either the agent or the inference gateway that signed can be compromised.
		rv := ledger.RegistryView(view)
		v.Suspect = registry.Suspect(rv, e.Signature.Key, e.Leaf.Time, view.NextIndex()) ||
			e.Leaf.Assurance == verify.AssuranceGateway && registry.SuspectFor(rv, e.Leaf.Agent, e.Leaf.Time, view.NextIndex())
	}
	if o.payload {
		v.Payload, v.Detail = e.Payload, e.Detail
	}
	if o.evidence && e.Signature != nil {
		if err := snap.LoadSignature(e); err != nil {
			return nil, err
		}
		v.KeyId, v.Signature = e.Signature.Key[:], e.Signature.Signature
		if e.Signature.Batch {
			p, err := snap.BatchProof(t, e.Signature, e.Position)
			if err != nil {
				return nil, err
			}
			if v.BatchProof, err = canon.Marshal(p); err != nil {
				return nil, fmt.Errorf("encode batch proof: %w", err)
			}
		}
	}
	switch {
	case len(e.Leaf.Addenda) == 0:
	case s.discardsAddenda(snap, t, e):
		v.AddendaState = "discarded"
	case e.Erased != nil:
		v.AddendaState = fmt.Sprintf("erased at index %d", e.Erased.Index)
	default:
		v.AddendaState = "present"
	}
	return v, nil
}

type addendaOptions struct {
	limit    uint32 // if not 0, larger addenda are left out
	unmasked bool
}

// mayReadCredentials reports whether the caller is a tenant admin. They publish policies, and a replay
// needs the exact calls.
func mayReadCredentials(ctx context.Context) bool {
	c, ok := ctx.Value(callKey{}).(*call)
	return ok && (c.held.own | c.held.token).Has(roles.TenantAdmin)
}

// openAddenda adds a leaf's decrypted addenda to its view, or masked copies of those with credentials.
func (e *eventService) openAddenda(ctx context.Context, snap *ledger.Snapshot, t ledger.Tenant, stored *ledger.StoredEvent, v *cretov1.EventView, o addendaOptions) error {
	sizes, err := snap.AddendumSizes(t.Slot, v.GetIndex())
	if err != nil {
		return err
	}
	v.OmittedAddenda = make(map[uint32]uint32)
	total := 0
	sizes = slices.DeleteFunc(sizes, func(a ledger.AddendumSize) bool {
		if o.limit != 0 && a.Size > int(o.limit) {
			v.OmittedAddenda[uint32(a.Ordinal)] = uint32(a.Size)
			return true
		}
		total += a.Size
		return false
	})
	if total > nhi.MaxAddendumBytes {
		release, err := e.s.domains.Reads.Wait(ctx, cmp.Or(signer{e.s}.callerID(ctx, t.ID), t.ID))
		if err != nil {
			return err
		}
		defer release()
	}
	for _, a := range sizes {
		sealed, err := snap.Addendum(t.Slot, v.GetIndex(), a.Ordinal)
		if err != nil {
			return err
		}
		if sealed == nil { // a restore lost its key
			continue
		}
		plain, err := e.s.openAddendum(snap.LedgerID(), t.ID, *sealed)
		if err != nil {
			return err
		}
		if !o.unmasked {
			if masked := approvalapi.MaskAddendum(stored.Leaf.Kind, stored.Payload, plain); masked != nil {
				v.MaskedAddenda = append(v.MaskedAddenda, &cretov1.MaskedAddendum{Digest: a.Digest[:], Data: masked})
				continue
			}
		}
		v.Addenda = append(v.Addenda, &cretov1.Addendum{Salt: plain.Salt[:], Data: plain.Data})
	}
	return nil
}

// discardsAddenda reports whether the ledger did not store the addenda of an event.
func (s *Server) discardsAddenda(snap *ledger.Snapshot, t ledger.Tenant, e *ledger.StoredEvent) bool {
	k, _ := s.ledger.Kind(e.Leaf.Kind)
	if e.Addenda > 0 || e.Leaf.Outcome.Code.Accepted() && k.Class == ledger.Ask {
		return false
	}
	if e.Erased == nil { // a restore that loses the keys keeps the ciphertext
		sizes, err := snap.AddendumSizes(t.Slot, e.Index)
		return err == nil && len(sizes) == 0
	}
	v, viewErr := snap.View(t)
	ev, err := nhi.DecodeEvent(e.Payload)
	return viewErr == nil && err == nil && k.DiscardsAddenda(v, ev, e.Leaf.Outcome.Code)
}

// query reads a filter.
func query(f *cretov1.EventFilter) (ledger.Query, error) {
	q := ledger.Query{
		Kind: f.GetKind(), FromTime: f.GetFromTimeNs(), ToTime: f.GetToTimeNs(), FromIndex: f.GetFromIndex(), ToIndex: f.GetToIndex(),
		MaxBytes: maxPagePayloads,
	}
	if f.GetSession() != "" {
		q.Topic = domains.SessionTopic(f.GetSession())
	}
	if len(f.GetKinds()) > 0 {
		q.Kinds = &f.Kinds
	}
	if f.GetWithRelated() {
		q.Related = new(ledger.Related)
	}
	var bad error
	field := func(name string, dst, src []byte) {
		if len(src) != 0 && len(src) != len(dst) {
			bad = refuse(KindInvalid, "filter.%s has %d bytes, want %d", name, len(src), len(dst))
		}
		copy(dst, src)
	}
	field("agent", q.Agent[:], f.GetAgent())
	field("human", q.Human[:], f.GetHuman())
	field("link", q.Link[:], f.GetLink())
	field("account", q.Account[:], f.GetAccount())
	field("key_id", q.Key[:], f.GetKeyId())
	if f.GetOutcome() != "" {
		c, ok := verify.ParseOutcomeCode(f.GetOutcome())
		if !ok {
			return q, refuse(KindInvalid, "filter.outcome %q is unknown", f.GetOutcome())
		}
		q.Outcome = &c
	}
	if q.FromTime < 0 || q.ToTime < 0 {
		return q, refuse(KindInvalid, "filter times must not be negative")
	}
	return q, bad
}

// rootFilter is the filter's root link: leaves whose chain begins with it. The root's issuer is the human (or service) that
// postings know, so it narrows the walk; the chain is looked at leaf by leaf.
type rootFilter struct {
	root  nhi.LinkID
	known map[nhi.LinkID]bool
}

func newRootFilter(raw []byte) (*rootFilter, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	if len(raw) != len(nhi.LinkID{}) {
		return nil, refuse(KindInvalid, "filter.root has %d bytes, want 32", len(raw))
	}
	return &rootFilter{root: nhi.LinkID(raw), known: make(map[nhi.LinkID]bool)}, nil
}

// ListEvents returns one page of leaves.
func (e *eventService) ListEvents(ctx context.Context, req *cretov1.ListEventsRequest) (*cretov1.ListEventsResponse, error) {
	q, err := query(req.GetFilter())
	if err != nil {
		return nil, err
	}
	root, err := newRootFilter(req.GetFilter().GetRoot())
	if err != nil {
		return nil, err
	}
	q.NewestFirst, q.Limit, q.Cursor = req.GetNewestFirst(), int(req.GetPageSize()), req.GetCursor()
	resp := new(cretov1.ListEventsResponse)
	err = e.s.tenantRead(ctx, req.GetTenant(), req.GetConsistency(), func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		if err := root.narrow(snap, t, &q); err != nil {
			return err
		}
		if err := q.Related.Load(snap, t, q.Agent); err != nil {
			return err
		}
		page, err := snap.List(t.Slot, q)
		if err != nil {
			return err
		}
		resp.Read, resp.NextCursor = info, page.Next
		size := 0
		for i, stored := range page.Events {
			if size >= maxPagePayloads { // the addenda end the page early, so it needs another cursor
				q.Limit = i
				if page, err = snap.List(t.Slot, q); err == nil {
					resp.NextCursor = page.Next
				}
				return err
			}
			ok, err := root.matches(snap, t, stored)
			if err != nil {
				return err
			}
			if !ok {
				continue
			}
			v, err := e.s.eventView(snap, t, stored, viewOptions{payload: req.GetWithPayload(), evidence: req.GetWithPayload() && !req.GetWithoutSignatures()})
			if err != nil {
				return err
			}
			if req.GetWithAddenda() {
				if ok, err = mayListAddenda(ctx, snap, t, stored); ok && hasReadableAddenda(stored) {
					err = e.openAddenda(ctx, snap, t, stored, v, addendaOptions{unmasked: req.GetUnmasked() && mayReadCredentials(ctx)})
				}
				if err != nil {
					return err
				}
				size += proto.Size(v)
			}
			resp.Events = append(resp.Events, v)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// TailEvents streams matching leaves as they are applied here. It begins at the filter's from_index, or with what comes.
func (e *eventService) TailEvents(req *cretov1.TailEventsRequest, stream grpc.ServerStreamingServer[cretov1.EventView]) error {
	q, err := query(req.GetFilter())
	if err != nil {
		return err
	}
	root, err := newRootFilter(req.GetFilter().GetRoot())
	if err != nil {
		return err
	}
	q.Limit = tailPage
	if q.FromIndex == 0 && q.FromTime == 0 {
		err := e.s.tenantRead(stream.Context(), req.GetTenant(), cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ *ledger.Snapshot, _ ledger.Tenant, info *cretov1.ReadInfo) error {
			q.FromIndex = info.GetTreeSize()
			return nil
		})
		if err != nil {
			return err
		}
	}
	end := q.ToIndex
	for {
		applied := e.s.ledger.Applied()
		var views []*cretov1.EventView
		more := false
		err := e.s.tenantRead(stream.Context(), req.GetTenant(), cretov1.Consistency_CONSISTENCY_STALE, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
			if err := root.narrow(snap, t, &q); err != nil {
				return err
			}
			if err := q.Related.Load(snap, t, q.Agent); err != nil {
				return err
			}
			page, err := snap.List(t.Slot, q)
			if err != nil {
				return err
			}
			for _, stored := range page.Events {
				ok, err := root.matches(snap, t, stored)
				if err != nil {
					return err
				}
				if !ok {
					continue
				}
				v, err := e.s.eventView(snap, t, stored, viewOptions{payload: req.GetWithPayload(), evidence: req.GetWithPayload() && !req.GetWithoutSignatures()})
				if err != nil {
					return err
				}
				v.Read = info
				views = append(views, v)
			}
			if page.Next != "" {
				more, q.FromIndex = true, page.From
			} else {
				q.FromIndex = max(q.FromIndex, info.GetTreeSize())
			}
			return nil
		})
		if err != nil {
			return err
		}
		for _, v := range views {
			if err := stream.Send(v); err != nil {
				return err
			}
		}
		if end != 0 && q.FromIndex >= end {
			return nil
		}
		if more {
			continue
		}
		select {
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-applied:
		}
	}
}
