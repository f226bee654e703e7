package console

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"time"

	calls "github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

const (
	denialsPerPage = 50
	denialBatches  = 10 // that one page searches
	recentDays     = 7  // that Overview counts, including today

	// denialRead is the policy action that opens the arguments of denied calls.
	denialRead = "denial.read"
	denialRule = `@id("security-reads-denials")
permit (principal, action == Action::"` + denialRead + `", resource)
when { context.roles.contains("security") };`
)

type denialsPage struct {
	reportPage
	Rows    []denial
	Next    uint64 // the "before" of the next page, or 0
	Partial bool   // the search stopped before it had filled the page
	Unread  int    // rows that did not match, but whose arguments could not be searched

	Arguments       bool // the person can read those of every denial
	SecurityGranted bool // so can the security role
	Admin           bool // the person is a tenant admin
}

// Rule returns the rule that grants denialRead to the security role.
func (*denialsPage) Rule() string { return denialRule }

// permitsDenialRead reports whether a rule that names denialRead permits it to a person. A permit
// for every action does not count, so that an upgrade grants nothing.
func permitsDenialRead(b authz.Bundle, tenant, person nhi.ID, held roles.Set) bool {
	engine, err := authz.Compile(b)
	if err != nil {
		return false
	}
	d := engine.Decide(&authz.Request{
		PrincipalType: authz.TypeHuman, Principal: person.String(), Action: denialRead,
		ResourceType: authz.TypeAccount, Resource: tenant.String(),
		Context: map[string]authz.Value{authz.KeyRoles: oversight.RolesValue(held)},
	}, nil, nil, authz.Epochs{})
	return engine.NamesAction(&d, denialRead)
}

func (c *Console) showDenials(r *request) error {
	current, err := c.readPolicy(r)
	if err != nil {
		return err
	}
	p := &denialsPage{reportPage: reportPage{Query: r.Form}, Admin: r.Roles.Has(roles.TenantAdmin)}
	p.Arguments = r.Can(roles.EventAddenda) || permitsDenialRead(current.Bundle, r.Tenant, r.Human, r.Roles)
	p.SecurityGranted = p.Admin && permitsDenialRead(current.Bundle, r.Tenant, nhi.ID{}, ledger.BaseRoles(registry.Human)|roles.SetOf(roles.Security))
	code := http.StatusOK
	if err := c.searchDenials(r, p); err != nil {
		e := explain(err)
		if e.Status != http.StatusBadRequest {
			return err
		}
		p.Problem, code = e.Message, e.Status
	}
	if r.wantsCSV() && p.Problem == "" {
		return p.writeCSV(r)
	}
	return c.render(r, "denials", page{Title: "Denials", Section: "denials", Status: code, Data: p})
}

func (p *denialsPage) writeCSV(r *request) error {
	if p.Partial {
		return failure(http.StatusBadRequest, "An export reads about %d denials at most. Choose a shorter period.", maxExportedActions)
	}
	var rows [][]string
	for _, d := range p.Rows {
		rows = append(rows, []string{strconv.FormatUint(d.Index, 10), csvTime(d.Time), d.Owner.Name, d.Agent.Name, d.Action.String(), d.Cause, d.Note})
	}
	name := "denials"
	if p.Unread > 0 {
		name += "-some-not-searched"
	}
	return r.writeCSV(name, []string{"index", "time", "person", "agent", "action", "cause", "note"}, rows)
}

func (c *Console) searchDenials(r *request, p *denialsPage) error {
	search, err := r.searchText()
	if err != nil {
		return err
	}
	period, err := denialPeriod(r)
	if err != nil {
		return err
	}
	batches := denialBatches
	if r.wantsCSV() {
		batches, period.ToIndex = maxExportedActions/denialBatch, 0
	}
	for range batches {
		var batch []denial
		if batch, p.Next, err = c.readDenials(r, period, p.Arguments); err != nil {
			return err
		}
		for _, d := range batch {
			if search != "" && !calls.Match(search, strings.Join([]string{d.Agent.Name, d.Owner.Name, d.Action.String(), d.Cause, calls.Values(d.arguments)}, " ")) {
				if d.Note != "" {
					p.Unread++
				}
				continue
			}
			d.arguments, d.event, d.approval = nil, nil, nil // an export keeps many rows
			if len(p.Rows) == denialsPerPage && !r.wantsCSV() {
				p.Next = d.Index + 1
				return nil
			}
			p.Rows = append(p.Rows, d)
		}
		if period.ToIndex = p.Next; p.Next == 0 {
			return nil
		}
	}
	p.Partial = true
	return nil
}

// denialPeriod parses the first and the last day, in UTC, and the page's cursor.
func denialPeriod(r *request) (q ledger.Query, err error) {
	if q.ToIndex, err = strconv.ParseUint(cmp.Or(r.Form.Get("before"), "0"), 10, 53); err != nil {
		return q, failure(http.StatusBadRequest, "The parameter before must be the number of an event.")
	}
	for _, bound := range []struct {
		name string
		days int
		ns   *int64
	}{{"from", 0, &q.FromTime}, {"to", 1, &q.ToTime}} {
		if text := r.Form.Get(bound.name); text != "" {
			t, err := timeline.ParseTime(text, time.Unix(0, r.Now).UTC())
			if err != nil {
				return q, failure(http.StatusBadRequest, "%v.", err)
			}
			*bound.ns = t.AddDate(0, 0, bound.days).UnixNano()
		}
	}
	if q.ToTime != 0 && q.ToTime <= q.FromTime {
		return q, failure(http.StatusBadRequest, "The last day must not be before the first.")
	}
	return q, nil
}

type denialSummary struct {
	Count int
	From  string // the first day that is counted
	Days  int64
}

func (c *Console) summarizeDenials(r *request) (out denialSummary, err error) {
	from, _ := timeline.Day(time.Unix(0, r.Now).UTC().AddDate(0, 0, 1-recentDays))
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		// The overview must not depend on the archive, so it counts only days that the nodes have.
		archive, err := state.Log().ArchiveStatus(state.Tenant().Slot)
		if err != nil {
			return err
		}
		if archive.EvictedTo > 0 {
			last, err := state.Log().ArchivedSegment(state.Tenant().Slot, archive.EvictedTo-1)
			if err != nil {
				return err
			}
			if last.Segment.Last >= from.UnixNano() {
				_, from = timeline.Day(time.Unix(0, last.Segment.Last).UTC())
			}
		}
		count, err := c.countDenials(r, state, from.UnixNano())
		out = denialSummary{count, from.Format(time.DateOnly), 1 + (r.Now-from.UnixNano())/int64(24*time.Hour)}
		return err
	})
	return out, err
}
