package console

import (
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/change"
	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/budgets"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/restorereview"
)

// maxRestoreRequests is how many approval requests the page of a restore lists.
const maxRestoreRequests = 100

// restorePages serves the review of a restore.
type restorePages struct{ *Console }

type restorePage struct {
	ledger.Restore
	Pending bool

	// Coverage says what the restore has read, after what any earlier one without a review has.
	Coverage     []string
	Changes      []lostChange
	Warnings     []restorereview.Item
	Notes        []string
	Reservations []heldReservation
	Requests     []reopenedRequest
	MoreRequests bool
	Running      []uint64 // change requests that the restore has interrupted
	OpenCalls    int
	Grants       int      // standing grants that no longer vote
	Totals       []string // the policy's running totals, which lack the lost actions
	// StoppedBy is who had stopped all agents before the restore, or "".
	StoppedBy string
}

// lostChange is an item with only the steps that the ledger would accept now.
type lostChange struct {
	restorereview.Listed
	Obstacle string // why its Repeat is gone
}

// Selectable reports whether the admin's choice changes anything.
func (c lostChange) Selectable() bool { return c.Repeat != nil || c.Undo != nil }

type heldReservation struct {
	ID      uint64
	Holder  string
	Amount  string
	Granted int64
}

type reopenedRequest struct {
	*oversight.Approval
	AgentName string
}

func (c restorePages) read(r *request) (p *restorePage, _ error) {
	p = new(restorePage)
	return p, c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		var review ledger.Review
		p.Restore, _ = ledger.LastRestore(state.View)
		if review, p.Pending = ledger.PendingReview(state.View); !p.Pending {
			return nil
		}
		preview := changepreview.Config{View: state.View, Kind: c.cfg.Kind, Admin: r.Human, Now: r.Now}
		items := restorereview.Items(state.View, review)
		for _, item := range items {
			p.addItem(state, preview, item)
		}
		p.Coverage = coverageOf(items, p.Restore)
		p.addOpenWork(state)
		return nil
	})
}

func coverageOf(items []restorereview.Listed, last ledger.Restore) (texts []string) {
	hasRead := false
	for _, item := range items {
		if item.Class == restorereview.Coverage {
			texts, hasRead = append(texts, item.Text), item.ID > last.Index
		}
	}
	if !hasRead {
		texts = append(texts, restorereview.NothingRead(time.Unix(0, last.Cutoff)))
	}
	return texts
}

func (p *restorePage) addItem(state *approvalapi.State, preview changepreview.Config, item restorereview.Listed) {
	item.Text = withNames(state, item.Text)
	switch item.Class {
	case restorereview.Coverage:
	case restorereview.Note:
		p.Notes = append(p.Notes, item.Text)
	case restorereview.Warning:
		p.Warnings = append(p.Warnings, *item.Item)
	default:
		c := lostChange{Listed: item}
		if c.Repeat != nil {
			if c.Obstacle = changepreview.Obstacle(preview, eventOf(c.Repeat)); c.Obstacle != "" {
				c.Repeat = nil
			}
		}
		if c.Undo != nil && changepreview.Obstacle(preview, eventOf(c.Undo)) != "" {
			c.Undo = nil
		}
		p.Changes = append(p.Changes, c)
	}
}

// withNames replaces the IDs in a text with their names.
func withNames(state *approvalapi.State, text string) string {
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == ',' }) {
		if id, err := nhi.ParseID(word); err == nil {
			text = strings.Replace(text, word, nameOfAny(state, id), 1)
		}
	}
	return text
}

// nameOfAny returns the name of an identity or an account, or else the ID.
func nameOfAny(state *approvalapi.State, id nhi.ID) string {
	if name := state.Personal(id).Name; name != "" {
		return name
	}
	if account, ok := meter.LookupAccount(state.View, id); ok && state.AccountName(account) != "" {
		return state.AccountName(account)
	}
	return id.String()
}

func eventOf(step *restorereview.Step) change.Event {
	return change.Event{Kind: step.Kind, Account: step.Account, Body: step.Body}
}

