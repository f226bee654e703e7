package logquery

import (
	"errors"
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger"
)

// pages maps cursors to pages.
type pages map[string]*ledger.Page

func (p pages) List(_ uint32, q ledger.Query) (*ledger.Page, error) {
	if page, ok := p[q.Cursor]; ok {
		return page, nil
	}
	return nil, ledger.ErrCursor
}

func TestEvents(t *testing.T) {
	for cursor, want := range map[string]error{"": nil, "unknown": ledger.ErrCursor} {
		log := pages{
			"":      {Events: []*ledger.StoredEvent{{Index: 1}, {Index: 2}}, Next: "empty"},
			"empty": {Next: "last"},
			"last":  {Events: []*ledger.StoredEvent{{Index: 3}}, Next: cursor},
		}
		var indexes []uint64
		var last error
		for e, err := range Events(log, 0, ledger.Query{}) {
			if last = err; err == nil {
				indexes = append(indexes, e.Index)
			}
		}
		if !slices.Equal(indexes, []uint64{1, 2, 3}) || !errors.Is(last, want) {
			t.Errorf("last cursor %q: got %v, %v; want [1 2 3], %v", cursor, indexes, last, want)
		}
	}
}
