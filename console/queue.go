package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	queuePageSize  = kind.MaxBallots
	maxQueueReason = 160 // bytes
	exportScans    = 10  // of queueScanLimit requests each
)

type queuePage struct {
	All          bool   // every request, not only those that wait for the person
	View         string // "all", "owners" or ""
	Query        url.Values
	Filtered     bool
	Problem      string // with a filter
	States       []kind.State
	Count        string
	Rows         []queueRow
	NeedsPasskey bool // some rows could be decided after enrolling one

	First, Next string // pages
	truncated   bool   // an export would omit older requests
}

type queueRow struct {
	*oversight.Approval
	Summary                   display.Summary
	AgentName, Reason, Ballot string
	Omitted                   string // why the row cannot be selected although it may be waiting
	Confirmation              string // how the owner decided
	Sentence                  string // for CSV
	Status                    statusBadge
	Approvals, Required       uint32
}

// Selectable reports whether any row can be decided.
func (p *queuePage) Selectable() bool {
	return slices.ContainsFunc(p.Rows, func(row queueRow) bool { return row.Ballot != "" })
}

func (c *Console) showQueue(r *request) error {
	p := &queuePage{Query: r.Form}
	if view := r.Form.Get("view"); view == "all" || view == "owners" {
		p.All, p.View = true, view
	}
	for s := kind.StatePending; s <= kind.StateLapsed; s++ {
		p.States = append(p.States, s)
	}
	code := http.StatusOK
	filter, err := c.parseQueueFilter(r, p.All)
	if err == nil {
		err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
			state.BeginList(r.Context(), r.Human)
			for _, a := range p.selectPage(r, state, filter) {
				p.addRow(r, state, a)
			}
			return nil
		})
	} else if e := explain(err); e.Status == http.StatusBadRequest && !r.wantsCSV() {
		p.Problem, code, err = e.Message, e.Status, nil
	}
	if err != nil {
		return err
	}
	if r.wantsCSV() {
		return p.writeCSV(r)
	}
	p.Filtered = p.Problem != "" || filter != queueFilter{viewer: filter.viewer, owners: filter.owners, involving: filter.involving, waitingFor: filter.waitingFor}
	return c.render(r, "queue", page{Title: "Approvals", Section: "approvals", Status: code, Data: p})
}

// selectPage returns the requests to show, and sets the count and the links to other pages. Waiting
// requests are ordered by deadline, which no index has, so their pages are slices of one bounded list.
func (p *queuePage) selectPage(r *request, state *approvalapi.State, filter queueFilter) []*oversight.Approval {
	limit := queueScanLimit
	if p.All && !r.wantsCSV() {
		limit = queuePageSize
	}
	found, older := filter.list(state, limit)
	for scans := 1; r.wantsCSV() && older != 0 && scans < exportScans; scans++ {
		var more []*oversight.Approval
		filter.before = older
		more, older = filter.list(state, limit)
		found = append(found, more...)
	}
	state.LimitDeadlines(found...)
	if !p.All {
		slices.SortFunc(found, func(a, b *oversight.Approval) int {
			return cmp.Or(cmp.Compare(a.Deadline, b.Deadline), cmp.Compare(a.ID, b.ID))
		})
	}
	if r.wantsCSV() {
		if p.truncated = older != 0; p.truncated {
			return nil
		}
		return found
	}
	p.Count = plural(len(found), "request")
	if older != 0 && !p.All {
		p.Count = "The newest " + p.Count
	}
	link := func(before uint64, skip int) string {
		query := maps.Clone(r.Form)
		query.Set("before", strconv.FormatUint(before, 10))
		query.Set("skip", strconv.Itoa(skip))
		maps.DeleteFunc(query, func(name string, values []string) bool { return name != "q" && values[0] == "0" })
		return r.Path("/approvals?" + query.Encode())
	}
	skip, _ := strconv.Atoi(r.Form.Get("skip"))
	if skip < 0 || skip >= len(found) { // decided since the link was made
		skip = 0
	}
	if skip > 0 || filter.before != 0 {
		p.First = link(0, 0)
	}
	end := min(skip+queuePageSize, len(found))
	if end < len(found) {
		p.Next = link(filter.before, end)
	} else if older != 0 {
		p.Next = link(older, 0)
	}
	return found[skip:end]
}

