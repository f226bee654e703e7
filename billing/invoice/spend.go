package invoice

import (
	"fmt"
	"maps"
	"math/big"
	"slices"
	"sort"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// spend is what a meter, or the fees, cost in one span: a time between two cuts, in which no fund starts, renews or ends.
type spend struct {
	meter  string
	span   int
	amount price.Decimal
}

// cut checks the funds of a draft, and notes the instants at which one of them starts, renews or ends.
func (d *Draft) cut(funds []Fund) error {
	if len(funds) > kind.MaxFunds {
		return fmt.Errorf("read terms: %d funds exceed the limit per customer", len(funds))
	}
	for i := range funds {
		f := &funds[i]
		if err := f.check(); err != nil {
			return err
		}
		d.cuts = append(append(d.cuts, f.Start, f.End), f.Renewals...)
	}
	slices.SortFunc(d.cuts, time.Time.Compare)
	d.cuts = slices.DeleteFunc(slices.CompactFunc(d.cuts, time.Time.Equal), time.Time.IsZero)
	return nil
}

// span returns how many cuts an instant has passed.
func (d *Draft) span(at time.Time) int {
	return sort.Search(len(d.cuts), func(i int) bool { return d.cuts[i].After(at) })
}

// weights say how much was used in each span.
type weights map[int]*big.Int

func (w *weights) add(span int, n *big.Int) {
	if *w == nil {
		*w = make(weights)
	}
	if (*w)[span] == nil {
		(*w)[span] = new(big.Int)
	}
	(*w)[span].Add((*w)[span], n)
}

// weigh notes when a group was used: by units, or by events where units do not add up.
func (d *Draft) weigh(g *group, leaf *verify.Leaf, u use) {
	if !u.of.additive() {
		u.N = 1
	}
	if len(d.cuts) > 0 && leaf.Time >= d.until && u.N > 0 {
		g.when.add(d.span(time.Unix(0, leaf.Time)), new(big.Int).SetUint64(u.N))
	}
}

// spread divides a cost among spans as shares divide it among agents. What is due without usage falls at the end of the period.
func (d *Draft) spread(meter string, amount price.Decimal, when weights, p Period) (list []spend) {
	if len(when) == 0 {
		return []spend{{meter, d.span(p.To.Add(-1)), amount}}
	}
	var total price.Decimal
	for _, n := range when {
		total = total.Add(price.BigInt(n))
	}
	for _, span := range slices.Sorted(maps.Keys(when)) {
		list = append(list, spend{meter, span, amount.Mul(price.BigInt(when[span])).Quo(total)})
	}
	return list
}

// payable turns exact costs into amounts that can be paid and add up to net, which is their sum after discounts and rounding. Each is what it adds to the
// rounded total, so that a thousand tenths of a cent draw a dollar.
func payable(b *price.Book, list []spend, exact, net price.Decimal) {
	discounted := !b.Round(exact).Equal(net)
	var sum, paid price.Decimal
	for i := range list {
		sum = sum.Add(list[i].amount)
		next := b.Round(sum)
		if discounted {
			next = b.Round(sum.Mul(net).Quo(exact))
		}
		list[i].amount, paid = next.Sub(paid), next
	}
}
