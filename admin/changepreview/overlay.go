package changepreview

import (
	"bytes"
	"slices"
	"sort"
	"strings"

	"github.com/creto-systems/creto/ledger"
)

// overlay is a view with writes that exist only in memory.
type overlay struct {
	ledger.View
	events uint64                 // that it is ahead of the view
	rows   map[ledger.Table][]row // sorted by key
}

type row struct {
	key     string
	value   []byte
	deleted bool
}

func newOverlay(v ledger.View) *overlay {
	return &overlay{View: v, rows: make(map[ledger.Table][]row)}
}

func search(rows []row, key string) (position int, found bool) {
	return slices.BinarySearchFunc(rows, key, func(r row, key string) int { return strings.Compare(r.key, key) })
}

func (o *overlay) write(writes []ledger.Write) {
	for _, w := range writes {
		r := row{string(w.Key), bytes.Clone(w.Value), w.Delete}
		rows := o.rows[w.Table]
		if i, found := search(rows, r.key); found {
			rows[i] = r
		} else {
			o.rows[w.Table] = slices.Insert(rows, i, r)
		}
	}
}

// NextIndex implements ledger.View.
func (o *overlay) NextIndex() uint64 { return o.View.NextIndex() + o.events }

// Get implements ledger.View.
func (o *overlay) Get(t ledger.Table, key []byte) ([]byte, bool) {
	rows := o.rows[t]
	if i, found := search(rows, string(key)); found {
		return rows[i].value, !rows[i].deleted
	}
	return o.View.Get(t, key)
}

// Scan implements ledger.View.
func (o *overlay) Scan(t ledger.Table, prefix, from []byte, reverse bool, fn func(key, value []byte) bool) {
	pending := cursor{o.rowsIn(t, string(prefix), from, reverse), reverse}
	more := true
	emit := func(r row) { more = r.deleted || fn([]byte(r.key), r.value) }
	o.View.Scan(t, prefix, from, reverse, func(key, value []byte) bool {
		for more && pending.reaches(string(key)) {
			r := pending.next()
			emit(r)
			if r.key == string(key) { // it replaces the stored row
				return more
			}
		}
		more = more && fn(key, value)
		return more
	})
	for more && len(pending.rows) > 0 {
		emit(pending.next())
	}
}

// rowsIn returns the written rows in the range of a scan, in ascending order.
func (o *overlay) rowsIn(t ledger.Table, prefix string, from []byte, reverse bool) []row {
	rows := o.rows[t]
	start, _ := search(rows, prefix)
	rows = rows[start:]
	rows = rows[:sort.Search(len(rows), func(i int) bool { return !strings.HasPrefix(rows[i].key, prefix) })]
	if from == nil {
		return rows
	}
	i, found := search(rows, string(from))
	switch {
	case !reverse:
		return rows[i:]
	case found:
		return rows[:i+1]
	}
	return rows[:i]
}

// cursor takes sorted rows from one end.
type cursor struct {
	rows    []row
	reverse bool
}

// reaches reports whether the next row is at a key, or comes before it.
func (c *cursor) reaches(key string) bool {
	switch {
	case len(c.rows) == 0:
		return false
	case c.reverse:
		return c.rows[len(c.rows)-1].key >= key
	}
	return c.rows[0].key <= key
}

func (c *cursor) next() row {
	if c.reverse {
		last := c.rows[len(c.rows)-1]
		c.rows = c.rows[:len(c.rows)-1]
		return last
	}
	first := c.rows[0]
	c.rows = c.rows[1:]
	return first
}
