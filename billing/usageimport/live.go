package usageimport

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// An import skips the events that the cluster has received live. It only reads them, and its own keys
// are separate, so it never keeps a live event from being billed.

// maxLiveIDs bounds the request IDs that wait to be compared with the file.
const maxLiveIDs = 1 << 20

// liveMatcher finds the records of a file among live events.
type liveMatcher struct {
	cluster    *Cluster
	byKey      map[nhi.Digest]*record
	byTime     map[int64][]*record
	quantities map[string]bool // that any record has
	// ids are the request IDs of live events, by their sender. Each derives from the sender and the key.
	ids     map[nhi.ID]map[[16]byte]bool
	waiting int
	found   int

	compared   uint64 // the size of the log that has been read
	comparedAt int64  // the cluster's time at that size
}

func (b *builder) newLiveMatcher(c *Cluster) *liveMatcher {
	m := &liveMatcher{cluster: c, byKey: b.byKey, byTime: make(map[int64][]*record), quantities: b.quantities, ids: make(map[nhi.ID]map[[16]byte]bool)}
	for _, r := range b.records {
		if !r.done {
			m.byTime[r.time] = append(m.byTime[r.time], r)
		}
	}
	return m
}

// skipLive marks the records that the cluster has received live since the last call.
func (p *Plan) skipLive(ctx context.Context) error {
	m, c := p.live, p.live.cluster
	if len(m.byTime) == 0 {
		return nil
	}
	list := withTimeout(c, cretov1.NewEventServiceClient(c.Conn).ListEvents)
	head, err := list(ctx, &cretov1.ListEventsRequest{Tenant: c.Tenant[:], Filter: &cretov1.EventFilter{Kind: kind.ImportUsage}, PageSize: 1, NewestFirst: true})
	if err != nil {
		return fmt.Errorf("compare %s with the events that were received live: %w", p.name, err)
	}
	size := head.GetRead().GetTreeSize()
	for _, name := range []string{kind.Usage, kind.ExternalUsage} {
		req := &cretov1.ListEventsRequest{
			Tenant: c.Tenant[:], Filter: &cretov1.EventFilter{Kind: name, Outcome: verify.OutcomeAccepted.String(), FromIndex: m.compared, ToIndex: size},
			PageSize: pageSize, WithPayload: true, WithoutSignatures: true,
		}
		for view, err := range paging.Items(ctx, list, req, (*cretov1.ListEventsResponse).GetEvents) {
			if err != nil {
				return fmt.Errorf("compare %s with the events that were received live: %w", p.name, err)
			}
			if err := m.add(view); err != nil {
				return fmt.Errorf("read event %d: %w", view.GetIndex(), err)
			}
		}
	}
	m.matchIDs()
	p.Duplicates, m.found = p.Duplicates+m.found, 0
	m.compared, m.comparedAt = size, head.GetRead().GetTimeNs()
	return nil
}

func (m *liveMatcher) add(view *cretov1.EventView) error {
	leaf, err := verify.DecodeLeaf(view.GetLeaf())
	if err != nil || !slices.ContainsFunc(leaf.Quantities, func(q verify.Quantity) bool { return m.quantities[q.Meter] }) {
		return err
	}
	if m.ids[leaf.Agent] == nil {
		m.ids[leaf.Agent] = make(map[[16]byte]bool)
	}
	m.ids[leaf.Agent][leaf.ID] = true
	if m.waiting++; m.waiting == maxLiveIDs {
		m.matchIDs()
	}
	if leaf.Imported { // it is the copy of an earlier import
		return nil
	}
	return m.matchContent(leaf, view.GetPayload())
}

// matchIDs marks the records that have the key of a waiting live event.
func (m *liveMatcher) matchIDs() {
	for key, r := range m.byKey {
		if r.done || r.sourceless {
			continue
		}
		text := hex.EncodeToString(key[:])
		for sender, ids := range m.ids {
			if ids[edge.TokenEventID(m.cluster.Tenant, sender, text)] {
				m.markLive(r)
				break
			}
		}
	}
	clear(m.ids)
	m.waiting = 0
}

// matchContent marks one record that has a live event's time, subject, amounts and dimensions, unless
// both have a key. An event that its sender has signed has none.
func (m *liveMatcher) matchContent(leaf *verify.Leaf, payload []byte) error {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil || len(m.byTime[ev.ClientTime]) == 0 {
		return err
	}
	var external nhi.Digest
	quantities, dims := make(map[string]uint64), make(map[string]string)
	for _, q := range leaf.Quantities {
		quantities[q.Meter] = q.N
	}
	if leaf.Kind == kind.ExternalUsage {
		body, err := kind.DecodeExternalUsageBody(ev.Body)
		if err != nil {
			return err
		}
		external, dims = body.External, body.Dims
	} else {
		body, err := kind.DecodeUsageBody(ev.Body)
		if err != nil {
			return err
		}
		for _, d := range body.Dims {
			dims[d.Name] = d.Value
		}
	}
	for _, r := range m.byTime[ev.ClientTime] {
		sameSubject := leaf.Kind == kind.Usage && leaf.Account == r.account || external == kind.External(m.cluster.Tenant, r.subject.sort, r.subject.id)
		if r.done || !sameSubject || !r.sourceless && ev.Gateway != nil {
			continue
		}
		body, err := kind.DecodeImportBody(r.body)
		if err != nil {
			return err
		}
		if maps.Equal(body.Quantities, quantities) && dimension.Agree(body.Dims, dims) {
			m.markLive(r)
			break
		}
	}
	return nil
}

func (m *liveMatcher) markLive(r *record) {
	r.done = true
	m.found++
}
