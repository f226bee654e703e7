package server

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
)

// mayUseReserve reports whether events of a kind are accepted when every voter is nearly full.
func mayUseReserve(kind string) bool {
	switch kind {
	case ledger.KindAct: // precedes a transfer, a drain, a backup and a certificate renewal
		return true
	case ledger.KindJoinTokenAdd, ledger.KindJoinTokenRedeem, ledger.KindNodeAdd, ledger.KindMember, ledger.KindNodeRemove:
		return true // these replace a node with one that has a larger disk
	}
	return ledger.Withdraws(kind)
}

var _ edge.Isolator = timedProposer{}

// Isolate keeps an envelope that may use the reserve out of commands that may not.
func (p proposer) Isolate(events []*nhi.Event) bool {
	return p.node.BelowReserve() && !slices.ContainsFunc(events, func(e *nhi.Event) bool { return !mayUseReserve(e.Kind) })
}

// proposeUrgent starts a proposal that may use the reserve.
func (p proposer) proposeUrgent(data []byte) func(context.Context) (any, error) {
	return awaitProposal(p.node.ProposeUrgent(data))
}

// isUrgent reports whether an encoded command holds only events that may use the reserve.
func isUrgent(command []byte) bool {
	c, err := ledger.DecodeCommand(command)
	if err != nil || c.Type != ledger.CommandEvents {
		return false
	}
	for _, raw := range c.Envelopes {
		envelope, err := nhi.DecodeEnvelope(raw)
		if err != nil {
			return false
		}
		for _, payload := range envelope.Payloads {
			if e, err := nhi.DecodeEvent(payload); err != nil || !mayUseReserve(e.Kind) {
				return false
			}
		}
	}
	return true
}
