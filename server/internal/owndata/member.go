package owndata

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/owned"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
)

// Member is a person with the member role. A record is theirs if its delegation chain starts at
// them, so an agent that changes owner leaves its history with the earlier one. A manager also
// reads part of their teams' records; see memberteams.go.
type Member struct {
	ID nhi.ID
	// ReadsLeaves is set if another role lets the person read every leaf. A list of another person's
	// events is then refused, so that they ask without payloads and get all of it.
	ReadsLeaves bool

	set        *owned.Set // loaded by the rules that need it
	newestLink []byte     // the member's newest link to the holder in a ListCredentials request

	escalationsOf uint64       // the request whose escalations a ListEvents request selects, or 0
	leafOnly      bool         // a GetEvent request may read only the leaf
	teamEvent     *verify.Leaf // set if a GetEvent request may read the event only as a manager
	checkpoint    nhi.Digest   // the addendum that a GetEvent request may not read
}

// memberRules lists every method that the member role can call.
var memberRules = map[string]rule[*Member]{
	cretov1.EventService_Submit_FullMethodName:          nil, // signatures authorize the events
	cretov1.IdentityService_GetTenant_FullMethodName:    nil,
	cretov1.GatewayService_GetDimensions_FullMethodName: nil,
	cretov1.LedgerService_GetHeads_FullMethodName:       nil,
	cretov1.LedgerService_GetConsistency_FullMethodName: nil,

	cretov1.EventService_GetEvent_FullMethodName:   (*Member).getEventOrCause,
	cretov1.LedgerService_GetProof_FullMethodName:  (*Member).getEvent,
	cretov1.EventService_ListEvents_FullMethodName: typed((*Member).listEvents),
	cretov1.EventService_TailEvents_FullMethodName: typed((*Member).tailEvents),

	cretov1.IdentityService_GetIdentity_FullMethodName: typed((*Member).getIdentity),
	cretov1.IdentityService_GetKey_FullMethodName:      typed((*Member).getKey),
	cretov1.IdentityService_GetChain_FullMethodName:    typed((*Member).getChain),
	cretov1.NameService_LookupName_FullMethodName:      typed((*Member).getNames),
	cretov1.NameService_GetNames_FullMethodName:        typed((*Member).getNames),

	cretov1.IdentityService_ListIdentities_FullMethodName:    (*Member).loadForFilter, // by the handler
	cretov1.GatewayService_ListTokens_FullMethodName:         (*Member).loadForFilter, // by the handler
	cretov1.CredentialService_ListCredentials_FullMethodName: typed((*Member).listCredentials),

	cretov1.BudgetService_GetBudget_FullMethodName:  typed((*Member).getQuota),
	cretov1.MeterService_GetQuota_FullMethodName:    typed((*Member).getQuota),
	cretov1.CatalogService_GetMeter_FullMethodName:  filtered[*Member], // Filter leaves what it takes to write an amount
	cretov1.MeterService_QueryUsage_FullMethodName:  typed((*Member).queryUsage),
	cretov1.MeterService_StreamUsage_FullMethodName: typed((*Member).queryUsage),

	cretov1.CostService_QueryCost_FullMethodName:      typed((*Member).queryCost),
	cretov1.CostService_StreamCost_FullMethodName:     typed((*Member).queryCost),
	cretov1.BillingService_ListBooks_FullMethodName:   filtered[*Member],
	cretov1.InvoiceService_GetBookText_FullMethodName: typed((*Member).getBookText),
	cretov1.InferenceService_ListCalls_FullMethodName: (*Member).loadForFilter,

	cretov1.OversightService_GetApproval_FullMethodName:     typed((*Member).getApproval),
	cretov1.OversightService_AwaitApproval_FullMethodName:   typed((*Member).getApproval),
	cretov1.ApprovalService_DescribeApproval_FullMethodName: typed((*Member).getApproval),
	cretov1.OversightService_ListApprovals_FullMethodName:   typed((*Member).listApprovals),
	cretov1.ApprovalService_GetControls_FullMethodName:      filtered[*Member], // by the handler
	cretov1.ToolService_PrepareApproval_FullMethodName:      typed((*Member).prepareApproval),

	cretov1.EvidenceService_GetApprovalEvidence_FullMethodName: typed((*Member).getApprovalEvidence),
	cretov1.ActivityService_SearchToolCalls_FullMethodName:     typed((*Member).searchToolCalls),

	cretov1.SandboxService_GetSandbox_FullMethodName:                typed((*Member).getSandbox),
	cretov1.SandboxSessionService_ListSandboxSamples_FullMethodName: typed((*Member).getSandbox),

	cretov1.RunService_ListRuns_FullMethodName:    filtered[*Member], // by the handler
	cretov1.RunService_GetRun_FullMethodName:      filtered[*Member], // by the handler
	cretov1.RunService_ReadRunWork_FullMethodName: filtered[*Member], // by the handler
}

