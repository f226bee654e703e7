package meter

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// The functions in this file are for handlers that manage accounts by a rule. Their callers decide
// who may make the change, and pass the writes to [Meter.Recount].

// HasBudget reports whether an account has a money budget of its own that blocks.
func HasBudget(v ledger.View, account nhi.ID) (found bool) {
	v.Scan(TableQuota, quotaKey(account, kind.MoneyMeterPrefix), nil, false, func(key, value []byte) bool {
		if _, money := kind.MoneyCurrency(string(key[len(account):])); money {
			found = slices.ContainsFunc(readQuotas(nil, key, value), func(q Quota) bool { return q.Mode == kind.Block })
		}
		return !found
	})
	return found
}

// AddMissingQuota returns the writes that set a quota, unless the account has its own for that meter
// and period.
func (m *Meter) AddMissingQuota(v ledger.View, at ledger.Stamp, by nhi.ID, b *kind.QuotaBody) ([]ledger.Write, *Refusal) {
	if _, _, missing := quotaAt(v, b.Account, b.Meter, b.Period); missing == nil {
		return nil, nil
	}
	return m.setQuota(v, at, by, b)
}

// RemoveUnchangedQuota returns the writes that remove a quota if it still has the limit and mode of b.
func RemoveUnchangedQuota(v ledger.View, b *kind.QuotaBody) []ledger.Write {
	if qs, i, missing := quotaAt(v, b.Account, b.Meter, b.Period); missing != nil || qs[i].Limit != b.Limit || qs[i].Mode != b.Mode {
		return nil
	}
	return removeQuota(v, b).Writes
}

// KeepRaises returns the writes that give the quota of b the raises that it had in an earlier view.
func KeepRaises(v, before ledger.View, b *kind.QuotaBody) []ledger.Write {
	old := (&charges{v: before}).quotaOf(b.Account, b.Meter, b.Period)
	qs, j, removed := quotaAt(v, b.Account, b.Meter, b.Period)
	if old == nil || removed != nil || len(old.Raises) == 0 || old.limitAt(0)-old.Limit > kind.MaxAmount-qs[j].Limit {
		return nil
	}
	qs[j].Raises = old.Raises
	return []ledger.Write{{Table: TableQuota, Key: quotaKey(b.Account, b.Meter), Value: quotaRow(qs)}}
}

// MoveOpenAccount returns the writes that put an account under a parent. It refuses to move an account
// out of a closed one, which would let it spend again.
func MoveOpenAccount(v ledger.View, account, parent nhi.ID) ([]ledger.Write, *Refusal) {
	a, ok := LookupAccount(v, account)
	if !ok || a.Depth == 0 {
		return nil, refusal(verify.OutcomeNotFound, "the account does not exist, or is the root")
	}
	if a.Parent == parent {
		return nil, nil
	}
	if _, closed, _ := walk(v, a.Parent, nil); closed {
		return nil, refusal(verify.OutcomeClosed, "an account above it is closed")
	}
	return moveAccount(v, a, parent)
}

// AccountWithQuota returns an account that has a quota of its own on a meter.
func AccountWithQuota(v ledger.View, meter string) (account nhi.ID, found bool) {
	v.Scan(TableQuota, nil, nil, false, func(key, _ []byte) bool {
		found = string(key[copy(account[:], key):]) == meter
		return !found
	})
	return account, found
}
