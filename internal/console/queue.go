package console

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	queuePageSize = kind.MaxBallots
	// queueScanLimit bounds the requests that one page reads while it looks for matches.
	queueScanLimit = 500
)

func (c *Console) approvalRoutes() {
	readers := func(h handler) handler {
		return func(r *request) error {
			if !r.CanOpen(roles.ApprovalRead) {
				return errForbidden
			}
			if r.PathValue("id") == "" {
				return h(r)
			}
			id, err := r.pathID()
			if err == nil {
				err = c.checkRequests(r, id)
			}
			if err != nil {
				return err
			}
			return h(r)
		}
	}
	c.private("GET /approvals", readers(c.showQueue))
	c.private("POST /approvals", readers(c.decideMany))
	c.private("GET /approvals/{id}", readers(c.showApproval))
	c.private("POST /approvals/{id}/decide", readers(c.decideOne))
	c.private("POST /approvals/{id}/comment", readers(c.commentOnApproval))
	c.private("POST /approvals/{id}/review", readers(c.reviewApproval))
	c.private("GET /approvals/{id}/evidence", readers(c.downloadEvidence))
}

// queueFilter selects requests. Zero fields select everything.
type queueFilter struct {
	involving  nhi.ID
	waitingFor nhi.ID
	state      kind.State
	agent      nhi.ID
	operation  string
	before     uint64
}

func (f *queueFilter) matches(a *oversight.Approval) bool {
	return (f.waitingFor.IsZero() || kind.HasID(a.Eligible, f.waitingFor)) && (f.state == 0 || a.State == f.state) &&
		(f.agent.IsZero() || a.Agent == f.agent) && (f.operation == "" || a.Action.Operation == f.operation)
}

// list returns one page, newest first, and the next page's cursor or 0. It reads one index and
// filters the rest itself, so that queueScanLimit bounds its cost.
func (f *queueFilter) list(v ledger.View) (found []*oversight.Approval, next uint64) {
	q := oversight.ListQuery{Before: f.before, Limit: queuePageSize + 1, Involving: f.involving}
	switch {
	case !f.agent.IsZero() && f.state == 0 && f.waitingFor.IsZero():
		q.Agent = f.agent
	case !f.waitingFor.IsZero():
		q.Human, q.State = f.waitingFor, kind.StatePending
	default:
		q.State = f.state
	}
	for scanned := 0; scanned < queueScanLimit; scanned += q.Limit {
		var batch []*oversight.Approval
		batch, q.Before = oversight.ListApprovals(v, q)
		short := len(batch) < q.Limit // the list has ended, or the query has read its maximum
		found = append(found, slices.DeleteFunc(batch, func(a *oversight.Approval) bool { return !f.matches(a) })...)
		if len(found) > queuePageSize {
			return found[:queuePageSize], found[queuePageSize-1].ID
		}
		if q.Before == 0 || short {
			break
		}
	}
	return found, q.Before
}

type queuePage struct {
	All           bool // every request, not only those that wait for the person
	Query         url.Values
	Filtered      bool
	Problem       string // with a filter
	States        []kind.State
	Agents        []string
	Rows          []queueRow
	NeedsPasskey  bool // some rows could be decided after enrolling one
	Newest, Older string
}

type queueRow struct {
	*oversight.Approval
	AgentName, Summary, Ballot string
	Omitted                    string // why there is no summary; the row then cannot be selected
	Status                     statusBadge
	Approvals, Required        uint32
}

// Selectable reports whether any row can be decided.
func (p *queuePage) Selectable() bool {
	return slices.ContainsFunc(p.Rows, func(row queueRow) bool { return row.Ballot != "" })
}

