package versions

import (
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/rows"
)

type row struct {
	N uint64 `cbor:"1,keyasint"`
}

const table = Table[row](0x3c)

// writer writes what its events say: rows "id=index".
type writer struct{ writes []ledger.Write }

func (*writer) Name() string                                                       { return "writer" }
func (*writer) Tables() []ledger.Table                                             { return []ledger.Table{ledger.Table(table)} }
func (*writer) Expire(ledger.View, ledger.Timer, ledger.Stamp) (d ledger.Decision) { return d }
func (w *writer) Decide(ledger.View, *ledger.Event, ledger.Stamp) ledger.Decision {
	return ledger.Decision{Writes: w.writes}
}

func TestTable(t *testing.T) {
	w := &writer{}
	for _, r := range []struct {
		id    string
		index uint64
	}{{"a", 3}, {"a", 7}, {"a.b", 5}, {"ab", 0}, {"b", 4}, {"b", 6}, {"b", 8}} {
		w.writes = append(w.writes, table.Put([]byte(r.id), r.index, &row{r.index * 10}))
	}
	f := ledgertest.New(t, ledger.Kind{Name: "write", Handler: w})
	f.Accepted(f.Submit(f.Event(f.Authority, "write", struct{}{}))...)
	f.WithView(f.Tenant, func(v ledger.View) {
		for _, c := range []struct {
			id    string
			at    uint64
			since uint64
			ok    bool
		}{{"a", 2, 0, false}, {"a", 3, 3, true}, {"a", 6, 3, true}, {"a", Latest, 7, true}, {"ab", 0, 0, true}, {"a.", Latest, 0, false}, {"b", 7, 6, true}} {
			r, since, ok := table.At(v, []byte(c.id), c.at)
			if ok != c.ok || since != c.since || ok && r.N != c.since*10 {
				t.Errorf("%s at %d: got %+v since %d, %t, want since %d, %t", c.id, c.at, r, since, ok, c.since, c.ok)
			}
		}
		var each []string
		table.Each(v, func(id []byte, since uint64, r *row) {
			each = append(each, fmt.Sprintf("%s=%d:%d", id, since, r.N))
		})
		if diff := cmp.Diff([]string{"a=7:70", "a.b=5:50", "ab=0:0", "b=8:80"}, each); diff != "" {
			t.Errorf("each (-want +got):\n%s", diff)
		}
		list := func(after []byte, most int) (out []string) {
			table.List(v, nil, after, func(id []byte, since uint64, r *row) bool {
				out = append(out, fmt.Sprintf("%s=%d", id, since))
				return len(out) < most
			})
			return out
		}
		if diff := cmp.Diff([]string{"a=7", "a.b=5", "ab=0", "b=8"}, list(nil, 9)); diff != "" {
			t.Errorf("all (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff([]string{"a.b=5", "ab=0"}, list([]byte("a"), 2)); diff != "" {
			t.Errorf("two behind a (-want +got):\n%s", diff)
		}
	})
}

// What cannot be read stops the node instead of being passed over.
func TestCorruptRow(t *testing.T) {
	k := key([]byte("a"), 1)
	defer func() {
		err, _ := recover().(error)
		if bad, ok := errors.AsType[*rows.CorruptError](err); !ok || bad.Table != ledger.Table(table) {
			t.Errorf("got %v, want a corrupt row", err)
		}
	}()
	table.At(fakeView{key: k, value: []byte{0xff}}, []byte("a"), Latest)
}

type fakeView struct {
	ledger.View
	key, value []byte
}

func (f fakeView) Scan(_ ledger.Table, _, _ []byte, _ bool, fn func(key, value []byte) bool) {
	fn(f.key, f.value)
}
