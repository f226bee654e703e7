package console

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice/pdf"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/owned"
)

// reportPage is the data of a report's template.
type reportPage struct {
	Report      any
	Query       url.Values
	Problem     string // why the filters gave no result
	NamesHidden bool
}

// With returns the page's query string with pairs of keys and values set. An empty value removes
// the key.
func (p reportPage) With(pairs ...any) string {
	q := maps.Clone(p.Query)
	for i := 0; i+1 < len(pairs); i += 2 {
		q.Set(fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1]))
	}
	maps.DeleteFunc(q, func(key string, _ []string) bool { return q.Get(key) == "" })
	return "?" + q.Encode()
}

// exporter is a report whose tables can be downloaded. The empty name is its main table.
type exporter interface {
	Export(table string) (*report.Export, error)
}

// renderReport renders the result of read, or exports it. A problem with the filters is shown beside them.
func renderReport[T any](c *Console, r *request, name string, p page, read func(*report.Reader) (*T, error)) error {
	reader := report.NewReader(c.cfg.Conn, r.Tenant)
	result, err := read(reader)
	if e, ok := any(result).(exporter); ok && err == nil && r.wantsCSV() {
		var table *report.Export
		if table, err = e.Export(r.Form.Get("table")); err == nil && table.File != nil {
			return download(r, table.Name+".csv", "text/csv; charset=utf-8", table.File)
		} else if err == nil {
			return r.writeCSV(table.Name, table.Header, table.Rows)
		}
	}
	data := reportPage{Report: result, Query: r.Form, NamesHidden: reader.NamesHidden}
	if input, ok := errors.AsType[report.InputError](err); ok {
		err = failure(http.StatusBadRequest, "%s", input)
	}
	if err != nil {
		e := explain(err)
		if result == nil || r.wantsCSV() || e.Status != http.StatusBadRequest {
			return err
		}
		p.Status, data.Problem = e.Status, e.Message
	}
	p.Data = data
	return c.render(r, name, p)
}

// spendPage shows a manager their first team, unless the query has another filter or "mine".
func (c *Console) spendPage(r *request) error {
	selected := r.Form.Get("account") + r.Form.Get("agent") + r.Form.Get("link") + r.Form.Get("mine")
	if teams := r.TeamsFor(roles.MeterSplit); len(teams) > 0 && selected == "" {
		r.Form.Set("account", teams[0].ID.String())
	} else if err := c.checkSpendAccount(r); err != nil {
		return err
	}
	return renderReport(c, r, "spend", page{Title: "Spend", Section: "spend"}, func(reader *report.Reader) (*report.Spend, error) {
		return reader.Spend(r.Context(), r.Form)
	})
}

// checkSpendAccount refuses a member an account that is nothing to them. The API would answer with
// their own spend there, which looks like an account that has spent nothing.
func (c *Console) checkSpendAccount(r *request) error {
	account, err := nhi.ParseID(r.Form.Get("account"))
	if err != nil || account == r.Tenant || !r.OwnOnly(roles.MeterSplit) { // the report explains an invalid ID
		return nil
	}
	return c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		if set := owned.LoadVisible(state.View, r.Human, r.Now); !set.Accounts[account] && !set.Parents[account] {
			return failure(http.StatusForbidden, "You can read the spend of only your own agents and the teams that you manage.")
		}
		return nil
	})
}

func (c *Console) invoicesPage(r *request) error {
	return renderReport(c, r, "invoices", page{Title: "Invoices", Section: "invoices"}, func(reader *report.Reader) (*report.Invoices, error) {
		return reader.Invoices(r.Context(), r.Form)
	})
}

func (c *Console) invoicePage(r *request) error {
	number := r.PathValue("number")
	return renderReport(c, r, "invoice", page{Title: number, Section: "invoices"}, func(reader *report.Reader) (*report.Invoice, error) {
		return reader.Invoice(r.Context(), number)
	})
}

// invoiceRenderer is shared, because it caches fonts.
var invoiceRenderer = sync.OnceValues(func() (*pdf.Renderer, error) { return pdf.NewRenderer(pdf.Options{}) })

func (c *Console) invoicePDF(r *request) error {
	number := r.PathValue("number")
	document, _, err := report.NewReader(c.cfg.Conn, r.Tenant).InvoiceDocument(r.Context(), number)
	if err != nil {
		return err
	}
	return downloadPDF(c, r, number, func(renderer *pdf.Renderer, w io.Writer) ([]pdf.Warning, error) { return renderer.Render(w, document) })
}

func creditNotePDF(c *Console, r *request) error {
	note, _, err := invoicing.FetchCreditNote(r.Context(), c.cfg.Conn, r.Tenant, r.PathValue("number"), false)
	if err != nil {
		return err
	}
	return downloadPDF(c, r, note.Number, func(renderer *pdf.Renderer, w io.Writer) ([]pdf.Warning, error) {
		return renderer.RenderCreditNote(w, note)
	})
}

