package audit

import "math/big"

// maxTallies limits the kinds and the meters that a pack's activity tables show.
const maxTallies = 200

// activity counts a period's entries by kind and adds up its amounts by meter.
type activity struct {
	Kinds      map[string]*kindCount
	OtherKinds kindCount
	Meters     map[string]*big.Int
	MoreMeters bool
}

type kindCount struct{ Accepted, Refused uint64 }

func newActivity() *activity {
	return &activity{Kinds: map[string]*kindCount{}, Meters: map[string]*big.Int{}}
}

func (a *activity) add(e *entry) {
	kind := e.row().Kind
	count := a.Kinds[kind]
	if count == nil {
		if count = &a.OtherKinds; len(a.Kinds) < maxTallies {
			count = new(kindCount)
			a.Kinds[kind] = count
		}
	}
	if !e.accepted() {
		count.Refused++
		return
	}
	count.Accepted++
	var n big.Int
	for _, q := range e.Quantities {
		sum := a.Meters[q.Meter]
		if sum == nil {
			if len(a.Meters) == maxTallies {
				a.MoreMeters = true
				continue
			}
			sum = new(big.Int)
			a.Meters[q.Meter] = sum
		}
		if n.SetUint64(q.N); e.Reverses != nil {
			n.Neg(&n)
		}
		sum.Add(sum, &n)
	}
}