func (c *Console) showQueue(r *request) error {
	p := &queuePage{All: r.Form.Get("view") == "all", Query: r.Form}
	for s := kind.StatePending; s <= kind.StateLapsed; s++ {
		p.States = append(p.States, s)
	}
	code := http.StatusOK
	filter, err := c.parseQueueFilter(r, p.All)
	if err == nil {
		err = c.loadQueue(r, filter, p)
	} else if e := explain(err); e.Status == http.StatusBadRequest {
		p.Problem, code, err = e.Message, e.Status, nil
	}
	if err == nil && !r.scripted() {
		p.Agents, err = c.agentSuggestions(r)
	}
	if err != nil {
		return err
	}
	p.Filtered = p.Problem != "" || filter != queueFilter{involving: filter.involving, waitingFor: filter.waitingFor}
	return c.render(r, "queue", page{Title: "Approvals", Section: "approvals", Status: code, Data: p})
}

func (c *Console) parseQueueFilter(r *request, all bool) (f queueFilter, err error) {
	f.involving, f.operation = r.requestsOf(), strings.TrimSpace(r.Form.Get("operation"))
	if !all {
		f.waitingFor = r.Human
	}
	if name := r.Form.Get("state"); name != "" {
		var ok bool
		if f.state, ok = kind.ParseState(name); !ok {
			return f, failure(http.StatusBadRequest, "%q is not a request state.", name)
		}
	}
	if f.before, err = strconv.ParseUint(cmp.Or(r.Form.Get("before"), "0"), 10, 63); err != nil {
		return f, failure(http.StatusBadRequest, "The page cursor is not a request number.")
	}
	if name := strings.TrimSpace(r.Form.Get("agent")); name != "" {
		f.agent, err = c.resolveIdentity(r, name)
	}
	return f, err
}

func (c *Console) loadQueue(r *request, filter queueFilter, p *queuePage) error {
	return c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		found, next := filter.list(state.View)
		agents := make(map[nhi.ID]string)
		for _, a := range found {
			if agents[a.Agent] == "" {
				agents[a.Agent] = identityName(state, a.Agent)
			}
			row := queueRow{Approval: a, AgentName: agents[a.Agent], Status: badgeOf(a)}
			if err := row.setParameters(state); err != nil {
				return err
			}
			for _, chain := range a.Chains {
				required := chain.Steps[chain.Step].Approve
				row.Approvals, row.Required = row.Approvals+min(chain.Approvals, required), row.Required+required
			}
			if kind.HasID(a.Eligible, r.Human) {
				least := requiredAssurance(a, r.Human)
				p.NeedsPasskey = p.NeedsPasskey || least == kind.AssurancePasskey && !r.HasPasskey()
				if least <= r.assurance() && !isQuestion(a) && row.Omitted == "" {
					row.Ballot = formatBallot(a.Ballot())
				}
			}
			p.Rows = append(p.Rows, row)
		}
		query := maps.Clone(r.Form)
		if query.Del("before"); filter.before != 0 {
			p.Newest = r.Path("/approvals?" + query.Encode())
		}
		if query.Set("before", strconv.FormatUint(next, 10)); next != 0 {
			p.Older = r.Path("/approvals?" + query.Encode())
		}
		return nil
	})
}

// statusBadge is a label with the class of its color.
type statusBadge struct{ Label, Class string }

var outcomeBadges = map[string]statusBadge{
	"pending":   {"Pending", "warning"},
	"approved":  {"Approved", "success"},
	"denied":    {"Denied", "danger"},
	"edited":    {"Change suggested", "info"},
	"responded": {"Responded", "info"},
	"expired":   {"Expired", ""},
	"cancelled": {"Cancelled", ""},
	"withdrawn": {"Withdrawn", ""},
	"claimed":   {"Running", "info"},
	"executed":  {"Executed", "success"},
	"failed":    {"Failed", "danger"},
	"unknown":   {"Outcome unknown", "danger"},
	"lapsed":    {"Lapsed", ""},
}

func badgeOf(a *oversight.Approval) statusBadge {
	return cmp.Or(outcomeBadges[a.Outcome()], statusBadge{Label: a.Outcome()})
}
