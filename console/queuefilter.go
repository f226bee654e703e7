package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	calls "github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
)

// queueScanLimit bounds the requests that one page or export reads.
const queueScanLimit = 1000

// queueFilter selects requests. Zero fields select all that ask approvers.
type queueFilter struct {
	viewer     nhi.ID
	owners     bool // the requests left to owners; otherwise, of those, only the viewer's pending ones
	involving  nhi.ID
	waitingFor nhi.ID
	state      kind.State
	usable     bool // only those whose approval could take effect
	agent      nhi.ID
	operation  string
	search     string
	before     uint64
}

func (c *Console) parseQueueFilter(r *request, all bool) (f queueFilter, err error) {
	f.involving, f.operation = r.requestsOf(), strings.TrimSpace(r.Form.Get("operation"))
	f.viewer, f.owners = r.Human, r.Form.Get("view") == "owners"
	if f.search, err = r.searchText(); err != nil {
		return f, err
	}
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

func (r *request) searchText() (string, error) {
	search := strings.TrimSpace(r.Form.Get("q"))
	if len(search) > 200 {
		return "", failure(http.StatusBadRequest, "The search is longer than 200 bytes.")
	}
	return search, nil
}

func (f *queueFilter) matches(state *approvalapi.State, a *oversight.Approval) bool {
	inView := f.owners != a.Owner.IsZero() || a.Owner == f.viewer && a.State == kind.StatePending
	waits := f.waitingFor.IsZero() || kind.HasID(a.Eligible, f.waitingFor) && !isOrphaned(state, a)
	return inView && waits && (f.state == 0 || a.State == f.state) &&
		(f.agent.IsZero() || a.Agent == f.agent) && (f.operation == "" || a.Action.Operation == f.operation) &&
		(f.search == "" || calls.Match(f.search, requestSearchText(state, a))) && (!f.usable || isUsable(state, a))
}

func requestSearchText(state *approvalapi.State, a *oversight.Approval) string {
	text := state.Name(a.Agent) + " " + a.Action.Operation + " #" + strconv.FormatUint(a.ID, 10) + " " + a.ShortCode
	if !strings.HasPrefix(a.Action.Resource, "account:") {
		text += " " + a.Action.Resource
	}
	text += " " + state.Summary(a).Action + " " + display.Excerpt(state.Reason(a), maxQueueReason)
	state.Omitted() // or the first row would report what the search left out
	return text
}

// list returns up to limit requests, newest first, and the cursor of the older ones or 0. It reads one
// index and filters the rest itself, so that queueScanLimit bounds its cost.
func (f *queueFilter) list(state *approvalapi.State, limit int) (found []*oversight.Approval, next uint64) {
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
		batch, q.Before = oversight.ListApprovals(state.View, q)
		short := len(batch) < q.Limit // the list has ended, or the query has read its maximum
		found = append(found, slices.DeleteFunc(batch, func(a *oversight.Approval) bool { return !f.matches(state, a) })...)
		if len(found) > limit {
			return found[:limit], found[limit-1].ID
		}
		if q.Before == 0 || short {
			break
		}
	}
	return found, q.Before
}
