package console

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/timeline"
)

// maxExportedActions limits a CSV file, which is built within one request's timeout.
const maxExportedActions = 10_000

// activity is the data of the Timeline page.
type activity struct {
	reportPage
	reader *timeline.Reader
	query  timeline.Query

	Subject     timeline.Part // zero if only a session is selected
	Session     string
	Zone        *time.Location
	Day         time.Time // the start of the day that is shown, if one is
	Today       time.Time
	Page        *timeline.Page // nil without a subject
	Days        []activityDay
	Totals      *activityTotals // nil if the page has only a part of the period
	MySandboxes []timeline.Row  // the person's latest, on the page without a subject
}

type activityDay struct {
	Date time.Time
	Rows []activityRow
}

type activityRow struct {
	*timeline.Row
	Amounts []activityAmount
}

type activityAmount struct {
	Amount   report.Amount
	Currency string
}

type activityTotals struct {
	*timeline.Totals
	Amounts []activityAmount
}

func activityAmounts(costs timeline.Costs) (list []activityAmount) {
	for _, currency := range slices.Sorted(maps.Keys(costs)) {
		list = append(list, activityAmount{report.NewAmount(costs[currency], currency), currency})
	}
	return list
}

// Tone returns the class of the row's badge.
func (r activityRow) Tone() string {
	switch r.Status {
	case timeline.Refused, "denied", "failed":
		return "danger"
	case timeline.Unresolved, "unknown", "pending", "flagged":
		return "warning"
	case timeline.Running, "approved":
		return "info"
	}
	return ""
}

// OnDay returns the query string of a day's timeline. The day is relative to t.
func (a *activity) OnDay(t time.Time, days int) string {
	date := time.Date(t.Year(), t.Month(), t.Day()+days, 12, 0, 0, 0, time.UTC).Format(time.DateOnly)
	return a.With("day", date, "from", "", "to", "", "start", "", "before", "")
}

// IsDay reports whether the page shows the day that is some days after today.
func (a *activity) IsDay(days int) bool {
	return !a.Day.IsZero() && a.OnDay(a.Day, 0) == a.OnDay(a.Today, days)
}

// Period describes what the page covers.
func (a *activity) Period() string {
	const layout = "Jan 2, 2006, 15:04"
	switch q := a.query; {
	case !a.Day.IsZero():
		return a.Day.Format("Monday, January 2, 2006")
	case !q.From.IsZero() && !q.To.IsZero():
		return q.From.In(a.Zone).Format(layout) + " to " + q.To.In(a.Zone).Format(layout)
	case !q.From.IsZero():
		return "From " + q.From.In(a.Zone).Format(layout)
	case !q.To.IsZero():
		return "Before " + q.To.In(a.Zone).Format(layout)
	case q.Before != 0:
		return fmt.Sprintf("Just before event %d, newest first", q.Before)
	case q.Start != 0:
		return fmt.Sprintf("From event %d, newest first", q.Start)
	}
	return "All actions"
}

// HasTotals reports whether the page is about a period or a session, and not about a position.
func (a *activity) HasTotals() bool { return a.Session != "" || !a.query.From.IsZero() }

// BodiesHidden reports whether the person's roles withheld the events' bodies.
func (a *activity) BodiesHidden() bool { return a.reader.BodiesHidden }

func (c *Console) activityPage(r *request) error {
	a, err := c.parseActivity(r)
	switch {
	case err != nil || !a.hasSubject():
	case r.wantsCSV():
		return a.writeCSV(r)
	default:
		err = a.read(r)
	}
	p := page{Title: "Timeline", Section: "timeline", Data: a}
	if err != nil {
		e := explain(err)
		if e.Status != http.StatusBadRequest {
			return err
		}
		p.Status, a.Problem = e.Status, e.Message
	}
	if a.Page == nil {
		if a.MySandboxes, err = a.reader.LatestSandboxes(r.Context(), r.Human); err != nil {
			return err
		}
	}
	a.NamesHidden = a.reader.NamesHidden
	return c.render(r, "activity", p)
}

// activityTotals sums a period that has several pages. The page loads it afterwards, so that a busy
// day opens as fast as a quiet one.
func (c *Console) activityTotals(r *request) error {
	a, err := c.parseActivity(r)
	if err != nil || !a.hasSubject() {
		return cmp.Or[error](err, errNotFound)
	}
	a.query.Start = 0
	totals, err := a.reader.Totals(r.Context(), a.query)
	if err != nil {
		return activityError(err)
	}
	a.Totals = &activityTotals{totals, activityAmounts(totals.Cost)}
	return c.render(r, "activity#totals", page{Section: "timeline", Data: a})
}

func (a *activity) hasSubject() bool { return !a.query.Identity.IsZero() || a.Session != "" }

func activityError(err error) error {
	if errors.Is(err, timeline.ErrSessionHidden) {
		return failure(http.StatusForbidden, "Your roles do not permit finding a session. The developer, auditor and investigator roles do.")
	}
	return err
}

