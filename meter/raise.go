package meter

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// MaxRaises is how many raises of one quota are in force at a time.
const MaxRaises = 4

// Raise adds to the limit of a quota until a stamp. No timer ends it: the limit in force is a function of the stamp.
type Raise struct {
	By       uint64
	Until    int64  // ns
	Who      nhi.ID // who signed it, or asked for the approval
	Index    uint64 // of its leaf
	Approval uint64 // the approved request that it came from; 0 = none
	Reason   string
}

func (r *Raise) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendUvarint(b, r.By), r.Until)
	b = binary.AppendUvarint(binary.AppendUvarint(append(b, r.Who[:]...), r.Index), r.Approval)
	return append(binary.AppendUvarint(b, uint64(len(r.Reason))), r.Reason...)
}

func readRaise(r *rowReader) Raise {
	return Raise{By: r.uint(), Until: r.int(), Who: r.id(), Index: r.uint(), Approval: r.uint(), Reason: string(r.str())}
}

// limitAt is the limit in force: as it was set, with the raises that have not ended. It stays below 2^63.
func (q *Quota) limitAt(at int64) uint64 {
	limit := q.Limit
	for i := range q.Raises {
		if at < q.Raises[i].Until {
			limit += q.Raises[i].By
		}
	}
	return limit
}

// changesAfter returns the next time at which limitAt or modeAt changes.
func (q *Quota) changesAfter(at int64) int64 {
	next := int64(math.MaxInt64)
	if q.Until > at {
		next = q.Until
	}
	for i := range q.Raises {
		if until := q.Raises[i].Until; until > at {
			next = min(next, until)
		}
	}
	return next
}

// endRaises returns the writes that end an account's raises. They were granted under its old parent's
// budget, so they do not follow it to a new one.
func endRaises(v ledger.View, account nhi.ID) (writes []ledger.Write) {
	v.Scan(TableQuota, account[:], nil, false, func(key, value []byte) bool {
		qs, raised := readQuotas(nil, key, value), false
		for i := range qs {
			raised = raised || len(qs[i].Raises) > 0
			qs[i].Raises = nil
		}
		if raised {
			writes = append(writes, ledger.Write{Table: TableQuota, Key: slices.Clone(key), Value: quotaRow(qs)})
		}
		return true
	})
	return append(writes, endDefaultRaises(v, defaultRaisesPrefix(account))...)
}

func (m *Meter) decideRaise(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeRaiseBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if !mayAdminister(v, ev, kind.Raise, b.Account) && !mayAdminister(v, ev, kind.Set, b.Account) {
		return refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names quota.raise or quota.set on the account, raises quotas")
	}
	write, limit, r := m.Raise(v, at, b.Account, b.Meter, b.Period, Raise{By: b.By, Until: b.Until, Who: ev.Agent, Index: v.NextIndex(), Reason: b.Reason})
	if r != nil {
		return r.Decision()
	}
	return ledger.Decision{Detail: canon.MustMarshal(kind.Raised{Limit: limit, Until: b.Until}), Writes: []ledger.Write{write}}
}

// Raise raises an account's quota, or the default that it has, and returns the limit in force. It is a pure function, made for handlers of other domains too: the
// caller's decision carries the write, and the caller has made sure that whoever is behind it may.
func (m *Meter) Raise(v ledger.View, at ledger.Stamp, account nhi.ID, meter string, p kind.Period, add Raise) (ledger.Write, uint64, *Refusal) {
	qs, i, missing := quotaAt(v, account, meter, p)
	if missing == nil {
		refused := qs[i].addRaise(v, at, add)
		return ledger.Write{Table: TableQuota, Key: quotaKey(account, meter), Value: quotaRow(qs)}, qs[i].limitAt(at.Time), refused
	}
	inherited := (&charges{v: v}).quotaOf(account, meter, p)
	if inherited == nil || v.Active() < level.ModelBudgets {
		return ledger.Write{}, 0, missing
	}
	refused := inherited.addRaise(v, at, add)
	return writeDefaultRaises(account, meter, inherited), inherited.limitAt(at.Time), refused
}

func (q *Quota) addRaise(v ledger.View, at ledger.Stamp, add Raise) *Refusal {
	q.Raises = slices.DeleteFunc(q.Raises, func(r Raise) bool { return at.Time >= r.Until })
	// A period can have many approved raises that end with it. Beyond MaxRaises, they are combined.
	if j := slices.IndexFunc(q.Raises, func(r Raise) bool { return r.Until == add.Until }); j >= 0 &&
		len(q.Raises) >= MaxRaises && v.Active() >= level.BudgetRequests && add.By <= kind.MaxAmount {
		add.By += q.Raises[j].By
		q.Raises = slices.Delete(q.Raises, j, j+1)
	}
	switch limit := q.limitAt(at.Time); {
	case add.Until <= at.Time || add.Until-at.Time > int64(kind.MaxRaiseTime):
		return refusal(verify.OutcomeInvalid, "the raise would end in the past, or more than 90 days from now")
	case len(q.Raises) >= MaxRaises:
		return refusal(verify.OutcomeLimit, "the quota has four raises already: wait until one ends, or set the limit")
	case add.By > kind.MaxAmount-limit:
		return refusal(verify.OutcomeOverflow, "the limit would reach 2^63")
	}
	q.Raises = append(q.Raises, add)
	return nil
}
