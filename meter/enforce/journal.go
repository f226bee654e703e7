package enforce

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

var (
	bucketOwner    = []byte("owner")    // "" → who writes the journal
	bucketLeases   = []byte("leases")   // lease id → held
	bucketRequests = []byte("requests") // sequence → signed, and not known to be answered
	bucketReports  = []byte("reports")  // sequence → signed, to be sent in their order
)

// held is a lease that is spent from: at most up to the mark, in which is what was spent beyond holds.
type held struct {
	Account nhi.ID `cbor:"1,keyasint"`
	Mark    uint64 `cbor:"2,keyasint"`
}

// signed is a request as it was sent.
type signed struct {
	Events []Event `cbor:"1,keyasint"`
	Bytes  []byte  `cbor:"2,keyasint"`
	Time   int64   `cbor:"3,keyasint,omitempty"` // of reports: Unix ns
}

// journal is what a crash must not take away. Whoever has it open has its lock. All methods but open do nothing on a nil journal.
type journal struct {
	db    *bbolt.DB
	spent *spentFile
}

func openJournal(path, owner string) (*journal, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second})
	if err != nil {
		if errors.Is(err, bolterrors.ErrTimeout) {
			return nil, fmt.Errorf("%s is in use by another process", path)
		}
		return nil, err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{bucketOwner, bucketLeases, bucketRequests, bucketReports} {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		b := tx.Bucket(bucketOwner)
		if was := b.Get([]byte("name")); was != nil && string(was) != owner {
			return ErrForeignJournal
		}
		return b.Put([]byte("name"), []byte(owner))
	})
	j := &journal{db: db}
	if err == nil {
		err = j.openSpent(path + spentSuffix)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return j, nil
}

