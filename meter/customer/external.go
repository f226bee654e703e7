package customer

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// MaxUnassigned is how many unknown external ids have an account of their own at one time. What further ones use is charged to one
// account together, and listed under the zero id.
const MaxUnassigned = 10_000

// accountType is that of accounts that hold what nobody is known to pay for.
const accountType = "unassigned"

// openKey is where the number of unknown external ids stands, beside their rows.
var openKey = []byte{0}

type openRow struct {
	N uint64 `cbor:"1,keyasint"`
}

func openIDs(v ledger.View) uint64 {
	if n, ok := rows.Get[openRow](v, TableUnassigned, openKey); ok {
		return n.N
	}
	return 0
}

// decideUsage finds the account that an external id stands for at this very index, and charges it like any usage there.
func (c *Customers) decideUsage(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeExternalUsageBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if ev.Account != v.Tenant().ID {
		return meter.Refuse(verify.OutcomeUnauthorized, "an event that names an external id is for the tenant's root account: it may concern anybody")
	}
	charged := kind.Charged{}
	var writes []ledger.Write
	if p, ok := Resolve(v, b.External, versions.Latest); ok {
		charged = kind.Charged{Account: p.Account, Customer: p.Customer, Subscription: p.Subscription}
	} else {
		var refused *meter.Refusal
		if charged.Account, writes, refused = hold(v, b.External); refused != nil {
			return refused.Decision()
		}
	}
	d := c.meter.Use(meter.Ahead(v, writes), ev, at, charged.Account, b.Sorted(), b.Happened)
	if d.Outcome == verify.OutcomeAccepted {
		charged.Usage = d.Detail
		d.Writes, d.Detail = append(writes, d.Writes...), canon.MustMarshal(charged)
	}
	return d
}

// hold returns the account that keeps what an unknown external id uses, and what makes it and notes the event.
func hold(v ledger.View, external nhi.Digest) (nhi.ID, []ledger.Write, *meter.Refusal) {
	index := v.NextIndex()
	u, known := rows.Get[Unassigned](v, TableUnassigned, external[:])
	var writes []ledger.Write
	create := func(id, parent nhi.ID) *meter.Refusal {
		if _, ok := meter.LookupAccount(v, id); ok {
			return nil
		}
		w, refused := meter.CreateAccount(meter.Ahead(v, writes), &kind.AccountBody{ID: id, Parent: parent, Type: accountType})
		writes = append(writes, w...)
		return refused
	}
	if !known {
		all := heldAccount(v, nhi.Digest{}, 0)
		if refused := create(all, v.Tenant().ID); refused != nil {
			return all, nil, refused
		}
		if open := openIDs(v); open < MaxUnassigned {
			u = &Unassigned{Account: heldAccount(v, external, index), First: index}
			if refused := create(u.Account, all); refused != nil {
				return all, nil, refused
			}
			writes = append(writes, rows.Put(TableUnassigned, openKey, &openRow{open + 1}))
		} else {
			external = nhi.Digest{}
			if u, known = rows.Get[Unassigned](v, TableUnassigned, external[:]); !known {
				u = &Unassigned{Account: all, First: index}
			}
		}
	}
	u.Last, u.Events = index, u.Events+1
	return u.Account, append(writes, rows.Put(TableUnassigned, external[:], u)), nil
}

// heldAccount is the id of the account for what an external id uses from an index on, until it is assigned; of the zero id, the account
// above all of those.
func heldAccount(v ledger.View, external nhi.Digest, index uint64) nhi.ID {
	tenant := v.Tenant().ID
	b := append([]byte("creto/unassigned/v1\x00"), tenant[:]...)
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(append(b, external[:]...), index))
	return nhi.ID(sum[:16])
}

// unassigned says whether a leaf counts usage that nobody is known to pay for: it is kept until somebody is.
func unassigned(v ledger.View, leaf *verify.Leaf, payload []byte) bool {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil || !leaf.Outcome.Code.Accepted() {
		return false
	}
	b, err := kind.DecodeExternalUsageBody(ev.Body)
	if err != nil {
		return false
	}
	if u, ok := rows.Get[Unassigned](v, TableUnassigned, b.External[:]); ok && leaf.Index >= u.First {
		return true
	}
	shared, ok := rows.Get[Unassigned](v, TableUnassigned, make([]byte, len(b.External))) // where it may have been charged
	if !ok || leaf.Index < shared.First {
		return false
	}
	_, known := Resolve(v, b.External, versions.Latest)
	return !known
}

