package budgetindex

import (
	"cmp"
	"context"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// maxRefusals is the most refusals that one update reads, newest first.
const maxRefusals = 20 * ledger.MaxPage

// refusals counts the events that a budget or quota refused today, in the tenant's time zone.
type refusals struct {
	day     meter.Instance
	next    uint64 // the first event that is not counted
	partial bool   // some were not read

	byAccount map[nhi.ID]int     // that the event would have been charged to
	byLink    map[nhi.LinkID]int // whose budget refused
}

// update counts new refusals. It uses the ledger's list of them, so other events cost nothing.
func (r *refusals) update(ctx context.Context, s State, zone *time.Location) error {
	if s.Now >= r.day.End {
		*r = refusals{day: meter.InstanceAt(kind.Day, 0, zone, s.Now), byAccount: make(map[nhi.ID]int), byLink: make(map[nhi.LinkID]int)}
	}
	outcome := verify.OutcomeQuotaExhausted
	q := ledger.Query{Outcome: &outcome, FromIndex: r.next, NewestFirst: true, Limit: ledger.MaxPage}
	if r.next == 0 {
		q.FromTime = r.day.Start
	}
	type refusal struct {
		account nhi.ID
		link    nhi.LinkID
	}
	found := make(map[refusal]int) // counted only once all pages are read
	for read, more := 0, true; more; more = q.Cursor != "" && read < maxRefusals {
		if err := ctx.Err(); err != nil {
			return err
		}
		page, err := s.Log.List(s.Tenant().Slot, q)
		if err != nil {
			return err
		}
		for _, e := range page.Events {
			if detail, err := kind.DecodeRefusal(e.Detail); err == nil && detail.Meter != "" {
				found[refusal{cmp.Or(e.Leaf.Account, detail.Account), detail.Link}]++
			}
		}
		q.Cursor, read = page.Next, read+ledger.MaxPage
	}
	for key, n := range found {
		r.byAccount[key.account] += n
		r.byLink[key.link] += n
	}
	r.next, r.partial = s.NextIndex(), r.partial || q.Cursor != ""
	return nil
}
