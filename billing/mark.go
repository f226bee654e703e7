package billing

import (
	"crypto/sha256"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// mark says what all versions of a book are used for. It is outside their text, because released
// programs refuse a book with an unknown field.
type mark struct {
	Sales bool `cbor:"1,keyasint,omitempty"`
	// ProposedBy has asked for the opposite, and waits for a second person.
	ProposedBy nhi.ID `cbor:"2,keyasint,omitzero"`
}

// markKey is a key in tableBookText that no part of a book has.
func markKey(id string) []byte {
	sum := sha256.Sum256([]byte(id))
	return append(sum[:], 0xff)
}

func markOf(v ledger.View, id string) mark {
	if v.Active() < level.SalesBooks {
		return mark{}
	}
	key := markKey(id)
	if value, ok := v.Get(tableBookText, key); ok {
		return *rows.Decode[mark](tableBookText, key, value)
	}
	return mark{}
}

// IsSalesBook reports whether the book with an ID has selling prices, which draw on no budget.
func IsSalesBook(v ledger.View, id string) bool { return markOf(v, id).Sales }

// hasKind reports whether a book was given a kind, or got the default for a tenant's first book. Only
// a book from before level.BookKinds can be in force without one.
func hasKind(v ledger.View, id string) bool {
	_, ok := v.Get(tableBookText, markKey(id))
	return ok
}

// decideKind decides about the kind of a book whose first version is approved. A tenant's first book
// has costs by default, and every other one needs a mark.
func decideKind(v ledger.View, id string) ledger.Decision {
	if v.Active() < level.BookKinds || lastActivated(v, id) != (nhi.Digest{}) {
		return ledger.Decision{}
	}
	first := true
	v.Scan(TableForce, nil, nil, false, func(_, _ []byte) bool {
		first = false
		return false
	})
	switch {
	case !markOf(v, id).ProposedBy.IsZero():
		return meter.Refuse(verify.OutcomeConflict, "the price book's kind is only proposed: approve it with the prices, by `creto price approve`")
	case hasKind(v, id):
		return ledger.Decision{}
	case !first:
		return meter.Refuse(verify.OutcomeConflict,
			"the price book has no kind, and the tenant has another book: publish it with `kind: costs` or `kind: sales`, which sends book.mark")
	}
	return ledger.Decision{Writes: []ledger.Write{rows.Put(tableBookText, markKey(id), &mark{})}}
}

// MarkProposal is a change of a book's mark that waits for a second person.
type MarkProposal struct {
	Sales      bool // the mark after approval
	ProposedBy nhi.ID
	OnePerson  bool // the book has one-person pricing, so a tenant admin can approve their own proposal
}

// PendingMark returns the proposal for the book with an ID, if there is one.
func PendingMark(v ledger.View, id string) (MarkProposal, bool) {
	m := markOf(v, id)
	if m.ProposedBy.IsZero() {
		return MarkProposal{}, false
	}
	return MarkProposal{Sales: !m.Sales, ProposedBy: m.ProposedBy, OnePerson: needsOnePerson(v, lastActivated(v, id))}, true
}

// markBook changes a book's mark with the approval that its prices need: two people send the same
// event, unless the book has one-person pricing.
func markBook(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeMarkBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	onePerson := needsOnePerson(v, lastActivated(v, b.ID))
	alone := onePerson && (byAuthority(ev) || ledger.ByTenantAdmin(v, ev))
	if !alone && !byAuthority(ev) && !byPerson(v, ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a human with the billing role, under no delegation, or the tenant's authority can mark a price book")
	}
	if book, _, ok := books.At(v, b.SHA256[:], versions.Latest); !ok || book.ID != b.ID {
		return meter.Refuse(verify.OutcomeNotFound, "nobody has proposed this price book")
	}
	m := markOf(v, b.ID)
	switch {
	case m.Sales == b.Sales && m.ProposedBy.IsZero() && (m.Sales || v.Active() < level.BookKinds):
		return meter.Refuse(verify.OutcomeExists, "the price book already has this mark")
	case m.Sales == b.Sales, alone: // the first states that it has costs, or rejects a proposal
		m = mark{Sales: b.Sales}
	case m.ProposedBy.IsZero():
		m.ProposedBy = ev.Agent
	case !byPerson(v, ev) || !ev.Lost && registry.SamePerson(ledger.RegistryView(v), ev.Agent, m.ProposedBy):
		return meter.Refuse(verify.OutcomeSelfApproval, "the mark is already proposed; a second person with the billing role must confirm it")
	default:
		m = mark{Sales: b.Sales}
	}
	return ledger.Decision{Writes: []ledger.Write{rows.Put(tableBookText, markKey(b.ID), &m)}}
}
