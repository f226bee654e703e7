package report

import (
	"context"
	"net/url"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Activity is a page of sessions, or one step of a search of tool calls.
type Activity struct {
	activity.Search
	Rows []activity.Session
	Name func(nhi.ID) string // of the people and agents in Rows

	Outcomes, Decisions []string // of the filters
	details             bool     // the export has the decisions and origins
}

// Activity reads a period's sessions, or else its tool calls.
func (r *Reader) Activity(ctx context.Context, q url.Values, from, to int64, sessions bool) (a *Activity, err error) {
	a = &Activity{Outcomes: activity.Outcomes, Decisions: activity.Decisions, details: q.Get("details") != "", Search: activity.Search{
		Conn: r.conn, Tenant: r.tenant[:], From: from, To: to, Limit: pageSize, Cursor: q.Get("cursor"),
		Words: q.Get("q"), File: q.Get("file"), Where: q.Get("where"), Outcome: q.Get("outcome"),
		Decision: q.Get("decision"), Rule: strings.TrimSpace(q.Get("rule")), Book: strings.TrimSpace(q.Get("book")),
	}}
	err = a.Select(ctx, strings.TrimSpace(q.Get("person")), strings.TrimSpace(q.Get("decided_by")), strings.TrimSpace(q.Get("team")),
		func(ctx context.Context, name string) (nhi.ID, error) { return r.resolve(ctx, names.Identity, name) },
		func(ctx context.Context, name string) (nhi.ID, error) { return r.resolve(ctx, names.Account, name) })
	switch {
	case err != nil:
		return a, err
	case sessions:
		a.Rows, err = a.Sessions(ctx, r.cost)
		var ids []nhi.ID
		for _, s := range a.Rows {
			ids = append(ids, s.Person, s.Agent)
		}
		r.describeAll(ctx, names.Identity, ids)
		a.Name = func(id nhi.ID) string { return r.identityName(ctx, id) }
		return a, err
	case !exporting(q):
		return a, a.Step(ctx)
	}
	const maxExportedCalls = 250_000 // the rows are held in memory
	a.Cursor, a.Limit = "", maxExportedCalls+1
	err = a.Run(ctx, func(_, _ uint64) {})
	if ctx.Err() != nil || len(a.Calls) > maxExportedCalls {
		return a, InputError("This search is too large to export here. Narrow it, or run creto activity -o csv.")
	}
	return a, err
}

// Export returns the tool calls. The file's name says if some could not be searched.
func (a *Activity) Export(string) (*Export, error) {
	e := newExport("tool-calls")
	e.Header, e.Rows = a.CSV(a.details)
	if a.Last == nil {
		return nil, InputError("Sessions have no export. Run creto activity --sessions -o json.")
	} else if a.Last.Hidden+a.Last.Erased > 0 || a.Last.PrunedBeforeNs > 0 || len(a.Last.UnrecordedTeams) > 0 {
		e.Name += "-some-not-searched"
	}
	return e, nil
}

// Continues reports whether the page takes the next step by itself. It pauses after every pageSize matches.
func (a *Activity) Continues() bool {
	return a.Last != nil && int(a.Last.Matched%pageSize) >= len(a.Calls)
}

// Amount returns a session's cost for display.
func (*Activity) Amount(s activity.Session) (Amount, error) {
	cost, err := price.ParseAmount(s.Cost)
	return NewAmount(cost, s.Currency), err
}