// Authorize implements [Viewer].
func (m *Member) Authorize(s State, method string, req any) (bool, error) {
	return authorize(memberRules, m, m.ID, s, method, req)
}

func (m *Member) load(s State) *owned.Set {
	if m.set == nil {
		m.set = owned.LoadVisible(s.View, m.ID, s.Now)
	}
	return m.set
}

func (m *Member) loadForFilter(s State, _ any) (bool, error) { return m.load(s) != nil, nil }

func (m *Member) hasLink(s State, link []byte) bool {
	return len(link) == len(nhi.LinkID{}) && owned.HasLink(s.View, m.ID, nhi.LinkID(link))
}

func (m *Member) hasIdentity(s State, id nhi.ID) bool { return id == m.ID || m.load(s).Agents[id] }

// ReadsEvent implements [Viewer]. A member reads the events under their delegations, those that the
// log lists under their name, and the approval requests that involve them, with the agent's comments.
// They also read the templates, and what nodes report about their sandboxes.
func (m *Member) ReadsEvent(s State, e *ledger.StoredEvent) (bool, error) {
	if m.hasLink(s, e.Leaf.Link[:]) || (e.Leaf.Kind == approvalkind.Request || e.Leaf.Kind == approvalkind.BudgetRequest) && m.isInvolved(s, e.Index) || m.isAgentComment(s, e) || m.isOwnAct(e.Leaf, e.Payload) {
		return true, nil
	}
	if isSandboxEvent(e, func(claim uint64) bool { return m.hasSandbox(s, claim) }) {
		return true, nil
	}
	page, err := s.Snapshot.List(s.Tenant().Slot, ledger.Query{Human: m.ID, FromIndex: e.Index, ToIndex: e.Index + 1})
	return err == nil && len(page.Events) > 0, err
}

func (m *Member) getEvent(s State, req any) (bool, error) {
	r, ok := req.(interface{ GetIndex() uint64 })
	if !ok || r.GetIndex() >= s.NextIndex() {
		return false, nil
	}
	e, err := s.Snapshot.Event(s.Tenant().Slot, r.GetIndex())
	if errors.Is(err, ledger.ErrNotFound) || errors.Is(err, ledger.ErrPruned) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return m.ReadsEvent(s, e)
}

func (m *Member) hasSandbox(s State, claim uint64) bool {
	i, ok := sandbox.Get(s.View, claim)
	return ok && m.hasLink(s, i.Link[:])
}

func (m *Member) getSandbox(s State, r interface{ GetClaim() uint64 }) bool {
	return m.hasSandbox(s, r.GetClaim())
}

func (m *Member) prepareApproval(_ State, r *cretov1.PrepareApprovalRequest) bool {
	return idOf(r.GetAgent()) == m.ID
}

func (m *Member) searchToolCalls(_ State, r *cretov1.SearchToolCallsRequest) bool {
	return narrow(&r.Owner, m.ID)
}

func (m *Member) listEvents(s State, r *cretov1.ListEventsRequest) bool {
	r.Filter = cmp.Or(r.Filter, new(cretov1.EventFilter))
	return m.allowEscalations(s, r.Filter) || m.narrowEvents(s, r.Filter)
}