func downloadPDF(c *Console, r *request, number string, render func(*pdf.Renderer, io.Writer) ([]pdf.Warning, error)) error {
	renderer, err := invoiceRenderer()
	if err != nil {
		return err
	}
	var file bytes.Buffer
	warnings, err := render(renderer, &file)
	if err != nil {
		return err
	}
	if len(warnings) > 0 { // their text can be personal data
		c.cfg.Logger.Warn("invoice has characters that no installed font can draw", "invoice", number)
	}
	return download(r, number+".pdf", "application/pdf", file.Bytes())
}

func (c *Console) sandboxesPage(r *request) error {
	return renderReport(c, r, "sandboxes", page{Title: "Sandboxes", Section: "sandboxes"}, func(reader *report.Reader) (*report.Sandboxes, error) {
		return reader.Sandboxes(r.Context(), r.Form)
	})
}

func (c *Console) sandboxPage(r *request) error {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return errNotFound
	}
	if r.Form.Has("evidence") {
		return c.downloadRun(r, id)
	}
	p := page{Title: fmt.Sprintf("Sandbox %d", id), Section: "sandboxes"}
	run, err := runPages{c}.getRun(r, id)
	if err == nil {
		p = page{Title: fmt.Sprintf("Run %d", id), Section: "runs"}
	} else if status.Code(err) != codes.PermissionDenied { // any other sandbox is denied too
		return err
	}
	return renderReport(c, r, "sandbox", p, func(reader *report.Reader) (*report.Sandbox, error) {
		s, err := reader.Sandbox(r.Context(), id)
		if run != nil && !r.Can(roles.SandboxRead) && status.Code(err) == codes.PermissionDenied {
			return runPages{c}.guestRun(r, run)
		}
		if s != nil {
			s.Run = run
		}
		return s, err
	})
}

func (c *Console) eventsPage(r *request) error {
	if r.wantsCSV() {
		return c.eventsCSV(r)
	}
	return renderReport(c, r, "events", page{Title: "Events", Section: "events"}, func(reader *report.Reader) (*report.Events, error) {
		return reader.Events(r.Context(), r.Form)
	})
}

// searchPage returns the handler of the Activity or the Sessions page.
func (c *Console) searchPage(template string, p page) handler {
	return func(r *request) error {
		name := template
		if r.scripted() && r.Method == http.MethodPost {
			name += "#step"
		}
		return renderReport(c, r, name, p, func(reader *report.Reader) (*report.Activity, error) {
			period, err := denialPeriod(r)
			if err != nil {
				return new(report.Activity), err
			}
			filters, err := c.resolvePerson(r, template == "sessions")
			if err != nil {
				return new(report.Activity), err
			}
			a, err := reader.Activity(r.Context(), filters, period.FromTime, period.ToTime, template == "sessions")
			if template == "sessions" && status.Code(err) == codes.FailedPrecondition && c.noProvider(r.Tenant) {
				return a, nil // it has no prices, and the page says that spend is not measured
			}
			return a, err
		})
	}
}

// resolvePerson returns a search's filters with an ID in place of any name that the type-ahead offers.
func (c *Console) resolvePerson(r *request, sessions bool) (url.Values, error) {
	filters := maps.Clone(r.Form)
	for _, field := range []string{"person", "decided_by"} {
		name := strings.TrimSpace(r.Form.Get(field))
		if name == "" {
			continue
		}
		person, found, err := c.findIdentity(r, name)
		switch {
		case err != nil:
			return nil, err
		case !found:
			return nil, failure(http.StatusBadRequest, "No person that you can see is named %q. Check the name.", name)
		case sessions && person != r.Human && r.OwnOnly(roles.MeterSplit) && filters.Get("team") == "":
			return nil, failure(http.StatusBadRequest, "To see another person's sessions, also enter a team that you manage.")
		}
		filters.Set(field, person.String())
	}
	return filters, nil
}

func (c *Console) eventPage(r *request) error {
	index, err := strconv.ParseUint(r.PathValue("index"), 10, 64)
	if err != nil {
		return errNotFound
	}
	p := page{Title: fmt.Sprintf("Event %d", index), Section: "events"}
	return renderReport(c, r, "event", p, func(reader *report.Reader) (*report.Event, error) {
		return reader.Event(r.Context(), index, c.cfg.DecodeBody)
	})
}

func (c *Console) eventProof(r *request) error {
	index, err := strconv.ParseUint(r.PathValue("index"), 10, 64)
	if err != nil {
		return errNotFound
	}
	file, err := report.NewReader(c.cfg.Conn, r.Tenant).Proof(r.Context(), index)
	if err != nil {
		return err
	}
	return download(r, fmt.Sprintf("event-%d.creto-proof", index), "application/octet-stream", file)
}

func (c *Console) clusterPage(r *request) error {
	if c.cfg.Status == nil {
		return errNotFound
	}
	// The node may ask the leader, which must not get the session's token.
	state, err := c.cfg.Status(metadata.NewOutgoingContext(r.Context(), nil))
	if err != nil {
		return err
	}
	return renderReport(c, r, "cluster", page{Title: "Cluster", Section: "cluster"}, func(reader *report.Reader) (*report.Health, error) {
		return reader.Health(r.Context(), state)
	})
}

func download(r *request, name, contentType string, file []byte) error {
	r.w.Header().Set("Content-Type", contentType)
	r.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	_, _ = r.w.Write(file) // fails only if the browser has gone
	return nil
}
