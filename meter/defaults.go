package meter

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// An account without a quota of its own can have its parent's default. A raise of that limit is stored
// apart from the quotas, so the account keeps following the default.

// defaultRaisesPrefix starts the keys of an account's raised defaults.
func defaultRaisesPrefix(account nhi.ID) []byte {
	return append([]byte{levelDefaultRaises}, account[:]...)
}

func defaultRaisesKey(account nhi.ID, meter string, p kind.Period) []byte {
	return append(append(defaultRaisesPrefix(account), meter...), 0, byte(p))
}

// defaultFor returns the quota that an account directly below has from q, whose Each is set.
func (q *Quota) defaultFor(v ledger.View, account nhi.ID, meter string) Quota {
	of := *q
	of.Limit, of.Each, of.Raises, of.Credited, of.Shares = *q.Each, nil, nil, false, nil
	if v.Active() < level.ModelBudgets {
		return of
	}
	key := defaultRaisesKey(account, meter, q.Period)
	if value, ok := v.Get(TableCounter, key); ok {
		if raised := readQuotas(nil, key, value)[0]; raised.limitAt(0) <= kind.MaxAmount-of.Limit {
			of.Raises = raised.Raises
		}
	}
	return of
}

// writeDefaultRaises stores the raises of an account's default.
func writeDefaultRaises(account nhi.ID, meter string, q *Quota) ledger.Write {
	return ledger.Write{Table: TableCounter, Key: defaultRaisesKey(account, meter, q.Period), Value: quotaRow([]Quota{{Period: q.Period, Raises: q.Raises}})}
}

// endDefaultRaises returns the writes that end the raises whose keys have a prefix.
func endDefaultRaises(v ledger.View, prefix []byte) (writes []ledger.Write) {
	if v.Active() < level.ModelBudgets {
		return nil
	}
	v.Scan(TableCounter, prefix, nil, false, func(key, _ []byte) bool {
		writes = append(writes, ledger.Write{Table: TableCounter, Key: slices.Clone(key), Delete: true})
		return true
	})
	return writes
}

func raisesDefault(w ledger.Write) bool {
	return w.Table == TableCounter && w.Key[0] == levelDefaultRaises && !w.Delete
}

// defaultChange describes a write of writeDefaultRaises, unless the default is new too.
func defaultChange(v ledger.View, w ledger.Write) []QuotaChange {
	account, raised := nhi.ID(w.Key[1:]), readQuotas(nil, w.Key, w.Value)[0]
	meter := string(w.Key[1+len(account) : len(w.Key)-2])
	before := (&charges{v: v}).quotaOf(account, meter, raised.Period)
	if before == nil {
		return nil
	}
	after := *before
	after.Raises = raised.Raises
	return []QuotaChange{{account, meter, *before, &after}}
}
