// Package logquery iterates over the results of a query of a node's own log.
package logquery

import (
	"iter"

	"github.com/creto-systems/creto/ledger"
)

// A Log returns one page of a query, as *ledger.Snapshot does.
type Log interface {
	List(slot uint32, q ledger.Query) (*ledger.Page, error)
}

// Events yields every event that q selects, and ends after an error. It ignores q.Limit.
func Events(log Log, slot uint32, q ledger.Query) iter.Seq2[*ledger.StoredEvent, error] {
	q.Limit = ledger.MaxPage
	return func(yield func(*ledger.StoredEvent, error) bool) {
		for q := q; ; {
			page, err := log.List(slot, q)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, e := range page.Events {
				if !yield(e, nil) {
					return
				}
			}
			if q.Cursor = page.Next; q.Cursor == "" {
				return
			}
		}
	}
}