func (p *queuePage) addRow(r *request, state *approvalapi.State, a *oversight.Approval) {
	shown := state.Displayed(a)
	omitted := state.Omitted()
	row := queueRow{
		Approval: a, Summary: display.Summarize(shown), AgentName: shown.Agent, Status: badgeOf(a),
		Omitted: unlisted(shown.Parameters, omitted), Confirmation: describeConfirmation(state, a),
	}
	if state.Voided(a) {
		row.Status = voidedBadge
	}
	orphaned := isOrphaned(state, a)
	if orphaned {
		row.Status = orphanedBadge
	}
	if row.Sentence = row.Summary.Sentence(); omitted > 0 {
		row.Sentence += " " + row.Omitted
	}
	row.Reason = display.Excerpt(state.Reason(a), maxQueueReason)
	if size := state.Omitted(); size > 0 {
		row.Reason = fmt.Sprintf("(%d bytes; open the request to read it)", size)
	}
	for _, chain := range a.Chains {
		required := chain.Steps[chain.Step].Approve
		row.Approvals, row.Required = row.Approvals+min(chain.Approvals, required), row.Required+required
	}
	if !orphaned && kind.HasID(a.Eligible, r.Human) && requiredAssurance(a, r.Human) == kind.AssurancePasskey && !r.HasPasskey() {
		p.NeedsPasskey = true
	}
	if !orphaned && r.bulkObstacle(a, row.Omitted) == "" {
		row.Ballot = formatBallot(a.Ballot())
	}
	p.Rows = append(p.Rows, row)
}

// describeConfirmation says how a request that was left to the agent's owner was decided.
func describeConfirmation(state *approvalapi.State, a *oversight.Approval) string {
	if a.Owner.IsZero() {
		return ""
	}
	owner := state.Name(a.Owner)
	switch {
	case a.Prompted:
		return "The agent's client reports that it asked " + owner
	case len(a.Votes) == 0:
		return "Left to " + owner
	case a.Votes[0].Standing:
		return owner + " always allows this"
	}
	return fmt.Sprintf("%s %s (%s)", owner, voteVerbs[a.Votes[0].Choice], strings.ToLower(assuranceLabels[a.Votes[0].Assurance]))
}

func (p *queuePage) writeCSV(r *request) error {
	if p.truncated {
		return failure(http.StatusBadRequest, "An export reads at most %d requests. Filter by agent or state, or run creto approval list.", exportScans*queueScanLimit)
	}
	var rows [][]string
	for _, row := range p.Rows {
		rows = append(rows, []string{
			strconv.FormatUint(row.ID, 10), row.Outcome(), row.AgentName, row.Action.Operation, row.Action.Resource,
			row.Sentence, row.Reason, csvTime(row.Created), csvTime(row.Deadline),
		})
	}
	return r.writeCSV("approvals", []string{"request", "outcome", "agent", "operation", "resource", "summary", "reason_unverified", "requested", "deadline"}, rows)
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

var (
	voidedBadge   = statusBadge{"Voided", "warning"}
	orphanedBadge = statusBadge{"Requester inactive", ""}
)

func badgeOf(a *oversight.Approval) statusBadge {
	if a.Budget != nil && a.State == kind.StateExecuted {
		return outcomeBadges[kind.StateApproved.String()]
	}
	if a.Prompted && a.State == kind.StateUnknown { // a client does not report that the owner declined
		return statusBadge{Label: "Not reported"}
	}
	return cmp.Or(outcomeBadges[a.Outcome()], statusBadge{Label: a.Outcome()})
}