// openSpent replaces the marks of an earlier run by its exact counts, if those have survived.
func (j *journal) openSpent(path string) error {
	boot := bootID()
	counts, err := readSpent(path, boot)
	if err != nil {
		return err
	}
	err = j.update("keep counts", func(leases, _ *bbolt.Bucket) error {
		for id, units := range counts {
			var h held
			if canon.Unmarshal(leases.Get(key(id)), &h) != nil {
				continue // closed
			}
			if err := putLease(leases, id, held{h.Account, units}); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		j.spent, err = createSpent(path, boot)
	}
	return err
}

func (j *journal) close() error {
	if j == nil {
		return nil
	}
	return j.db.Close()
}

func (j *journal) update(what string, fn func(leases, requests *bbolt.Bucket) error) error {
	err := j.db.Update(func(tx *bbolt.Tx) error { return fn(tx.Bucket(bucketLeases), tx.Bucket(bucketRequests)) })
	if err != nil {
		return fmt.Errorf("%s in the journal: %w", what, err)
	}
	return nil
}

const maxRequest = 1 << 20 // bytes of one, as it stands here

func key(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// begin keeps a request before it is sent.
func (j *journal) begin(events []Event, bytes []byte) (seq uint64, err error) {
	if j == nil {
		return 0, nil
	}
	err = j.update("keep request", func(_, requests *bbolt.Bucket) error {
		if seq, err = requests.NextSequence(); err != nil {
			return err
		}
		b, err := canon.Marshal(signed{Events: events, Bytes: bytes})
		if err != nil {
			return err
		}
		return requests.Put(key(seq), b)
	})
	return seq, err
}

// end forgets an answered request, and keeps what it changed.
func (j *journal) end(seq uint64, c *change) error {
	if j == nil {
		return nil
	}
	err := j.update("keep answer", func(leases, requests *bbolt.Bucket) error {
		for _, o := range c.opened {
			if err := putLease(leases, o.lease.id, held{o.lease.account, o.lease.mark.Load()}); err != nil {
				return err
			}
		}
		for _, id := range c.closed {
			if err := leases.Delete(key(id)); err != nil {
				return err
			}
		}
		return requests.Delete(key(seq))
	})
	if err == nil {
		j.spent.update(c)
	}
	return err
}

func putLease(leases *bbolt.Bucket, id uint64, h held) error {
	b, err := canon.Marshal(h)
	if err != nil {
		return err
	}
	return leases.Put(key(id), b)
}

// raise keeps higher marks, with what was spent beyond holds. It lowers none: two goroutines raise them.
func (j *journal) raise(marks map[*lease]uint64) error {
	if j == nil || len(marks) == 0 {
		return nil
	}
	return j.update("raise mark", func(leases, _ *bbolt.Bucket) error { return raiseMarks(leases, marks) })
}

func raiseMarks(leases *bbolt.Bucket, marks map[*lease]uint64) error {
	for l, m := range marks {
		b := leases.Get(key(l.id))
		if b == nil {
			continue // closed meanwhile
		}
		var was held
		if err := canon.Unmarshal(b, &was); err != nil {
			return err
		}
		over := min(l.over.Load(), math.MaxUint64-m)
		if err := putLease(leases, l.id, held{l.account, max(m+over, was.Mark)}); err != nil {
			return err
		}
	}
	return nil
}

// keep adds reports behind those that wait, and raises marks.
func (j *journal) keep(reports []*signed, marks map[*lease]uint64) error {
	if len(reports)+len(marks) == 0 {
		return nil
	}
	err := j.db.Update(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket(bucketReports)
		for _, r := range reports {
			seq, err := bucket.NextSequence()
			if err != nil {
				return err
			}
			b, err := canon.Marshal(r)
			if err != nil {
				return err
			}
			if err := bucket.Put(key(seq), b); err != nil {
				return err
			}
		}
		return raiseMarks(tx.Bucket(bucketLeases), marks)
	})
	if err != nil {
		return fmt.Errorf("write reports to the journal: %w", err)
	}
	return nil
}

// reports calls fn for those that wait, the oldest first, until it returns false.
func (j *journal) reports(fn func(seq uint64, r *signed) bool) error {
	err := j.db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(bucketReports).Cursor()
		for k, v := c.First(); k != nil; k, v = c.Next() {
			r := new(signed)
			if err := canon.UnmarshalMax(v, r, maxRequest); err != nil {
				return err
			}
			if !fn(binary.BigEndian.Uint64(k), r) {
				return nil
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read reports of the journal: %w", err)
	}
	return nil
}

// oldest returns the report that has waited longest; nil if none does.
func (j *journal) oldest() (seq uint64, r *signed, err error) {
	err = j.reports(func(s uint64, first *signed) bool {
		seq, r = s, first
		return false
	})
	return seq, r, err
}

// forget drops answered reports, and returns the oldest that still wait.
// If instead is not nil it takes their place, in the same write.
func (j *journal) forget(seq uint64, instead *signed) (next *signed, err error) {
	err = j.db.Update(func(tx *bbolt.Tx) error {
		if instead == nil {
			return tx.Bucket(bucketReports).Delete(key(seq))
		}
		b, err := canon.Marshal(instead)
		if err != nil {
			return err
		}
		return tx.Bucket(bucketReports).Put(key(seq), b)
	})
	if err != nil {
		return nil, fmt.Errorf("delete reports from the journal: %w", err)
	}
	_, next, err = j.oldest()
	return next, err
}

// left returns what an earlier run has left: requests in the order in which they were signed, and leases.
func (j *journal) left() (requests map[uint64]*signed, order []uint64, leases map[uint64]held, err error) {
	requests, leases = make(map[uint64]*signed), make(map[uint64]held)
	err = j.db.View(func(tx *bbolt.Tx) error {
		err := tx.Bucket(bucketRequests).ForEach(func(k, v []byte) error {
			r := new(signed)
			if err := canon.UnmarshalMax(v, r, maxRequest); err != nil {
				return err
			}
			seq := binary.BigEndian.Uint64(k)
			requests[seq], order = r, append(order, seq)
			return nil
		})
		if err != nil {
			return err
		}
		return tx.Bucket(bucketLeases).ForEach(func(k, v []byte) error {
			var h held
			if err := canon.Unmarshal(v, &h); err != nil {
				return err
			}
			leases[binary.BigEndian.Uint64(k)] = h
			return nil
		})
	})
	if err != nil {
		return nil, nil, nil, fmt.Errorf("read journal: %w", err)
	}
	return requests, order, leases, nil
}

// recover finishes what a crash has left: requests are sent again, which tells what became of them, and each lease is closed with all that
// it may have been spent.
func (e *Enforcer) recover(ctx context.Context) error {
	if e.journal == nil {
		e.recovered = true
		return nil
	}
	requests, order, leases, err := e.journal.left()
	if err != nil {
		return err
	}
	for _, seq := range order {
		r := &request{seq: seq, bytes: requests[seq].Bytes}
		for _, ev := range requests[seq].Events {
			r.jobs = append(r.jobs, job{ev, func(res *Result, _ int64, c *change) {
				switch ev.Kind {
				case kind.Reserve:
					// Nothing was spent of it: the journal would name it.
					if g, err := kind.DecodeGrant(res.Detail); res.Outcome.Accepted() && err == nil {
						leases[g.Lease] = held{Account: ev.Account}
						c.opened = append(c.opened, opening{lease: &lease{id: g.Lease, account: ev.Account}})
					}
				case kind.Close:
					if b, err := kind.DecodeCloseBody(ev.Body); err == nil && isClosed(res) { // else it is closed anew
						delete(leases, b.Lease)
						c.closed = append(c.closed, b.Lease)
					}
				}
			}})
		}
		e.pending = r
		if err := e.deliver(ctx); err != nil {
			return err
		}
	}
	var jobs []job
	for id, h := range leases {
		body, err := kind.CloseBody{Lease: id, Spent: min(h.Mark, kind.MaxAmount)}.Encode()
		if err != nil {
			return fmt.Errorf("close lease of an earlier run: %w", err)
		}
		jobs = append(jobs, job{Event{Kind: kind.Close, Account: h.Account, Body: body}, func(r *Result, _ int64, c *change) {
			e.cfg.Logger.Info("lease of an earlier run", "lease", id, "spent_at_most", h.Mark, "outcome", r.Outcome.String())
			if r.Outcome == verify.OutcomeConflict {
				e.cfg.Logger.Warn("journal is older than the ledger: the rest of the lease stays burned until it is written off", "lease", id)
			}
			c.closed = append(c.closed, id)
		}})
	}
	err = e.decide(ctx, jobs)
	e.recovered = err == nil
	return err
}
