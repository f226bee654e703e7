// Package activity searches agents' tool calls and lists their sessions.
//
// Arguments have no index, because it would outlive their erasure. A search selects calls by the
// log's indexes, and decrypts in memory only those that pass every other filter.
package activity

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/rpcarg"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// One request reads at most maxBatches of batchSize calls, and about maxBytes of their arguments.
	batchSize  = 100
	maxBatches = 20
	maxBytes   = 8 << 20

	maxCommand = 1000 // bytes that a result shows

	// A cursor has the index to continue below, and the response's counts of calls.
	cursorFormat = "%d-%d-%d-%d-%d"
)

// Outcomes are the values of the outcome filter.
var Outcomes = []string{
	"allowed", "executed", "failed", "denied", "refused", "pending", "approved", "claimed", "unknown",
	"expired", "cancelled", "withdrawn", "lapsed",
}

// Reader is the caller of a search.
type Reader struct {
	OwnOnly  bool // the request was narrowed to the caller's agents
	All      bool // the caller may read all arguments
	Requests bool // the caller may read the arguments of every stored request
	// Account is that of the caller's token, if the request was narrowed to its agent.
	Account nhi.ID
	// Reads reports whether the caller may read an event as their own.
	Reads func(*ledger.StoredEvent) (bool, error)
}

// Service implements cretov1.ActivityServiceServer.
type Service struct {
	cretov1.UnsafeActivityServiceServer
	Approvals *approvalapi.Service
	Caller    func(ctx context.Context, tenant nhi.ID) nhi.ID
	ReaderOf  func(context.Context, *approvalapi.State) Reader
}

// SearchToolCalls implements cretov1.ActivityServiceServer.
func (s *Service) SearchToolCalls(ctx context.Context, req *cretov1.SearchToolCallsRequest) (*cretov1.SearchToolCallsResponse, error) {
	res, tenant := new(cretov1.SearchToolCallsResponse), nhi.ID(req.GetTenant())
	caller := s.Caller(ctx, tenant)
	err := s.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		reader := s.ReaderOf(ctx, state)
		state.TakeTurns(ctx, caller)
		res.Read, res.OwnOnly, res.HasDecisions = state.Info, reader.OwnOnly, true
		one := &search{state: state, reader: reader, req: req, res: res}
		if err := one.parseFilters(); err != nil {
			return err
		}
		if err := one.selectRange(); err != nil {
			return err
		}
		return one.run(ctx)
	})
	return res, err
}

// search answers one request.
type search struct {
	state  *approvalapi.State
	reader Reader
	req    *cretov1.SearchToolCallsRequest
	res    *cretov1.SearchToolCallsResponse

	query         ledger.Query // ToIndex falls as the search proceeds
	team, decider nhi.ID
	bytes         int // of the arguments read so far
}

func (s *search) parseFilters() (err error) {
	if outcome := s.req.GetOutcome(); outcome != "" && !slices.Contains(Outcomes, outcome) {
		return status.Errorf(codes.InvalidArgument, "outcome %q is unknown; use one of %s", outcome, strings.Join(Outcomes, ", "))
	}
	if name := s.req.GetDecision(); name != "" && !slices.Contains(Decisions, name) {
		return status.Errorf(codes.InvalidArgument, "decision %q is unknown; use one of %s", name, strings.Join(Decisions, ", "))
	}
	if strings.ContainsAny(s.req.GetPath(), "*?") { // it would silently find nothing
		return status.Error(codes.InvalidArgument, "the file filter does not expand * or ?; give a part of the path, such as .js")
	}
	for _, filter := range []string{s.req.GetText(), s.req.GetPath(), s.req.GetWhere()} {
		if n := len(termsOf(filter)); n > maxTerms {
			return status.Errorf(codes.InvalidArgument, "a filter has %d different words; use at most %d", n, maxTerms)
		}
	}
	s.query = ledger.Query{Kind: kind.Request, NewestFirst: true, Limit: batchSize}
	if s.query.Human, err = rpcarg.OptionalID("owner", s.req.GetOwner()); err != nil {
		return err
	}
	if s.query.Agent, err = rpcarg.OptionalID("agent", s.req.GetAgent()); err != nil {
		return err
	}
	if s.decider, err = rpcarg.OptionalID("decided_by", s.req.GetDecidedBy()); err != nil {
		return err
	}
	if s.team, err = rpcarg.OptionalID("account", s.req.GetAccount()); err != nil {
		return err
	}
	if s.reader.OwnOnly { // an error would tell the caller which IDs exist
		return nil
	}
	return s.checkIDs()
}

