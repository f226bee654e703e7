package billing

import (
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// SoldBooks finds the price books that a tenant sells by. It reads all invoices only after a new one
// was issued. The zero value is empty. It is safe for concurrent use.
type SoldBooks struct {
	invoiced sync.Map // from soldKey to *invoicedBooks
}

type soldKey struct {
	ledger nhi.Digest
	tenant nhi.ID
}

type invoicedBooks struct {
	series string // the last number of each series
	hashes map[nhi.Digest]bool
}

// Has reports whether a plan or an invoice names a version of the book with an ID.
func (s *SoldBooks) Has(v ledger.View, id string) (found bool) {
	check := func(hash nhi.Digest) {
		b, _, ok := books.At(v, hash[:], versions.Latest)
		found = found || ok && b.ID == id
	}
	versions.Table[kind.PlanBody](customer.TablePlan).Each(v, func(_ []byte, _ uint64, plan *kind.PlanBody) { check(plan.Book) })
	if !found {
		for hash := range s.onInvoices(v) {
			check(hash)
		}
	}
	return found
}

func (s *SoldBooks) onInvoices(v ledger.View) map[nhi.Digest]bool {
	var series []byte
	v.Scan(TableSeries, nil, nil, false, func(key, value []byte) bool {
		series = append(append(series, key...), value...)
		return true
	})
	key := soldKey{v.LedgerID(), v.Tenant().ID}
	if known, ok := s.invoiced.Load(key); ok && known.(*invoicedBooks).series == string(series) {
		return known.(*invoicedBooks).hashes
	}
	hashes := make(map[nhi.Digest]bool)
	invoices.Each(v, func(_ []byte, _ uint64, row *Invoice) {
		for _, use := range BookUses(&row.Body) {
			hashes[use.Book] = true
		}
	})
	s.invoiced.Store(key, &invoicedBooks{string(series), hashes})
	return hashes
}
