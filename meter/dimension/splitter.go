package dimension

import (
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// trustFor is how long a dimension counts as declared without another read.
const trustFor = time.Second

// Cache holds the declarations that were read last. The zero value is empty. It is safe for
// concurrent use.
type Cache struct{ last atomic.Pointer[reading] }

type reading struct {
	declared Declared
	at       time.Time
}

// Store remembers declarations that were just read.
func (c *Cache) Store(d Declared) { c.last.Store(&reading{d, time.Now()}) }

// Recent returns the declarations if they were read within maxAge, and otherwise nil.
func (c *Cache) Recent(maxAge time.Duration) Declared {
	if r := c.last.Load(); r != nil && time.Since(r.at) < maxAge {
		return r.declared
	}
	return nil
}

// Splitter splits the events of one request or batch. A cache can only show that a dimension is
// declared. Before it omits one, a Splitter reads the current declarations, once, so a new price
// applies to the next event. It is not safe for concurrent use.
type Splitter struct {
	Cache *Cache
	// Read returns the current declarations, and stores them in Cache if others may use them.
	Read func() (Declared, error)

	current Declared
	isRead  bool
}

// Split is [Declared.Split]. Its errors are those of Read.
func (s *Splitter) Split(quantities []verify.Quantity, dims []kind.Dim) (logged []kind.Dim, addendum []byte, err error) {
	if !s.isRead {
		if len(dims) == 0 || s.Cache.Recent(trustFor).HasAll(quantities, dims) {
			return dims, nil, nil
		}
		if s.current, err = s.Read(); err != nil {
			return nil, nil, err
		}
		s.isRead = true
	}
	logged, addendum = s.current.Split(quantities, dims)
	return logged, addendum, nil
}