// checkIDs refuses a filter that can match nothing, because its subject would seem to have done nothing.
func (s *search) checkIDs() error {
	for _, id := range []nhi.ID{s.query.Human, s.decider, s.query.Agent} {
		if id.IsZero() {
			continue
		}
		switch who, err := registry.ResolveIdentity(ledger.RegistryView(s.state.View), id, s.state.NextIndex()); {
		case err != nil:
			return status.Errorf(codes.InvalidArgument, "no person or agent has the ID %s", id)
		case who.Type == registry.Agent && (id == s.query.Human || id == s.decider):
			return status.Error(codes.InvalidArgument, "the person filter names an agent; use the agent's owner")
		}
	}
	if _, exists := meter.LookupAccount(s.state.View, s.team); !exists && !s.team.IsZero() {
		return status.Errorf(codes.InvalidArgument, "no team or account has the ID %s", s.team)
	}
	return nil
}

// selectRange converts the time range and the cursor to indexes, and notes what was pruned or not recorded.
func (s *search) selectRange() (err error) {
	log, tenant, q, res := s.state.Log(), s.state.Tenant(), &s.query, s.res
	from, to := s.req.GetFromTimeNs(), cmp.Or(s.req.GetToTimeNs(), math.MaxInt64)
	if to <= from {
		return status.Error(codes.InvalidArgument, "the end of the time range must be after its start")
	}
	requests := []string{kind.Request}
	if from > 0 {
		if q.FromIndex, err = log.IndexOfKindsAt(tenant.Slot, from, requests); err != nil {
			return err
		}
	}
	if q.ToIndex, err = log.IndexOfKindsAt(tenant.Slot, to, requests); err != nil {
		return err
	}
	res.TotalEvents = q.ToIndex - q.FromIndex
	if err := s.noteUnrecorded(from, to, q.FromIndex); err != nil {
		return err
	}
	if cursor := s.req.GetCursor(); cursor != "" {
		var before uint64
		if _, err := fmt.Sscanf(cursor+"\n", cursorFormat+"\n", &before, &res.Matched, &res.Searched, &res.Hidden, &res.Erased); err != nil {
			return rpcarg.ErrCursor
		}
		q.ToIndex = min(q.ToIndex, before)
	}
	classes, err := log.Retention(tenant)
	for _, p := range classes {
		if p.Class == ledger.RetainApprovals && p.Pruned > 0 && p.Before > from {
			res.PrunedBeforeNs = p.Before
		}
	}
	return err
}

func (s *search) run(ctx context.Context) error {
	q, res, start := &s.query, s.res, s.query.ToIndex
	for n := 0; n < maxBatches && q.FromIndex < q.ToIndex && !s.full() && ctx.Err() == nil; n++ {
		err := s.readBatch()
		if errors.Is(err, ledger.ErrArchive) {
			if err = s.readUntilArchive(start); err == nil {
				break
			}
		}
		if err != nil {
			return err
		}
	}
	res.ReachedEvents = res.TotalEvents
	if q.ToIndex > q.FromIndex {
		res.ReachedEvents -= q.ToIndex - q.FromIndex
		res.NextCursor = fmt.Sprintf(cursorFormat, q.ToIndex, res.Matched, res.Searched, res.Hidden, res.Erased)
	}
	return nil
}

// readUntilArchive reads a failed batch call by call, because its newer calls can be on the node. It
// fails only if the search has not moved from start, so the next request reports the archive's error.
func (s *search) readUntilArchive(start uint64) (err error) {
	q := &s.query
	q.Limit = 1
	for n := 0; n < batchSize && err == nil && q.FromIndex < q.ToIndex && !s.full(); n++ {
		err = s.readBatch()
	}
	switch {
	case !errors.Is(err, ledger.ErrArchive):
		return err
	case q.ToIndex < start:
		return nil
	}
	return fmt.Errorf("older calls were not searched; start the search at a later date: %w", err)
}

func (s *search) full() bool {
	return len(s.res.Calls) >= rpcarg.PageSize(s.req.GetPageSize()) || s.bytes >= maxBytes
}

func (s *search) readBatch() error {
	page, err := s.state.Log().List(s.state.Tenant().Slot, s.query)
	if err != nil {
		return err
	}
	for _, e := range page.Events {
		if s.full() {
			s.query.ToIndex = e.Index + 1
			return nil
		}
		if err := s.examine(e); err != nil {
			return fmt.Errorf("search event %d: %w", e.Index, err)
		}
	}
	s.query.ToIndex = page.From // 0 after the last page
	return nil
}

