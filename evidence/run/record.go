package run

import (
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox/kind"
)

var errForeign = errors.New("it does not belong to this run")

// errUnknownKind is errForeign for a kind that a newer release may record in a run.
var errUnknownKind = fmt.Errorf("its kind is unknown, so %w", errForeign)

// event is a leaf with its content.
type event struct {
	*verify.Leaf
	Entry
	body    []byte // of the signed event or the system leaf
	addenda []nhi.Addendum
}

func (e *event) String() string { return fmt.Sprintf("leaf %d (%s)", e.Index, e.Kind) }

// record groups a run's leaves into calls and actions. Download and Verify share it, so they agree
// on what belongs in a file.
type record struct {
	tokens  []nhi.Digest
	counts  kind.RunCounts
	calls   map[uint64]*call
	actions map[uint64]*Action
	denials []Denial // refused leaves
	moves   []move   // in the order in which the leaves were added
}

// call is an accepted reservation.
type call struct {
	reserve *event
	held    *meterkind.CallReserveBody // as its settlements shrank it
	shrinks []*event
	end     *event // the last settlement or resolution, or nil
	usage   *meterkind.CallSettleBody
}

func (c *call) open() bool { return c.end == nil || c.usage.Unresolved }

func newRecord(tokens []nhi.Digest) *record {
	return &record{tokens: tokens, calls: map[uint64]*call{}, actions: map[uint64]*Action{}}
}

// add adds a leaf, or returns errForeign. A system leaf has no token, so it must name a call or a
// request of the run.
func (r *record) add(e *event) error {
	if e.Assurance != verify.AssuranceSystem && !slices.Contains(r.tokens, e.Token) {
		return errForeign
	}
	if !e.Outcome.Code.Accepted() {
		return r.addRefusal(e)
	}
	switch e.Kind {
	case meterkind.CallReserve:
		return r.addReservation(e)
	case meterkind.CallSettle, meterkind.CallResolved:
		return r.addSettlement(e)
	case approvalkind.Request:
		return r.addRequest(e)
	case approvalkind.Claim:
		return r.addClaim(e)
	case approvalkind.Report:
		return r.addReport(e)
	case approvalkind.Denied, approvalkind.Expired:
		return r.addResolution(e)
	}
	return errUnknownKind
}

func (r *record) addReservation(e *event) error {
	b, err := meterkind.DecodeCallReserveBody(e.body)
	if err != nil {
		return err
	}
	c := &call{reserve: e, held: b}
	r.calls[e.Index] = c
	r.moves = append(r.moves, move{call: c, reserves: true, after: b.MaxCost})
	r.counts.Calls++
	return nil
}

func (r *record) addSettlement(e *event) error {
	b, err := meterkind.DecodeCallSettleBody(e.body)
	if err != nil {
		return err
	}
	c := r.calls[b.Call]
	if c == nil || !c.open() {
		return errForeign
	}
	m := move{call: c, before: c.held.MaxCost, cost: b.Cost}
	if c.held.Shrink(b) {
		c.shrinks = append(c.shrinks, e)
	}
	if b.Unresolved {
		m.after = c.held.MaxCost
	}
	r.moves = append(r.moves, m)
	c.end, c.usage = e, b
	return nil
}

func (r *record) addRequest(e *event) error {
	a, err := readAction(e)
	if err != nil {
		return err
	}
	opened, err := approvalkind.DecodeOpened(e.Detail)
	if err != nil {
		return err
	}
	a.Decision, a.Outcome = NeededApproval, NotStarted
	if opened.Claimed != nil || opened.Request == 0 {
		a.Decision, a.Outcome = Allowed, Unknown
	}
	r.actions[e.Index] = a
	r.counts.Requests++
	return nil
}

func (r *record) addClaim(e *event) error {
	b, err := approvalkind.DecodeClaimBody(e.body)
	if err != nil {
		return err
	}
	a := r.actions[b.Request]
	if a == nil { // the ledger counts the claim even so
		a = &Action{ID: b.Request, Time: formatTime(e.Time), Operation: "(requested outside the run)"}
		r.actions[b.Request] = a
	}
	a.Decision, a.Outcome = Approved, Unknown
	if b.Prompted {
		a.Decision = Prompted
	}
	r.counts.Claims++
	return nil
}

func (r *record) addReport(e *event) error {
	b, err := approvalkind.DecodeReportBody(e.body)
	if err != nil {
		return err
	}
	a := r.actions[b.Request]
	if a == nil || a.Outcome != Unknown {
		return errForeign
	}
	a.Outcome = Failed
	if b.Result == approvalkind.ResultExecuted {
		a.Outcome = Executed
	}
	return nil
}

func (r *record) addResolution(e *event) error {
	b, err := approvalkind.DecodeResolution(e.body)
	if err != nil {
		return err
	}
	a := r.actions[b.Request]
	if a == nil || a.Decision != NeededApproval {
		return errForeign
	}
	a.Decision = Expired
	if e.Kind == approvalkind.Denied {
		a.Decision = Denied
	}
	return nil
}

// checkCounts compares the record with what the ledger counted.
func (r *record) checkCounts(want kind.RunCounts) error {
	if got := r.counts; got != want {
		return fmt.Errorf("the ledger counted %d model calls, %d requests and %d claims, but the evidence has %d, %d and %d",
			want.Calls, want.Requests, want.Claims, got.Calls, got.Requests, got.Claims)
	}
	return nil
}
