package timeline

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/evidence/container"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/display"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	parallelReads = 8
	// nearby is how many of an agent's events can lie between a tool call's start and its usage.
	nearby = 100
)

// complete returns the actions that start among a page's events. It reads their other steps,
// which can lie on any other page.
func (r *Reader) complete(ctx context.Context, page []*event) ([]*action, error) {
	onPage := make(map[uint64]bool, len(page))
	for _, e := range page {
		onPage[e.Index] = true
	}
	events := slices.Clone(page)
	actions := func() []*action {
		return slices.DeleteFunc(merge(events), func(a *action) bool { return !onPage[a.Index] })
	}
	first := actions()
	open, err := r.openCalls(ctx, first)
	if err != nil {
		return nil, err
	}
	byAgent := make(map[nhi.ID][]*action)
	for _, a := range first {
		byAgent[a.Agent] = append(byAgent[a.Agent], a)
	}
	for agent, own := range byAgent {
		s := search{Reader: r, agent: agent, found: &events}
		if err := s.settlements(ctx, own, open); err != nil {
			return nil, err
		}
		if err := s.sendTimes(ctx, actions(), open); err != nil {
			return nil, err
		}
		if err := s.toolUsage(ctx, own, page); err != nil {
			return nil, err
		}
	}
	complete := actions()
	for _, a := range complete {
		a.call = open[a.Index]
	}
	return slices.DeleteFunc(complete, func(a *action) bool { return a.unusedSpare(open != nil) }), nil
}

// unusedSpare reports a spare reservation that was returned, or that shows no sign of use yet.
func (a *action) unusedSpare(listed bool) bool {
	state := meter.CallState{Spare: a.call.GetSpare(), RequestID: a.call.GetRequestId(), Unresolved: a.call.GetUnresolved()}
	if !listed { // of the reports of an open call, only an unresolved one has a time of sending
		state = meter.CallState{Spare: a.spare() && a.accepted(), Unresolved: a.sent != 0}
	}
	if a.end != nil {
		state.End = a.end.settle
	}
	return !state.IsCall()
}

func (a *action) unsettled() bool { return a.Kind == meter.CallReserve && a.accepted() && a.end == nil }

// toldBySettlement reports a finished call whose bodies are hidden. Its settlement has the row.
func (a *action) toldBySettlement() bool { return a.unsettled() && a.reserve == nil && a.call == nil }

// openCalls returns the calls that the ledger still holds, in the range of the unsettled actions.
// It returns nil if the caller may not list them.
func (r *Reader) openCalls(ctx context.Context, actions []*action) (map[uint64]*cretov1.OpenCall, error) {
	open := make(map[uint64]*cretov1.OpenCall)
	var next uint64 // calls below it have been listed
	for _, a := range actions {
		for a.unsettled() && next <= a.Index {
			req := &cretov1.ListCallsRequest{Tenant: r.Tenant[:], FromId: a.Index, PageSize: nearby}
			res, err := cretov1.NewInferenceServiceClient(r.Conn).ListCalls(ctx, req)
			if err != nil {
				return nil, unlessWithheld(err)
			}
			for _, call := range res.GetCalls() {
				open[call.GetId()] = call
			}
			if next = res.GetNextId(); next <= a.Index {
				return open, nil
			}
		}
	}
	return open, nil
}

// search collects events of one agent.
type search struct {
	*Reader
	agent nhi.ID
	found *[]*event
}

// find reads events of a kind until each wanted action has one. about returns an event's action.
func (s search) find(ctx context.Context, kind string, wanted map[uint64]bool, about func(*event) uint64) (matches []*event, err error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	f := &cretov1.EventFilter{Agent: s.agent[:], Kind: kind, FromIndex: slices.Min(slices.Collect(maps.Keys(wanted)))}
	_, err = s.scan(ctx, f, false, max(2*len(wanted), nearby), func(e *event) bool {
		if index := about(e); e.accepted() && wanted[index] {
			delete(wanted, index)
			matches = append(matches, e)
		}
		return len(wanted) > 0
	})
	*s.found = append(*s.found, matches...)
	return matches, err
}

