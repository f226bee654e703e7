package invariants

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
)

// compare holds the model against the counter rows of the store.
func (q *quotas) compare(c *violations, rep Replica, t ledger.Tenant) {
	at := where(rep, t)
	v, err := rep.Snap.View(t)
	if err != nil {
		c.add("I6", at, "view: %v", err)
		return
	}
	stored := make(map[counterID]*counter)
	err = ledger.Guard(func() error {
		var bad error
		v.Scan(meter.TableCounter, nil, nil, false, func(key, value []byte) bool {
			if key[0] == 's' || key[0] == 'r' || key[0] == 'd' { // what quotas keep across periods: the meter's own model holds it
				return true
			}
			id, k, err := readCounter(key, value)
			if err != nil {
				bad = err
				return false
			}
			stored[id] = k
			return true
		})
		return bad
	})
	if err != nil {
		c.add("I6", at, "counters: %v", err)
		return
	}
	for id, want := range q.counters {
		got := stored[id]
		if got == nil {
			got = &counter{}
		}
		if want.loose {
			if a, b := sum(got.charged, got.open, got.excess, got.over), sum(want.charged, want.open, want.excess, want.over); a != b {
				c.add("I6", at, "counter of %s, %s (%s): stored %d in all; the leaves give %d", id.id, id.meter, id.period, a, b)
			}
			delete(stored, id)
			continue
		}
		if got.charged != want.charged || got.open != want.open || got.excess != want.excess || got.over != want.over {
			c.add("I6", at, "counter of %s, %s (%s, link %t): stored charged, open, excess, over %d %d %d %d; the leaves give %d %d %d %d",
				id.id, id.meter, id.period, id.link, got.charged, got.open, got.excess, got.over, want.charged, want.open, want.excess, want.over)
		}
		delete(stored, id)
	}
	for id, k := range stored {
		if k.charged|k.open|k.excess|k.over != 0 {
			c.add("I6", at, "counter of %s, %s (%s): stored charged, open, excess, over %d %d %d %d; no leaf charges it",
				id.id, id.meter, id.period, k.charged, k.open, k.excess, k.over)
		}
	}
}

// readCounter parses a row of meter/DESIGN.md's table 0x33.
func readCounter(key, value []byte) (id counterID, k *counter, err error) {
	if len(key) < 1+16+1+1+8 || key[0] != 'a' && key[0] != 'l' {
		return id, nil, errors.New("counter key is malformed")
	}
	id.link = key[0] == 'l'
	copy(id.id[:], key[1:])
	rest := key[17:]
	end := bytes.IndexByte(rest, 0)
	if end < 0 || len(rest) != end+1+1+8 {
		return id, nil, errors.New("counter key is malformed")
	}
	id.meter, id.period = string(rest[:end]), kind.Period(rest[end+1])
	id.start = int64(binary.BigEndian.Uint64(rest[end+2:]) ^ 1<<63)
	k = &counter{}
	if len(value) == 0 || value[0] < 1 || value[0] > 3 {
		return id, nil, errors.New("counter row is of another version")
	}
	fields := []*uint64{&k.charged, &k.open, &k.excess, &k.over}
	if value[0] == 3 {
		fields = append([]*uint64{&k.counted}, fields...)
	}
	value = value[1:]
	for _, n := range fields {
		u, size := binary.Uvarint(value)
		if size <= 0 {
			return id, nil, errors.New("counter row is malformed")
		}
		*n, value = u, value[size:]
	}
	if sum(k.charged, k.open) > math.MaxInt64 {
		return id, nil, errors.New("counter row is out of range")
	}
	return id, k, nil
}