func (m *Member) tailEvents(s State, r *cretov1.TailEventsRequest) bool {
	r.Filter = cmp.Or(r.Filter, new(cretov1.EventFilter))
	return m.narrowEvents(s, r.Filter)
}

// narrowEvents selects the events that the log lists under the member. That list lacks the ledger's
// own events that a timer or another person caused, so a search for an agent or for such a kind
// is left as it is, and Filter checks each event's delegation. So is a manager's search for a
// session or an outcome, which can find their teams' events.
func (m *Member) narrowEvents(s State, f *cretov1.EventFilter) bool {
	byAgent := len(f.GetAgent()) > 0
	switch {
	case byAgent && !m.hasIdentity(s, idOf(f.GetAgent())), len(f.GetRoot()) > 0 && !m.hasLink(s, f.GetRoot()):
		return false
	case byAgent && m.ReadsLeaves && !m.load(s).TeamOf(idOf(f.GetAgent()), nhi.LinkID{}).IsZero():
		return false
	case len(f.GetHuman()) > 0:
	case byAgent || strings.HasPrefix(f.GetKind(), "system."):
		return m.load(s) != nil
	case f.GetSession()+f.GetOutcome() != "" && len(owned.ManagedTeams(s.View, m.ID)) > 0 && m.load(s).IsManager():
		return true
	}
	return narrow(&f.Human, m.ID)
}

func (m *Member) getIdentity(s State, r *cretov1.GetIdentityRequest) bool {
	return m.hasIdentity(s, idOf(r.GetId()))
}

func (m *Member) getKey(s State, r *cretov1.GetKeyRequest) bool {
	if len(r.GetKeyId()) != len(nhi.KeyID{}) {
		return false
	}
	if m.isRequestKey(s, r) {
		return true
	}
	key, err := registry.ResolveKey(ledger.RegistryView(s.View), nhi.KeyID(r.GetKeyId()), s.NextIndex())
	return err == nil && m.hasIdentity(s, key.Owner)
}

func (m *Member) getChain(s State, r *cretov1.GetChainRequest) bool {
	return m.hasLink(s, r.GetLinkId()) || m.load(s).SeesLink(linkOf(r.GetLinkId()))
}

func (m *Member) getNames(s State, r interface{ GetKind() string }) bool {
	return names.Kind(r.GetKind()) != names.Customer && m.load(s) != nil
}

type quotaRequest interface {
	GetAccount() []byte
	GetLinkId() []byte
}

// getQuota allows an account of the member's teams, or one that a valid delegation of theirs names.
// With a valid link, it also allows the root account, whose limits apply to every agent.
func (m *Member) getQuota(s State, r quotaRequest) bool {
	set, account, link := m.load(s), idOf(r.GetAccount()), r.GetLinkId()
	if len(link) == 0 {
		return set.LiveAccounts[account]
	}
	root := len(r.GetAccount()) == 0 || account == s.Tenant().ID
	return (root || set.LiveAccounts[account]) && slices.ContainsFunc(set.LiveLinks, func(id nhi.LinkID) bool { return bytes.Equal(id[:], link) })
}

func (m *Member) queryUsage(s State, r *cretov1.QueryUsageRequest) bool {
	return m.narrowSpend(s, &r.Account, &r.Owner, r.GetAgent(), r.GetLinkId())
}

// queryCost allows only stored books, for the reason that [Owner.queryCost] gives.
func (m *Member) queryCost(s State, r *cretov1.QueryCostRequest) bool {
	return r.GetBook() == "" && m.narrowSpend(s, &r.Account, &r.Owner, r.GetAgent(), r.GetLinkId())
}

func (m *Member) getBookText(s State, r *cretov1.GetBookTextRequest) bool {
	leaf, ok := pricedCall(s, r)
	return ok && m.hasLink(s, leaf.Link[:])
}

