package server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// toolCallKinds are the kinds of the events that have a tool call.
var toolCallKinds = []string{kind.Request, control.KindUnchecked}

// toolRead is a message that can show tool calls to its caller.
type toolRead struct {
	how string
	// tokensOnly leaves out people, who must open the requests that they decide.
	tokensOnly bool
	subject    nhi.ID         // to whom a search is limited
	leaves     []*verify.Leaf // the calls in a response; nil for a request, which can reach any
}

// toolReadOf returns what a request or a response shows, or nil. Only a response tells whether events are
// tool calls.
func toolReadOf(message any) *toolRead {
	switch m := message.(type) {
	case *cretov1.SearchToolCallsRequest:
		r := &toolRead{how: control.Searched}
		copy(r.subject[:], m.GetOwner())
		if len(m.GetOwner()) == 0 {
			copy(r.subject[:], m.GetAgent())
		}
		return r
	case *cretov1.StateControlRecordRequest, *cretov1.ReadControlRecordRequest, *cretov1.GetCostProofRequest:
		return &toolRead{how: control.Exported}
	case *cretov1.ExportRequest:
		if m.GetWithPayloads() {
			return &toolRead{how: control.Exported}
		}
	case *cretov1.ListApprovalsRequest, *cretov1.GetApprovalRequest, *cretov1.AwaitApprovalRequest, *cretov1.DescribeApprovalRequest,
		*cretov1.GetApprovalEvidenceRequest:
		return &toolRead{how: control.Viewed, tokensOnly: true}
	case *cretov1.EventView: // of TailEvents
		return toolReadIn(control.Exported, m)
	case *cretov1.ListEventsResponse:
		return toolReadIn(control.Viewed, m.GetEvents()...)
	case *cretov1.GetEventResponse:
		if len(m.GetEvent().GetAddenda()) > 0 {
			return toolReadIn(control.Viewed, m.GetEvent())
		}
	}
	return nil
}

func toolReadIn(how string, events ...*cretov1.EventView) *toolRead {
	var leaves []*verify.Leaf
	for _, e := range events {
		if len(e.GetPayload())+len(e.GetAddenda()) == 0 || !bytes.Contains(e.GetLeaf(), []byte("approval.")) {
			continue
		}
		if leaf, err := verify.DecodeLeaf(e.GetLeaf()); err == nil && slices.Contains(toolCallKinds, leaf.Kind) {
			leaves = append(leaves, leaf)
		}
	}
	if leaves == nil {
		return nil
	}
	return &toolRead{how: how, leaves: leaves}
}

// noteToolRead records that the caller reads other people's tool calls, if a message shows that. What
// cannot be recorded is not answered. The caller holds s.mu.
func (s *callStream) noteToolRead(message any) error {
	if s.viewer != nil || s.wrapper.recordRead == nil { // the former reads only its own data
		return nil
	}
	r := toolReadOf(message)
	if r == nil || r.tokensOnly && s.call.caller.token == nil {
		return nil
	}
	req, ok := s.last.(interface{ GetTenant() []byte })
	if !ok || len(req.GetTenant()) != len(nhi.ID{}) || nhi.ID(req.GetTenant()).IsZero() {
		return nil
	}
	return s.wrapper.recordRead(s.ctx, &s.call, nhi.ID(req.GetTenant()), r)
}

// readRecorder records the reads of other people's tool calls.
type readRecorder struct{ s *Server }

// record commits a control.KindRead event, unless the log has the same one from today.
func (rec readRecorder) record(ctx context.Context, c *call, tenant nhi.ID, r *toolRead) error {
	var body *control.ReadBody
	look := func(consistency cretov1.Consistency) error {
		return rec.s.tenantRead(ctx, tenant[:], consistency, func(snap *ledger.Snapshot, t ledger.Tenant, _ *cretov1.ReadInfo) error {
			v, err := snap.View(t)
			if err != nil {
				return err
			}
			return ledger.Guard(func() (err error) {
				body, err = rec.unrecorded(snap, v, c, r)
				return err
			})
		})
	}
	// The second look finds what another node has just recorded.
	for _, consistency := range []cretov1.Consistency{cretov1.Consistency_CONSISTENCY_STALE, cretov1.Consistency_CONSISTENCY_LINEARIZABLE} {
		if err := look(consistency); err != nil || body == nil {
			return err
		}
	}
	result, err := rec.s.submitAsNode(ctx, tenant, control.KindRead, canon.MustMarshal(body), nil)
	if err != nil {
		return err
	}
	return approvalapi.ResultError(result)
}

// unrecorded returns the event that a read needs, or nil.
func (rec readRecorder) unrecorded(snap *ledger.Snapshot, v ledger.View, c *call, r *toolRead) (*control.ReadBody, error) {
	if v.Active() < level.AccessList {
		return nil, nil
	}
	now := max(snap.Time(), rec.s.now())
	b := &control.ReadBody{How: r.how}
	if token, ok := ledger.LookupReadToken(v, sha256.Sum256(c.caller.token)); ok {
		if token.Added == 0 && rec.s.identity.Genesis.Test { // that of `creto dev`, where one developer made every call
			return nil, nil
		}
		b.Token = token.ID
	} else if b.Reader = readerOf(v, c, now); r.tokensOnly || b.Reader == r.subject && !r.subject.IsZero() {
		return nil, nil
	} else if b.Reader.IsZero() {
		return nil, notFound() // its credential has just ended
	}
	if _, err := registry.ResolveIdentity(ledger.RegistryView(v), r.subject, v.NextIndex()); err == nil {
		b.Subject = r.subject // or made-up IDs could fill the log
	}
	if counter.HasRead(v, b, now) {
		return nil, nil
	}
	others, err := showsOthers(snap, v, r, b.Reader)
	if !others || err != nil {
		return nil, err
	}
	return b, nil
}

// readerOf returns the identity of a caller without a read token.
func readerOf(v ledger.View, c *call, now int64) (reader nhi.ID) {
	text := string(c.caller.token)
	if _, digest, ok := authn.ParseSessionToken(text); ok {
		if session, ok := people.GetSession(v, digest, now); ok {
			reader = session.Human
		}
	} else if _, id, ok := registry.ParseToken(text); ok {
		if token, err := registry.ResolveToken(ledger.RegistryView(v), id, v.NextIndex()); err == nil {
			reader = token.Agent
		}
	}
	return cmp.Or(reader, c.caller.principal.ID)
}

// showsOthers reports whether a read can show a call that is neither the reader's nor their agents'.
func showsOthers(snap *ledger.Snapshot, v ledger.View, r *toolRead, reader nhi.ID) (bool, error) {
	if r.leaves == nil {
		hasCalls := slices.ContainsFunc(toolCallKinds, func(name string) bool { return len(ledger.IndexesOfKind(v, name, 0, 1)) > 0 })
		local, err := snap.LocalFrom(v.Tenant().Slot)
		return hasCalls || local > 0, err
	}
	return slices.ContainsFunc(r.leaves, func(leaf *verify.Leaf) bool {
		chain, _ := registry.Walk(ledger.RegistryView(v), leaf.Link, v.NextIndex())
		for _, record := range chain {
			if record.Link.Issuer == reader {
				return false
			}
		}
		return leaf.Agent != reader
	}), nil
}
