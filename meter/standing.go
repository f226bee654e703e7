package meter

import (
	"encoding/binary"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// standing is what a quota keeps across the instances of its period. Most quotas keep nothing and have no such row.
type standing struct {
	id     nhi.ID
	meter  string
	period kind.Period

	drained int64    // throttle: when all that was taken has drained, ns
	buckets []bucket // rolling: what the last instances hold, by start
	credits []Credit // in the order in which they are used
	dirty   bool
	newest  uint64 // not kept: credits granted after this leaf get nothing back; 0 = all do

	// What the quota says at the stamp of the decision.
	at    int64
	last  int            // of a rolling period: how many instances its window has,
	from  int64          // and where the first of them begins
	loc   *time.Location // of the tenant
	burst uint64         // of a throttle
}

func (s *standing) appendKey(b []byte) []byte {
	b = append(append(b, levelStanding), s.id[:]...)
	return append(append(b, s.meter...), 0, byte(s.period))
}

func (s *standing) appendRow(b []byte) []byte {
	b = binary.AppendVarint(append(b, rowVersion), s.drained)
	b = append(b, byte(len(s.buckets)))
	for _, k := range s.buckets {
		b = binary.AppendUvarint(binary.AppendVarint(b, k.start), k.held)
	}
	b = append(b, byte(len(s.credits)))
	for i := range s.credits {
		b = s.credits[i].append(b)
	}
	return b
}

func (s *standing) read(key, value []byte) {
	r := readRow(value)
	s.drained = r.int()
	for range r.byte() {
		s.buckets = append(s.buckets, bucket{start: r.int(), held: r.uint()})
	}
	for range r.byte() {
		s.credits = append(s.credits, readCredit(&r))
	}
	r.end(TableCounter, key)
}

// stand returns what the quota of a counter keeps. All counters of a decision share it.
func (c *charges) stand(id nhi.ID, meter string, p kind.Period) *standing {
	for _, s := range c.standing {
		if s.id == id && s.meter == meter && s.period == p {
			return s
		}
	}
	s := &standing{id: id, meter: meter, period: p, at: c.at}
	key := s.appendKey(nil)
	if value, ok := c.v.Get(TableCounter, key); ok {
		s.read(key, value)
	}
	c.standing = append(c.standing, s)
	return s
}

// standingWrites appends the rows of what has changed.
func (c *charges) standingWrites(dst []ledger.Write) []ledger.Write {
	for _, s := range c.standing {
		if s.dirty {
			dst = append(dst, ledger.Write{Table: TableCounter, Key: s.appendKey(nil), Value: s.appendRow(nil)})
		}
	}
	return dst
}
