package stripe

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// link says who a customer is at Stripe, which is asked for its entitlements at once.
func link(v ledger.View, ev *ledger.Event, out *Outbox) ledger.Decision {
	b, err := kind.DecodeStripeCustomerBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if _, _, ok := customer.LookupCustomer(v, b.Customer, versions.Latest); !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the customer does not exist")
	}
	if other, ok := v.Get(TableName, []byte(b.Stripe)); b.Stripe != "" && ok && nhi.ID(other) != b.Customer {
		return meter.Refuse(verify.OutcomeConflict, "another customer has this id at Stripe")
	}
	index := v.NextIndex()
	writes := []ledger.Write{links.Put(b.Customer[:], index, b)}
	if old, _, ok := LookupCustomer(v, b.Customer, versions.Latest); ok && old != b.Stripe {
		writes = append(writes, ledger.Write{Table: TableName, Key: []byte(old), Delete: true})
	}
	if b.Stripe == "" {
		return ledger.Decision{Writes: append(writes, ledger.Write{Table: TableEntitlement, Key: b.Customer[:], Delete: true})}
	}
	writes = append(writes, ledger.Write{Table: TableName, Key: []byte(b.Stripe), Value: b.Customer[:]})
	return ledger.Decision{Writes: append(writes, ask(v, out, b.Customer)...)}
}

// ask notes that Stripe has to be asked for a customer's entitlements.
func ask(v ledger.View, out *Outbox, id nhi.ID) []ledger.Write {
	e, ok := rows.Get[Entitlement](v, TableEntitlement, id[:])
	if !ok {
		e = new(Entitlement)
	}
	e.Wanted = v.NextIndex()
	out.Wanted = e.Wanted
	return []ledger.Write{rows.Put(TableEntitlement, id[:], e), rows.Put(TableOutbox, outboxKey, out)}
}

// notice records an event of Stripe's. What it says of entitlements is that they have changed: which there are now, Stripe is asked, since events
// may come late, twice and in any order.
func notice(v ledger.View, ev *ledger.Event, out *Outbox) ledger.Decision {
	b, err := kind.DecodeStripeNoticeBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if Noticed(v, b.ID) {
		return meter.Refuse(verify.OutcomeExists, "this event of Stripe's is in the log already")
	}
	problems, writes := rejectedLines(v, b.Problems)
	writes = append(append(writes, keep(v, out, problems)...), ledger.Write{Table: TableNotice, Key: []byte(b.ID), Value: indexKey(v.NextIndex())})
	if id, ok := v.Get(TableName, []byte(b.Customer)); b.Customer != "" && ok {
		return ledger.Decision{Writes: append(writes, ask(v, out, nhi.ID(id))...)}
	}
	return ledger.Decision{Writes: append(writes, rows.Put(TableOutbox, outboxKey, out))}
}

// Noticed says whether an event of Stripe's is in the log.
func Noticed(v ledger.View, id string) bool {
	_, ok := v.Get(TableNotice, []byte(id))
	return ok
}

// entitle lets a customer's limits be what Stripe says it is entitled to.
func (s *Stripe) entitle(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeStripeEntitledBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	e, ok := rows.Get[Entitlement](v, TableEntitlement, b.Customer[:])
	who, _, known := customer.LookupCustomer(v, b.Customer, versions.Latest)
	conn, since, connected := LookupConnection(v, versions.Latest)
	if !ok || !known || !connected || b.Asked == 0 || b.Asked != e.because(conn, since) {
		return meter.Refuse(verify.OutcomeConflict, "nobody waits for this answer any more")
	}
	next := &Entitlement{Wanted: e.Wanted, Asked: b.Asked, Features: b.Features, Problem: b.Problem}
	if b.Problem != "" {
		next.Features = e.Features
		return ledger.Decision{Writes: []ledger.Write{rows.Put(TableEntitlement, b.Customer[:], next)}}
	}
	var writes []ledger.Write
	for fs := conn.Features; len(fs) > 0; {
		first, limit := fs[0], uint64(0)
		for len(fs) > 0 && fs[0].Meter == first.Meter && fs[0].Period == first.Period {
			if slices.Contains(b.Features, fs[0].Key) {
				limit = max(limit, fs[0].Limit)
			}
			fs = fs[1:]
		}
		w, refused := s.meter.SetLimit(meter.Ahead(v, writes), at, ev.Agent, who.Account, first.Meter, first.Period, limit)
		if refused != nil {
			return refused.Decision()
		}
		writes = append(writes, w...)
	}
	return ledger.Decision{Writes: append(writes, rows.Put(TableEntitlement, b.Customer[:], next))}
}
