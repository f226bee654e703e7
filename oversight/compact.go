package oversight

import (
	"bytes"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// compactPrefix starts a compactRow in TableStatus. A statusRow is a CBOR map, so it never does.
const compactPrefix = 1

// compactRow replaces the statusRow of an allowed action that has ended, from level.CompactRows. It
// has only what the request's leaf lacks, and stays on the nodes after that leaf has left them.
type compactRow struct {
	State       kind.State  `cbor:"1,keyasint"`
	Took        int64       `cbor:"2,keyasint"`          // ns from the request to State
	Report      uint64      `cbor:"3,keyasint,omitzero"` // its index less the request's
	Result      kind.Result `cbor:"4,keyasint,omitzero"`
	Outcome     nhi.Digest  `cbor:"5,keyasint,omitzero"`
	Policies    []string    `cbor:"6,keyasint,omitempty"`
	PolicyIndex uint64      `cbor:"7,keyasint,omitzero"`
	Key         nhi.KeyID   `cbor:"8,keyasint,omitzero"`
	Slot        uint32      `cbor:"9,keyasint,omitzero"`
	Hooked      bool        `cbor:"10,keyasint,omitzero"` // see requestRow
}

// decodeCompact returns nil for a value of TableStatus that is a statusRow.
func decodeCompact(id uint64, value []byte) *compactRow {
	if !isCompact(value) {
		return nil
	}
	return rows.Decode[compactRow](TableStatus, requestKey(id), value[1:])
}

func isCompact(value []byte) bool { return len(value) > 0 && value[0] == compactPrefix }

// loadCompact returns a request's compactRow, or nil. It does not read the leaf.
func loadCompact(v ledger.View, id uint64) *compactRow {
	value, _ := v.Get(TableStatus, requestKey(id))
	return decodeCompact(id, value)
}

// storedStatus returns the value to store for a request's status, whose full encoding is given. It is
// compact only if that expands to the same bytes, so no field can be lost.
func (r *request) storedStatus(v ledger.View, full []byte) []byte {
	s := &r.status
	if s.Allowed == nil || !s.State.Final() || v.Active() < level.CompactRows {
		return full
	}
	c := &compactRow{
		State: s.State, Took: s.Since - r.Created, Result: s.Result, Outcome: s.Outcome, Policies: r.Policies,
		PolicyIndex: r.PolicyIndex, Key: r.Key, Slot: r.Slot, Hooked: r.Hooked,
	}
	if s.Report != 0 {
		c.Report = s.Report - r.id
	}
	if expanded, ok := c.expand(v, r.id); !ok || !bytes.Equal(canon.MustMarshal(expanded), full) {
		return full
	}
	return append([]byte{compactPrefix}, canon.MustMarshal(c)...)
}

// expand rebuilds a statusRow from the request's leaf. A snapshot reads an evicted leaf from the
// archive. Apply does not, so it finds no such request.
func (c *compactRow) expand(v ledger.View, id uint64) (*statusRow, bool) {
	leaf, ok := v.Leaf(id)
	if !ok {
		return nil, false
	}
	opened, err := kind.DecodeOpened(leaf.Detail)
	if err != nil || opened.Claimed == nil {
		return nil, false
	}
	row, ok := c.request(v, leaf)
	if !ok {
		return nil, false
	}
	row.Request = opened.RequestDigest
	row.End = opened.End
	claim := opened.Claimed
	s := &statusRow{
		State: c.State, Since: leaf.Time + c.Took, Steps: []stepRow{}, Claim: id, Token: claim.Token, StartBy: claim.StartBy,
		ReportBy: claim.ReportBy, Leases: claim.Leases, Result: c.Result, Outcome: c.Outcome, Allowed: row,
	}
	if c.Report != 0 {
		s.Report = id + c.Report
	}
	return s, true
}

// request rebuilds the fields of a requestRow that come from the event, its chain and the policy.
func (c *compactRow) request(v ledger.View, leaf ledger.Recorded) (*requestRow, bool) {
	ev, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return nil, false
	}
	b, err := kind.DecodeRequestBody(ev.Body)
	if err != nil {
		return nil, false
	}
	policy, _ := policyAt(v, requestKey(c.PolicyIndex))
	row := &requestRow{
		Agent: ev.Agent, Key: c.Key, Link: ev.Link, Account: ev.Account, Action: b.Action, Digest: b.Action.Digest(),
		Rendered: b.Rendered, Reason: b.Reasoning, Reserve: b.Reserve, Payload: leaf.Payload, Policies: c.Policies,
		Epoch: policy.Epoch, Policy: policy.Digest, Soft: policy.SoftDigest, PolicyIndex: c.PolicyIndex, Chains: []kind.Chain{},
		Members: []nhi.ID{ev.Agent}, Created: leaf.Time, Nonce: ev.Nonce, Checkpoint: b.Checkpoint, Supersedes: b.Supersedes,
		IdempotencyKey: b.Key, Slot: c.Slot, Execution: b.Execution, Call: b.Call, Conversation: b.Conversation, Hooked: c.Hooked,
	}
	if !isTool(b.Action.Operation) { // see recordAllowed
		row.Memory = b.Memory
	}
	links, _ := registry.Walk(ledger.RegistryView(v), ev.Link, leaf.Index) // an event need not have a chain
	for _, l := range links {
		row.Members = kind.Union(row.Members, []nhi.ID{l.Link.Issuer})
	}
	return row, true
}
