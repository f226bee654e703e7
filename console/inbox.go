package console

import (
	"cmp"
	"errors"
	"slices"

	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/billing/proposals"
	"github.com/creto-systems/creto/console/budgetindex"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// namedPeople is how many of the people whom one limit blocks are named.
	namedPeople = 3
	// maxChangesChecked bounds the change requests whose events the overview reads.
	maxChangesChecked = 2 * cardRows
)

// inbox is what waits for the reader. A part is nil if their roles can do nothing about it.
type inbox struct {
	Approvals *card[pendingSummary]
	Changes   *card[inboxList[waitingChange]]
	Prices    *card[inboxList[waitingPrices]]
	Blocked   *card[inboxList[blockage]]
}

// inboxList is the first rows of a list, and the number of all.
type inboxList[T any] struct {
	Rows  []T
	Count int
}

// add counts a row, and calls read if there is room for it.
func (l *inboxList[T]) add(read func() T) {
	l.Count++
	if len(l.Rows) < cardRows {
		l.Rows = append(l.Rows, read())
	}
}

func (l inboxList[T]) empty() bool { return l.Count == 0 }

// Empty reports whether every part was read, and has nothing.
func (in inbox) Empty() bool {
	return isEmpty(in.Approvals, func(s pendingSummary) bool { return s.Mine.empty() && !s.MinePartial }) &&
		isEmpty(in.Changes, inboxList[waitingChange].empty) &&
		isEmpty(in.Prices, inboxList[waitingPrices].empty) &&
		isEmpty(in.Blocked, inboxList[blockage].empty)
}

func (c budgetPages) readInbox(r *request) inbox {
	return inbox{
		Approvals: loadCard(c.Console, r, readRequests, c.summarizePending),
		Changes:   loadCard(c.Console, r, confirmChanges, c.listWaitingChanges),
		Prices:    loadCard(c.Console, r, changePrices, c.listWaitingPrices),
		Blocked:   loadCard(c.Console, r, readBudgets, c.listBlocked),
	}
}

type waitingChange struct {
	*changerequest.Request
	Sender, FirstAdmin string
	Summary            string // empty unless it is known not to be stale
}

// listWaitingChanges returns the change requests that the admin can confirm, the oldest first. The
// overview reloads often, so it looks for stale ones only among the first, and reads no chunks.
func (c budgetPages) listWaitingChanges(r *request) (list inboxList[waitingChange], err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		var opened int
		for _, stored := range changerequest.AllWaiting(state.View) {
			b := &stored.Body
			forReader := b.Proposed || b.Sender == r.Human
			if stored.First != nil {
				forReader = stored.SecondObstacle(state.View, r.Human) == ""
			}
			if !forReader || !r.seesRequest(stored) || r.Now >= b.Expires || changerequest.Obstacle(state.View, b) != "" {
				continue
			}
			var summary string
			if opened < maxChangesChecked {
				opened++
				plan, err := changereview.OpenHead(state, stored)
				if errors.Is(err, changereview.ErrErased) {
					continue
				} else if err != nil {
					return err
				}
				if plan.Obstacle(state, stored) != "" {
					continue
				}
				if len(plan.Chunks) == 0 && len(list.Rows) < cardRows {
					summary = changereview.Headline(state, plan.Events, r.Now)
				}
			}
			list.add(func() waitingChange {
				row := waitingChange{Request: stored, Sender: identityName(state, b.Sender), Summary: summary}
				if stored.First != nil {
					row.FirstAdmin = identityName(state, stored.First.Admin)
				}
				return row
			})
		}
		return nil
	})
	return list, err
}

type waitingPrices struct {
	proposals.Proposal
	Proposer string
}

// listWaitingPrices returns the proposals that the person can approve.
func (c budgetPages) listWaitingPrices(r *request) (list inboxList[waitingPrices], err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for _, p := range proposals.Waiting(state.View) {
			if !p.MayApprove(state.View, r.Human) {
				continue
			}
			proposer := identityName(state, p.ProposedBy)
			if p.ProposedBy == state.Tenant().AuthorityID {
				proposer = "an operator"
			}
			list.add(func() waitingPrices { return waitingPrices{p, proposer} })
		}
		return nil
	})
	return list, err
}

// blockage is a limit that blocks people.
type blockage struct {
	budgetRow
	Limit  budgetView
	Time   int64    // of the last refusal
	Reader bool     // is among the people
	People []string // the first of the others
	Count  int      // of all
}

// Unnamed is the number of the other people who are not in People.
func (b blockage) Unnamed() int {
	if b.Reader {
		return b.Count - len(b.People) - 1
	}
	return b.Count - len(b.People)
}

// listBlocked returns all blocked people to those who can raise a limit. Others get only themselves
// and the teams that they manage, even if they can read every budget.
func (c budgetPages) listBlocked(r *request) (list inboxList[blockage], err error) {
	member := r.Human
	if r.CanEditBudgets() {
		member = nhi.ID{}
	}
	var found []budgetindex.Blockage
	err = c.indexSource(r.Context(), r.Tenant, cretov1.Consistency_CONSISTENCY_STALE)(func(s budgetindex.State) error {
		return c.index.Read(r.Context(), s, member, func(visible budgetindex.Selection) {
			found, list.Count = visible.Blockages(r.Human, cardRows)
		})
	})
	if err != nil || len(found) == 0 {
		return list, err
	}
	var rows []budgetindex.Row
	var people []nhi.ID
	for _, b := range found {
		rows = append(rows, b.Row)
		people = append(people, b.People[:min(namedPeople, len(b.People))]...)
	}
	named, err := c.nameBudgets(r, rows)
	if err != nil {
		return list, err
	}
	directory, err := c.describe(r, names.Identity, people)
	if err != nil {
		return list, err
	}
	for i, b := range found {
		row := blockage{budgetRow: named[i], Limit: named[i].Views()[b.Budget], Time: b.Time, Count: len(b.People)}
		row.Reader = slices.Contains(b.People, r.Human)
		for _, id := range b.People[:min(namedPeople, len(b.People))] {
			if entry, _ := directory.Get(id); id != r.Human {
				row.People = append(row.People, cmp.Or(entry.Name, id.String()))
			}
		}
		list.Rows = append(list.Rows, row)
	}
	return list, nil
}