func (m *Member) isInvolved(s State, request uint64) bool {
	a, ok := oversight.GetApproval(s.View, request)
	return ok && a.Involves(m.ID)
}

func (m *Member) getApproval(s State, r interface{ GetRequestId() uint64 }) bool {
	return m.isInvolved(s, r.GetRequestId())
}

// getApprovalEvidence allows the member's own requests, but not those that ask them.
func (m *Member) getApprovalEvidence(s State, r *cretov1.GetApprovalEvidenceRequest) bool {
	a, ok := oversight.GetApproval(s.View, r.GetRequestId())
	return ok && (a.Agent == m.ID || m.hasLink(s, a.Link[:]))
}

func (m *Member) listApprovals(_ State, r *cretov1.ListApprovalsRequest) bool {
	return (len(r.GetEligible()) == 0 || idOf(r.GetEligible()) == m.ID) && narrow(&r.Involving, m.ID)
}

// Filter implements [Viewer].
func (m *Member) Filter(req, resp any) bool {
	switch r := resp.(type) {
	case *cretov1.EventView:
		return !m.hidesEvent(req, r)
	case *cretov1.GetEventResponse:
		r.Event = m.redactEvent(r.GetEvent())
	case *cretov1.ListEventsResponse:
		r.Events = slices.DeleteFunc(r.Events, func(e *cretov1.EventView) bool { return m.hidesEvent(req, e) })
	case *cretov1.ListCallsResponse:
		r.Calls = slices.DeleteFunc(r.Calls, m.hidesCall)
	case *cretov1.ListCredentialsResponse:
		m.filterCredentials(r)
	case *cretov1.LookupNameResponse:
		r.Partial = true
		r.Matches = slices.DeleteFunc(r.Matches, func(o *cretov1.NamedObject) bool { return !m.set.CanName(idOf(o.GetId())) })
	case *cretov1.GetNamesResponse:
		r.Partial = true
		for i, o := range r.Objects {
			if id := idOf(o.GetId()); !m.set.CanName(id) {
				r.Objects[i] = &cretov1.NamedObject{Id: o.GetId(), Label: id.String()}
			}
		}
	case *cretov1.ListBooksResponse:
		for _, b := range r.GetBooks() {
			b.ProposedBy, b.ActivatedBy = nil, nil
		}
	case *cretov1.QueryCostResponse, *cretov1.GetQuotaResponse, *cretov1.GetMeterResponse:
		return Owner{ID: m.ID}.Filter(req, resp)
	}
	return true
}

// hidesEvent reports whether a list must omit an event. It redacts one that only a manager sees.
func (m *Member) hidesEvent(req any, e *cretov1.EventView) bool {
	if r, ok := req.(interface{ GetFilter() *cretov1.EventFilter }); ok && idOf(r.GetFilter().GetHuman()) == m.ID {
		return false
	}
	leaf, err := verify.DecodeLeaf(e.GetLeaf())
	switch {
	case err != nil:
		return true
	case m.escalationsOf != 0 && escalatedRequest(leaf) == m.escalationsOf:
		return false
	case leaf.Agent == m.ID || m.set.Links[leaf.Link] || m.isOwnAct(leaf, e.GetPayload()):
		return false
	case m.isTeamEvent(leaf):
		redactForManager(e, leaf)
		return false
	}
	return true
}

// isOwnAct reports whether a node signed an event for the member, such as a sign-in or a vote.
func (m *Member) isOwnAct(leaf *verify.Leaf, payload []byte) bool {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil || !leaf.Outcome.Code.Accepted() {
		return false
	}
	body, err := approvalkind.DecodeBody(ev.Kind, ev.Body)
	switch b := body.(type) {
	case *approvalkind.SessionBody:
		return err == nil && b.Human == m.ID
	case *approvalkind.BudgetRequestBody:
		return err == nil && b.Human == m.ID
	}
	act, ok := body.(approvalkind.Act)
	return err == nil && ok && act.Actor().Assurance != 0 && act.Actor().Human == m.ID
}