// examine counts a call, and adds it to the response if it matches. It checks the reader's right
// before it reads the arguments, so no result, count or delay depends on hidden text.
func (s *search) examine(e *ledger.StoredEvent) error {
	if e.Leaf.Outcome.Code == verify.OutcomeExists || !s.inTeam(e.Leaf) { // the former repeats a request
		return nil
	}
	outcome, stored := s.outcome(e.Leaf)
	if byRole := s.reader.All || stored && s.reader.Requests; !byRole {
		if own, err := s.reader.Reads(e); err != nil || !own {
			s.res.Hidden++
			return err
		}
	}
	if !s.wants(e, outcome) {
		return nil
	}
	action, err := s.open(e)
	if err != nil {
		return err
	}
	if action.Parameters == nil && s.req.GetText()+s.req.GetPath()+s.req.GetWhere() != "" {
		s.res.Erased++
		return nil
	}
	s.res.Searched++
	if !s.matches(action, func() string { return s.originOf(e).Directory }) {
		return nil
	}
	from := s.originOf(e)
	if !Match(s.req.GetWhere(), strings.Join([]string{from.Repository, from.Branch, from.Directory, from.ClientAndVersion()}, "\n")) {
		return nil
	}
	s.res.Matched++
	s.res.Calls = append(s.res.Calls, s.describe(e, action, from, outcome))
	return nil
}

func (s *search) inTeam(leaf *verify.Leaf) bool {
	if s.team.IsZero() {
		return true
	}
	path, _, _ := meter.PathAt(s.state.View, cmp.Or(leaf.Account, s.state.Tenant().ID), leaf.Index)
	return slices.Contains(path, s.team)
}

// outcome also reports whether the call is stored as a request.
func (s *search) outcome(leaf *verify.Leaf) (name string, stored bool) {
	switch state, stored := oversight.StateOf(s.state.View, leaf.Index); {
	case stored:
		return state.String(), true
	case leaf.Outcome.Code.Accepted():
		return "allowed", false
	case leaf.Outcome.Code == verify.OutcomeDenied:
		return "denied", false
	}
	return "refused", false
}

// open returns a call's action with its arguments, which are nil if they are gone. They are masked before
// the search reads them, so that no result confirms a guess of a credential.
func (s *search) open(e *ledger.StoredEvent) (action display.Request, err error) {
	signed, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return action, err
	}
	body, err := kind.DecodeRequestBody(signed.Body)
	if err != nil {
		return action, err
	}
	action.Operation = body.Action.Operation
	if body.Action.Resource != "account:"+e.Leaf.Account.String() {
		action.Resource = body.Action.Resource
	}
	if !body.Action.Erasable() || !ledger.AddendaErased(s.state.View, e.Index) {
		action.Parameters = s.state.Arguments(e.Index, &body.Action)
	}
	s.bytes += len(action.Parameters)
	return action, nil
}

// originOf returns where a call ran, once open has decoded it.
func (s *search) originOf(e *ledger.StoredEvent) origin.Origin {
	signed, err := nhi.DecodeEvent(e.Payload)
	if err != nil || ledger.AddendaErased(s.state.View, e.Index) {
		return origin.Origin{}
	}
	body, err := kind.DecodeRequestBody(signed.Body)
	if err != nil {
		return origin.Origin{}
	}
	return origin.Decode(s.state.Addendum(e.Index, body.Memory))
}

// matches applies the filters on text. directory returns where the call started.
func (s *search) matches(a display.Request, directory func() string) bool {
	words, path := s.req.GetText(), s.req.GetPath()
	if words+path == "" {
		return true
	}
	values := Values(a.Parameters)
	return (path == "" || namesFile(path, a, values, directory)) && (words == "" || Match(words, a.Operation+"\n"+a.Resource+"\n"+values))
}

func (s *search) describe(e *ledger.StoredEvent, action display.Request, from origin.Origin, outcome string) *cretov1.ToolCall {
	leaf, decided := e.Leaf, s.decisionOf(e, outcome)
	call := &cretov1.ToolCall{
		Index: leaf.Index, TimeNs: leaf.Time, Operation: action.Operation, Summary: summarize(action),
		AgentId: leaf.Agent.String(), AgentName: s.state.Name(leaf.Agent), Outcome: outcome,
		Client: display.Line(from.Client), ClientVersion: display.Line(from.Version), Directory: display.Line(from.Directory),
		Repository: display.Line(from.Repository), Branch: display.Line(from.Branch), Decision: decided.name, Rules: decided.rules,
	}
	for _, person := range decided.people {
		call.DecidedBy = append(call.DecidedBy, s.state.Name(person))
	}
	// A refused event can name another agent's delegation.
	chain, err := registry.Walk(ledger.RegistryView(s.state.View), leaf.Link, s.state.NextIndex())
	if err == nil && chain[len(chain)-1].Link.Subject == leaf.Agent {
		call.PersonName = s.state.Name(chain[0].Link.Issuer)
	}
	return call
}

func summarize(action display.Request) string {
	if action.Parameters == nil {
		return "(arguments erased, expired or not stored)"
	}
	var members map[string]any // a struct would also accept "Command"
	if action.Operation == "tool.Bash" && json.Unmarshal(action.Parameters, &members) == nil {
		if command, ok := members["command"].(string); ok {
			return display.Excerpt(command, maxCommand)
		}
	}
	return display.Summarize(action).Action
}