// parseActivity returns the page's data also with an error.
func (c *Console) parseActivity(r *request) (*activity, error) {
	a := &activity{
		reportPage: reportPage{Query: r.Form}, reader: &timeline.Reader{Conn: c.cfg.Conn, Tenant: r.Tenant, OmitLarge: true},
		Session: strings.TrimSpace(r.Form.Get("session")),
	}
	if a.query.Session = a.Session; len(a.Session) > timeline.MaxSession || !utf8.ValidString(a.Session) {
		return a, failure(http.StatusBadRequest, "A session ID is text of at most %d bytes.", timeline.MaxSession)
	}
	if name := strings.TrimSpace(cmp.Or(r.Form.Get("agent"), r.Form.Get("person"))); name != "" {
		if err := c.selectSubject(r, a, name); err != nil {
			return a, err
		}
	}
	if !a.hasSubject() {
		return a, nil
	}
	for _, index := range []struct {
		name string
		to   *uint64
	}{{"start", &a.query.Start}, {"before", &a.query.Before}} {
		var err error
		if *index.to, err = strconv.ParseUint(cmp.Or(r.Form.Get(index.name), "0"), 10, 53); err != nil {
			return a, failure(http.StatusBadRequest, "The parameter %s must be the number of an event.", index.name)
		}
	}
	return a, a.selectPeriod(r)
}

func (c *Console) selectSubject(r *request, a *activity, name string) error {
	id, found, err := c.findIdentity(r, name)
	if err != nil {
		return err
	}
	if !found {
		return failure(http.StatusBadRequest, "No agent or person that you can see is named %q. Check the name, or enter an ID.", name)
	}
	subject, exists, err := a.reader.Identity(r.Context(), id)
	if err != nil || !exists {
		return cmp.Or[error](err, errNotFound)
	}
	a.Subject, a.query.Identity = subject, id
	return nil
}

// selectPeriod defaults to the day of the last action. Pages use UTC. An export uses the zone
// that it names, or else the tenant's.
func (a *activity) selectPeriod(r *request) (err error) {
	var zone string
	if r.wantsCSV() {
		zone = cmp.Or(strings.TrimSpace(r.Form.Get("zone")), r.Zone)
	}
	if a.Zone, err = timeline.Zone(zone); err != nil {
		return failure(http.StatusBadRequest, "%v.", err)
	}
	a.Today = time.Unix(0, r.Now).In(a.Zone)
	q, linked := &a.query, a.Today
	if r.Form.Get("zone") == "" { // other pages link to a range in UTC
		linked = linked.UTC()
	}
	var day time.Time
	for _, field := range []struct {
		name string
		to   *time.Time
		now  time.Time
	}{{"day", &day, a.Today}, {"from", &q.From, linked}, {"to", &q.To, linked}} {
		if text := r.Form.Get(field.name); text != "" {
			if *field.to, err = timeline.ParseTime(text, field.now); err != nil {
				return failure(http.StatusBadRequest, "%v.", err)
			}
		}
	}
	if !q.To.IsZero() && !q.To.After(q.From) {
		return failure(http.StatusBadRequest, "The end must be after the start.")
	}
	if day.IsZero() && *q == (timeline.Query{Identity: q.Identity}) {
		if day, err = a.reader.Latest(r.Context(), *q); err != nil {
			return err
		}
		day = cmp.Or(day, a.Today)
	}
	if !day.IsZero() {
		q.From, q.To = timeline.Day(day.In(a.Zone))
		a.Day = q.From
		a.Query.Set("day", a.Day.Format(time.DateOnly)) // so that the other pages stay on it
	}
	return nil
}

func (a *activity) read(r *request) error {
	page, err := a.reader.Page(r.Context(), a.query)
	if err != nil {
		return activityError(err)
	}
	if a.Page = page; !a.HasTotals() { // the actions next to the position come first
		slices.Reverse(page.Rows)
	}
	for i := range page.Rows {
		row := &page.Rows[i]
		if date, _ := timeline.Day(row.Time); len(a.Days) == 0 || !a.Days[len(a.Days)-1].Date.Equal(date) {
			a.Days = append(a.Days, activityDay{Date: date})
		}
		day := &a.Days[len(a.Days)-1]
		day.Rows = append(day.Rows, activityRow{row, activityAmounts(row.Cost)})
	}
	if page.Earlier == 0 && page.Later == 0 {
		totals := new(timeline.Totals)
		totals.Add(page.Rows)
		a.Totals = &activityTotals{totals, activityAmounts(totals.Cost)}
	}
	return nil
}

// writeCSV exports the whole period, or the page if it has no period.
func (a *activity) writeCSV(r *request) error {
	var rows [][]string
	add := func(p *timeline.Page) bool {
		for i := range p.Rows {
			rows = append(rows, p.Rows[i].CSV())
		}
		return len(rows) <= maxExportedActions
	}
	if a.HasTotals() {
		a.query.Start = 0
		if err := a.reader.Each(r.Context(), a.query, add); err != nil {
			return activityError(err)
		}
	} else if p, err := a.reader.Page(r.Context(), a.query); err != nil {
		return activityError(err)
	} else {
		add(p)
	}
	if len(rows) > maxExportedActions {
		return failure(http.StatusBadRequest, "The period has more than %d actions. Export it with creto agent timeline -o csv.", maxExportedActions)
	}
	return r.writeCSV("timeline", timeline.CSVHeader, rows)
}