func assign(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeAssignBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	wrong, since, known := externals.At(v, b.External[:], versions.Latest)
	known = known && !wrong.Customer.IsZero()
	switch {
	case known && b.Instead.IsZero():
		return meter.Refuse(verify.OutcomeConflict, "the external id is known already: name the customer that it is taken from")
	case known != !b.Instead.IsZero() || known && wrong.Customer != b.Instead:
		return meter.Refuse(verify.OutcomeConflict, "the external id names another customer than the one that it is to be taken from, or none")
	case known && listed(v, b.External, wrong):
		return meter.Refuse(verify.OutcomeConflict, "the external id is one that the customer or its subscription was set with: release it there")
	case known && wrong.Subscription == b.Subscription:
		return meter.Refuse(verify.OutcomeExists, "the external id names this subscription already")
	}
	s, _, ok := InForce(v, b.Subscription, versions.Latest, at.Time)
	switch {
	case !ok:
		return meter.Refuse(verify.OutcomeNotFound, "the subscription does not exist, or has not begun")
	case s.Standing == Canceled:
		return meter.Refuse(verify.OutcomeClosed, "the subscription is canceled")
	}
	w := writer{v: v, index: v.NextIndex()}
	detail := kind.Assigned{}
	p := Payer{Customer: s.Customer, Subscription: b.Subscription, Account: s.Account}
	if known {
		detail.Since = since
		if h := w.replace(b.External, since, *wrong, p); h != nil {
			detail.Account, detail.First, detail.Last, detail.Events = wrong.Held, h.First, h.Last, h.Events
		}
	} else if u := w.bind(b.External, p); u != nil {
		detail = kind.Assigned{Account: u.Account, First: u.First, Last: u.Last, Events: u.Events}
	}
	return ledger.Decision{Detail: canon.MustMarshal(detail), Writes: w.done(), Bump: w.bump}
}

// listed says whether an external id stands in what its customer or subscription was set with, which would take it back.
func listed(v ledger.View, external nhi.Digest, p *Payer) bool {
	if c, _, ok := customers.At(v, p.Customer[:], versions.Latest); ok && slices.Contains(c.Externals, external) {
		return true
	}
	s, _, ok := subscriptions.At(v, p.Subscription[:], versions.Latest)
	return ok && s.External == external
}

// writer gathers the writes of one decision.
type writer struct {
	v      ledger.View
	index  uint64
	writes []ledger.Write
	bound  uint64 // unknown external ids that are known now
	// Policies judge usage by the account that its external id stands for, so a verdict from before another one counts no longer.
	bump ledger.EpochMask
}

func (w *writer) add(write ledger.Write) { w.writes = append(w.writes, write) }

// name lets an external id stand for a payer from now on; a zero one is nobody.
func (w *writer) name(external nhi.Digest, p Payer) {
	w.add(externals.Put(external[:], w.index, &p))
	w.bump = ledger.BumpEntities
}

// bind lets an external id name a payer from now on, who also pays for what was used under it while nobody knew it. It returns what
// that is, nil if nothing.
func (w *writer) bind(external nhi.Digest, p Payer) *Unassigned {
	u, ok := rows.Get[Unassigned](w.v, TableUnassigned, external[:])
	if !ok {
		w.name(external, p)
		return nil
	}
	row := p
	row.Held = u.Account
	w.name(external, row)
	w.bound++
	w.add(ledger.Write{Table: TableUnassigned, Key: external[:], Delete: true})
	w.add(payers.Put(u.Account[:], 0, &p)) // from the beginning: nobody else has ever paid for it
	w.add(rows.Put(TableHeld, slices.Concat(p.Customer[:], u.Account[:]), &Held{External: external, First: u.First, Last: u.Last, Events: u.Events, Assigned: w.index}))
	return u
}

// replace lets an external id name a payer since it named a wrong one: from that leaf on it never did. Who pays for what was used before
// anybody knew the id changes, too; it returns what that is, nil if nothing.
func (w *writer) replace(external nhi.Digest, since uint64, wrong, p Payer) *Held {
	row := p
	row.Held = wrong.Held
	w.add(externals.Put(external[:], since, &row))
	w.bump = ledger.BumpEntities
	if wrong.Held.IsZero() {
		return nil
	}
	old := slices.Concat(wrong.Customer[:], wrong.Held[:])
	h, ok := rows.Get[Held](w.v, TableHeld, old)
	if !ok {
		panic(&rows.CorruptError{Table: TableHeld, Key: old})
	}
	h.Assigned = w.index
	if wrong.Customer != p.Customer {
		w.add(ledger.Write{Table: TableHeld, Key: old, Delete: true})
	}
	w.add(payers.Put(wrong.Held[:], 0, &p))
	w.add(rows.Put(TableHeld, slices.Concat(p.Customer[:], wrong.Held[:]), h))
	return h
}

func (w *writer) done() []ledger.Write {
	if w.bound > 0 {
		w.add(rows.Put(TableUnassigned, openKey, &openRow{openIDs(w.v) - w.bound}))
	}
	return w.writes
}