func (s search) settlements(ctx context.Context, actions []*action, open map[uint64]*cretov1.OpenCall) error {
	wanted := make(map[uint64]bool)
	for _, a := range actions {
		if a.unsettled() && a.reserve != nil && open[a.Index] == nil {
			wanted[a.Index] = true
		}
	}
	// Resolutions are rare. Finding them first spares the longer search.
	for _, kind := range []string{meter.CallResolved, meter.CallSettle} {
		_, err := s.find(ctx, kind, wanted, func(e *event) uint64 {
			if e.settle == nil || e.settle.Unresolved {
				return 0
			}
			return e.settle.Call
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendTimes reads the reports of unresolved and resolved spares, which say when their calls were sent.
func (s search) sendTimes(ctx context.Context, actions []*action, open map[uint64]*cretov1.OpenCall) error {
	wanted := make(map[uint64]bool)
	for _, a := range actions {
		if a.Agent == s.agent && a.spare() && a.sent == 0 && (open[a.Index].GetUnresolved() || a.end != nil && a.end.Kind == meter.CallResolved) {
			wanted[a.Index] = true
		}
	}
	_, err := s.find(ctx, meter.CallSettle, wanted, func(e *event) uint64 { return cmp.Or(e.settle, new(meter.CallSettleBody)).Call })
	return err
}

// toolUsage reads what merge needs to match tool calls with their usage: the events on both sides of
// the page, and those after claims that came later.
func (s search) toolUsage(ctx context.Context, actions []*action, page []*event) error {
	needed, unclaimed := false, make(map[uint64]bool)
	for _, a := range actions {
		needed = needed || a.throughGate() || a.countedOperation() != ""
		if opened := a.opened(); a.throughGate() && a.claim == nil && opened != nil && opened.Request != 0 && opened.Claimed == nil {
			unclaimed[a.Index] = true
		}
	}
	if !needed {
		return nil
	}
	claims, err := s.find(ctx, oversight.Claim, unclaimed, func(e *event) uint64 { return e.about })
	if err != nil {
		return err
	}
	first, last := page[0].Index, page[len(page)-1].Index
	filters := []*cretov1.EventFilter{{ToIndex: max(min(first, last), 1)}, {FromIndex: max(first, last) + 1}}
	for _, claim := range claims {
		filters = append(filters, &cretov1.EventFilter{FromIndex: claim.Index + 1})
	}
	for _, f := range filters {
		f.Agent = s.agent[:]
		left := nearby
		_, err := s.scan(ctx, f, f.ToIndex != 0, nearby, func(e *event) bool {
			*s.found = append(*s.found, e)
			left--
			return left > 0
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// loadState reads the state of a request or a sandbox, unless the events tell it.
func (r *Reader) loadState(ctx context.Context, a *action) error {
	if !a.accepted() {
		return nil
	}
	switch a.Kind {
	case oversight.Request, oversight.BudgetRequest:
		if opened := a.opened(); opened != nil && (opened.Request == 0 || opened.Claimed != nil && a.reportedState() != "") {
			return nil
		}
		res, err := cretov1.NewOversightServiceClient(r.Conn).GetApproval(ctx, &cretov1.GetApprovalRequest{Tenant: r.Tenant[:], RequestId: a.Index})
		a.approval = res.GetApproval()
		return unlessWithheld(err)
	case sandbox.Create, sandbox.Claim:
		res, err := cretov1.NewSandboxServiceClient(r.Conn).GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: r.Tenant[:], Claim: a.Index})
		a.sandbox = res.GetSandbox()
		return unlessWithheld(err)
	}
	return nil
}

// summarizeAll summarizes the requests of a page. With OmitLarge, it reads large arguments last, in
// order and one at a time, so that a page always shows the same ones.
func (r *Reader) summarizeAll(ctx context.Context, actions []*action) error {
	limit, budget := 0, display.ListBudget
	if r.OmitLarge {
		limit = display.AlwaysListed
	}
	err := parallel(ctx, actions, func(ctx context.Context, a *action) error { return r.summarize(ctx, a, limit) })
	for _, a := range actions {
		if err == nil && a.omitted > 0 && a.omitted <= budget {
			budget -= a.omitted
			err = r.summarize(ctx, a, a.omitted)
		}
	}
	return err
}

// summarize keeps only the summary of a request, so that a page never holds all its arguments.
func (r *Reader) summarize(ctx context.Context, a *action, limit int) error {
	if a.Kind != oversight.Request || a.request == nil && a.approval == nil {
		return nil
	}
	a.withheld, a.omitted = "", 0
	err := r.loadArguments(ctx, a, limit)
	in, _ := a.displayed()
	in.Scaled = limits.TenantMeters(ctx, r.Conn, r.Tenant).Scaled
	a.summary, a.arguments, a.rules, a.memory = new(display.Summarize(in)), nil, nil, nil
	return err
}

// loadArguments reads a request's arguments, with the units and names that its sentence needs. It
// omits addenda above a limit that is not 0.
func (r *Reader) loadArguments(ctx context.Context, a *action, limit int) error {
	if err := r.loadAddenda(ctx, a, limit); err != nil {
		return err
	}
	if err := r.loadAccountName(ctx, a); err != nil {
		return err
	}
	if opened := a.opened(); a.omitted > 0 || a.approval == nil && (opened == nil || opened.Request == 0) {
		return nil
	}
	res, err := creto.DescribeApproval(ctx, r.Conn, r.Tenant, a.Index)
	if err != nil {
		return unlessWithheld(err)
	}
	// An approver cannot read addenda, but the request shows them its arguments.
	if d := res.GetDetail(); a.withheld == argumentsHidden && d.GetArgumentsErased() {
		a.withheld = argumentsErased
	} else if a.withheld == argumentsHidden && d.GetAction().GetParameters() != "" {
		a.arguments, a.withheld = []byte(d.GetAction().GetParameters()), ""
	}
	a.memory, a.names = res.GetDetail().GetMemory(), res.GetDetail().GetNames()
	for _, rule := range res.GetDetail().GetRules() {
		a.rules = append(a.rules, display.Rule{ID: rule.GetId(), Text: rule.GetText()})
	}
	return nil
}

// loadAccountName names the account that a request is about, if its sentence mentions one.
func (r *Reader) loadAccountName(ctx context.Context, a *action) error {
	in, _ := a.displayed()
	text, ok := strings.CutPrefix(in.Resource, "account:")
	id, err := nhi.ParseID(text)
	if !ok || err != nil || id == r.Tenant || in.OwnAccount && in.Operation != meter.Raise {
		return nil
	}
	d, err := names.Describe(ctx, r.Conn, r.Tenant, names.Account, []nhi.ID{id})
	if err != nil {
		return unlessWithheld(err)
	}
	entry, _ := d.Get(id)
	a.accountName = entry.Name
	return nil
}

// loadAddenda reads the addenda that hold a request's arguments and memory.
func (r *Reader) loadAddenda(ctx context.Context, a *action, limit int) error {
	if a.request == nil {
		if a.arguments = a.approval.GetParameters(); len(a.approval.GetArgumentsDigest()) > 0 {
			a.withheld = argumentsHidden
		}
		return nil
	}
	if !a.request.Action.Erasable() {
		a.arguments = a.request.Action.Parameters
		return nil
	}
	res, err := cretov1.NewEventServiceClient(r.Conn).GetEvent(ctx, &cretov1.GetEventRequest{
		Tenant: r.Tenant[:], Index: a.Index, WithAddenda: true, MaxAddendumBytes: uint32(limit),
		WithoutSignature: true,
	})
	a.omitted = int(res.GetEvent().GetOmittedAddenda()[uint32(slices.Index(a.Addenda, a.request.Action.Arguments))])
	a.arguments = container.MaskedCopy(res.GetEvent(), a.request.Action.Arguments)
	for _, item := range res.GetEvent().GetAddenda() {
		addendum := nhi.Addendum{Data: item.GetData()}
		copy(addendum.Salt[:], item.GetSalt())
		switch nhi.AddendumDigest(addendum) {
		case a.request.Action.Arguments:
			a.arguments = addendum.Data
		case a.request.Memory: // a refused request has no other record of it
			_ = json.Unmarshal(addendum.Data, &a.memory) // other text declares no units
		}
	}
	switch {
	case a.arguments != nil:
	case a.omitted > 0:
		a.withheld = "The arguments have " + grouped(uint64(a.omitted)) + " bytes"
	case err != nil:
		a.withheld = argumentsHidden
	case res.GetEvent().GetAddendaState() == "discarded":
		a.withheld = "The arguments were not stored"
	default:
		a.withheld = argumentsErased
	}
	return unlessWithheld(err)
}

const (
	argumentsHidden = "Your roles do not permit reading the arguments"
	argumentsErased = "The arguments were erased"
)

// unlessWithheld ignores the errors by which the API hides something from a caller.
func unlessWithheld(err error) error {
	if code := status.Code(err); code == codes.PermissionDenied || code == codes.NotFound {
		return nil
	}
	return err
}

func parallel(ctx context.Context, actions []*action, load func(context.Context, *action) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelReads)
	for _, a := range actions {
		g.Go(func() error { return load(ctx, a) })
	}
	return g.Wait()
}