// addOpenWork lists what was under way at the cutoff, and may have ended since.
func (p *restorePage) addOpenWork(state *approvalapi.State) {
	v := state.View
	for from := uint64(0); ; {
		var leases []*meter.Lease
		leases, from = meter.HeldLeases(v, from, math.MaxInt)
		for _, l := range leases {
			p.Reservations = append(p.Reservations, heldReservation{l.ID, identityName(state, l.Holder), heldAmount(v, l), l.GrantedAt})
		}
		if from == 0 {
			break
		}
	}
	for _, s := range []kind.State{kind.StateApproved, kind.StatePending, kind.StateClaimed} {
		page, next := oversight.ListApprovals(v, oversight.ListQuery{State: s, Limit: maxRestoreRequests})
		for _, a := range page {
			if a.ID < p.Index {
				p.Requests = append(p.Requests, reopenedRequest{a, identityName(state, a.Agent)})
			}
		}
		p.MoreRequests = p.MoreRequests || next != 0
	}
	for _, running := range changerequest.AllRunning(v) {
		if running.ID < p.Index {
			p.Running = append(p.Running, running.ID)
		}
	}
	calls.EachCall(v, 0, func(uint64, *calls.Call) bool { p.OpenCalls++; return true })
	p.Grants = len(oversight.StandingGrants(v, nhi.ID{}, math.MaxInt))
	totals, _ := kind.DecodeTotals(oversight.CurrentPolicy(v).Bundle.Totals) // the ledger has accepted them
	for i := range totals {
		p.Totals = append(p.Totals, totals[i].Name)
	}
	if stop := oversight.StopOf(v, nhi.ID{}); stop != nil && !stop.By.IsZero() {
		p.StoppedBy = identityName(state, stop.By)
	}
}

// heldAmount returns what a lease holds in its meter's unit, such as "20.00 USD".
func heldAmount(v ledger.View, l *meter.Lease) string {
	return budgets.UnitOf(v, l.Meter).Format(l.Held())
}

func (c restorePages) show(r *request) error {
	p, err := c.read(r)
	if err != nil {
		return err
	}
	return c.render(r, "restore", page{Title: "Restore", Section: "controls", Data: p})
}

// plan returns the events that the form selects, and those that end the review after them.
func (p *restorePage) plan(selected func(field string, id uint64) bool) (events, end []change.Event) {
	resume := p.StoppedBy == ""
	for _, l := range p.Reservations {
		if selected("release", l.ID) {
			events = append(events, change.Event{Kind: meterkind.Release, Body: canon.MustMarshal(meterkind.ReleaseBody{Lease: l.ID})})
		}
	}
	stopAll := canon.MustMarshal(kind.StopBody{})
	for _, c := range p.Changes {
		step := c.Undo
		if selected("repeat", c.ID) {
			step = c.Repeat
		}
		if step != nil {
			events = append(events, eventOf(step))
			resume = resume && (step.Kind != kind.Stop || !slices.Equal(step.Body, stopAll))
		}
	}
	end = []change.Event{{Kind: restorereview.KindReview, Body: canon.MustMarshal(restorereview.ReviewBody{Restore: p.Index})}}
	if resume {
		end = append(end, change.Event{Kind: kind.Stop, Body: canon.MustMarshal(kind.StopBody{Resume: true})})
	}
	return events, end
}

// submit turns the form into a change request, which one admin or two then confirm.
func (c restorePages) submit(r *request) error {
	p, err := c.read(r)
	switch {
	case err != nil:
		return err
	case !p.Pending || r.PostForm.Get("restore") != strconv.FormatUint(p.Index, 10):
		return failure(http.StatusConflict, "This review has ended. Reload the page.")
	}
	events, end := p.plan(func(field string, id uint64) bool {
		return slices.Contains(r.PostForm[field], strconv.FormatUint(id, 10))
	})
	notice := "Confirm this request to end the review. Nothing has changed yet."
	if len(events)+len(end) > change.MaxRequested {
		events, end = events[:min(len(events), change.MaxRequested)], nil
		notice = "This request has only the first of the selected items. Confirm it, and return to the Restore page for the rest."
	}
	return requestPages(c).send(r, &proposal{Plan: change.Plan{Events: append(events, end...)}}, notice)
}
