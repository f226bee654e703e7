package cost

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/scan"
)

// Preparer builds the rollups of the default cost reports before anyone asks for them. It covers
// this month and the last, under each stored price book. It is not safe for concurrent use.
type Preparer struct {
	Log     *ledger.Log
	Options Options // with Rollups
	// Progress is required. It is called as events are read, and can sleep to leave time for other work.
	Progress scan.Progress

	next map[report]time.Time // the first day that is not prepared
}

type report struct {
	slot          uint32
	book, groupBy string
}

// prepareTime limits how long one snapshot is held.
const prepareTime = time.Minute

// Prepare adds the events since its last call to the rollups of every tenant. It continues after
// an error in one report, which a query would return too.
func (p *Preparer) Prepare(ctx context.Context) error {
	var errs []error
	for slot := uint32(0); ctx.Err() == nil; {
		t, books, now, err := p.nextTenant(slot)
		if t == nil {
			return errors.Join(append(errs, err)...)
		}
		slot, errs = t.Slot, append(errs, err)
		for _, book := range books {
			// The console's spend page and statements, then `creto usage cost`.
			for _, r := range []report{{slot, book, "model"}, {slot, book, ""}} {
				if err := p.prepareReport(ctx, *t, r, now); err != nil {
					errs = append(errs, fmt.Errorf("tenant %s, price book %q: %w", t.ID, book, err))
				}
			}
		}
	}
	return ctx.Err()
}

func lastMonth(now time.Time) time.Time {
	return time.Date(now.Year(), now.Month()-1, 1, 0, 0, 0, 0, time.UTC)
}

// nextTenant returns the tenant after a slot, or nil, and the IDs of its recent stored books.
func (p *Preparer) nextTenant(after uint32) (t *ledger.Tenant, books []string, now time.Time, err error) {
	s, err := p.Log.Read()
	if err != nil {
		return nil, nil, now, err
	}
	defer s.Close()
	tenants, err := s.Tenants(after, 1)
	if len(tenants) == 0 {
		return nil, nil, now, err
	}
	t, now = &tenants[0], time.Unix(0, s.Time()).UTC()
	err = ledger.Guard(func() error {
		v, err := s.View(*t)
		if err != nil {
			return err
		}
		for _, term := range billing.BooksInForce(v, lastMonth(now).UnixNano(), now.UnixNano()+1) {
			if n := len(books); term.Stored && (n == 0 || books[n-1] != term.ID) {
				books = append(books, term.ID)
			}
		}
		return nil
	})
	return t, books, now, err
}

// prepareReport continues from the day that it last reached. It skips a day that is too large to
// save or has lost events, and the days before an error other than the archive's.
func (p *Preparer) prepareReport(ctx context.Context, t ledger.Tenant, r report, now time.Time) error {
	if p.next == nil {
		p.next = make(map[report]time.Time)
	}
	from, ok := p.next[r]
	if !ok {
		from = lastMonth(now)
	}
	defer func() { p.next[r] = from }()
	for !from.After(now) {
		q := Question{From: from.UnixNano(), BookID: r.book, GroupBy: strings.Fields(r.groupBy), Options: p.Options, Progress: p.Progress}
		reached, err := p.build(ctx, t, q)
		switch from = reached.Truncate(day); {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errNotSaved), errors.Is(err, ledger.ErrLost):
			from = from.Add(day)
		case errors.Is(err, ledger.ErrArchive): // the next call continues here
			return err
		case !errors.Is(err, context.DeadlineExceeded):
			from = now.Truncate(day)
			return err
		}
	}
	return nil
}

// build saves the rollups that a question would use, and returns the time that it reached.
func (p *Preparer) build(ctx context.Context, t ledger.Tenant, q Question) (reached time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, prepareTime)
	defer cancel()
	reached = time.Unix(0, q.From)
	s, err := p.Log.Read()
	if err != nil {
		return reached, err
	}
	defer s.Close()
	err = ledger.Guard(func() error {
		windows, err := plan(s, t, q, s.Time())
		if err != nil {
			return err
		}
		for _, w := range windows {
			if invoice.Recurring(w.q.Book, w.meters) {
				continue
			}
			d, err := w.draft(ctx, func(invoice.Cost) {})
			if err != nil {
				return err
			}
			r := newRoller(w, d)
			if r == nil {
				continue
			}
			r.buildOnly = true
			err = r.run(ctx)
			if reached = r.reached; err != nil {
				return err
			}
		}
		return nil
	})
	return reached, err
}
