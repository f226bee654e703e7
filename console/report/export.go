package report

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// Export is one table of a report, for a spreadsheet. Amounts are exact and have no digit groups.
type Export struct {
	Name   string
	Header []string
	Rows   [][]string
	File   []byte // the finished CSV, instead of Header and Rows
}

func newExport(name string, header ...string) *Export { return &Export{Name: name, Header: header} }

func (e *Export) add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = fmt.Sprint(cell)
	}
	e.Rows = append(e.Rows, row)
}

// exporting reports whether a query asks for all rows instead of a page.
func exporting(q url.Values) bool { return q.Get("format") == "csv" }

func unknownTable(name string) error { return inputErrorf("This page has no table %q.", name) }

func exportTime(ns int64) string {
	if ns == 0 {
		return ""
	}
	return utc(ns).Format(time.RFC3339)
}

const timeTable = "time"

// Export returns a breakdown, by default that by agent, the chart's data or the statement.
func (s *Spend) Export(table string) (*Export, error) {
	switch table {
	case timeTable:
		return s.exportChart()
	case statementTable:
		return &Export{Name: s.fileName(table), File: s.statement}, nil
	}
	table = cmp.Or(table, "agent")
	t, ok := map[string]Table{"person": s.People, "agent": s.Agents, "team": s.Teams, s.Dimension(): s.Models, "product": s.Products, "delegation": s.Delegations}[table]
	if !ok {
		return nil, unknownTable(table)
	}
	e := newExport(s.fileName("spend-by-"+table), table, "id", "depth", "calls", "tokens", "amount", "currency", "partly_unpriced")
	for _, r := range t.Rows {
		e.add(r.Name, r.Filter, r.Depth, r.Usage.Calls.Decimal, r.Usage.Tokens.Decimal, r.Total.Exact, s.Currency, r.Unpriced)
	}
	return e, nil
}

func (s *Spend) exportChart() (*Export, error) {
	e := newExport(s.fileName("spend-over-time"), "start", s.By, "amount", "currency")
	if s.Chart == nil {
		if s.Total.Exact != "" && s.Total.Exact != "0" {
			return nil, errSlow
		}
		return e, nil
	}
	_, intervals := s.intervals()
	for i, bar := range s.Chart.Bars {
		for _, segment := range bar.Segments {
			e.add(intervals[i].From.Format(time.RFC3339), segment.Name, segment.Amount.Exact, s.Currency)
		}
	}
	return e, nil
}

// Export returns the invoices or the balances.
func (p *Invoices) Export(string) (*Export, error) {
	if p.ByCustomer {
		return p.exportBalances(), nil
	}
	e := newExport("invoices", "invoice", "customer", "period", "issued", "state", "total", "credited", "currency", "payment", "refunded", "payment_intent",
		"due_date", "amount_due", "due_status")
	for _, i := range p.Rows {
		e.add(i.Number, i.Customer, i.Period, i.Issued.Format(time.RFC3339), i.State, i.Total.Exact, i.Credited.Exact, i.Currency,
			i.Payment.Status, i.Payment.Refunded.Exact, i.Payment.Intent, i.DueDate, i.AmountDue.Exact, i.DueStatus)
	}
	return e, nil
}

// Export returns the invoice's lines, which add up to its net amount, or its credit notes.
func (i *Invoice) Export(table string) (*Export, error) {
	switch table {
	case "", "lines":
		e := newExport(i.Number, "item", "description", "quantity", "unit_price", "amount", "currency")
		for _, r := range i.Lines {
			e.add(r.Name, r.About, ungrouped(r.Quantity), ungrouped(r.Price), ungrouped(r.Amount), i.Currency)
		}
		return e, nil
	case "credits":
		e := newExport(i.Number+"-credits", "number", "issued", "reason", "amount", "currency")
		for _, n := range i.CreditNotes {
			e.add(n.Number, n.Issued.Format(time.RFC3339), n.Reason, n.Amount.Exact, i.Currency)
		}
		return e, nil
	}
	return nil, unknownTable(table)
}

func ungrouped(number string) string { return strings.ReplaceAll(number, ",", "") }

// Export returns the sandboxes or the templates.
func (p *Sandboxes) Export(table string) (*Export, error) {
	switch table {
	case "", "sandboxes":
		header := []string{"sandbox", "template", "agent", "agent_id", "isolation", "state", "end_reason", "created"}
		for _, m := range sandboxMeters {
			header = append(header, m.meter)
		}
		e := newExport("sandboxes", header...)
		for _, s := range p.Rows {
			row := []any{s.GetClaim(), s.GetTemplate(), s.AgentName, s.AgentID, s.GetIsolation(), s.GetState(), s.End, exportTime(s.GetSession().GetCreatedNs())}
			used := sandboxUsage(s.Sandbox)
			for _, m := range sandboxMeters {
				row = append(row, used[m.meter])
			}
			e.add(row...)
		}
		return e, nil
	case "templates":
		e := newExport("sandbox-templates", "template", "image", "isolation", "limits", "warm", "ready", "nodes")
		for _, p := range p.Templates {
			t := p.GetTemplate()
			e.add(t.GetName(), t.GetImage(), t.GetIsolation(), p.Limits, t.GetWarm(), p.GetReady(), p.GetNodes())
		}
		return e, nil
	}
	return nil, unknownTable(table)
}

// Export returns the egress decisions.
func (s *Sandbox) Export(string) (*Export, error) {
	e := newExport(fmt.Sprintf("sandbox-%d-egress", s.GetClaim()),
		"destination", "action", "detail", "policies", "outcome", "count", "sent_bytes", "received_bytes")
	for _, r := range s.Egress {
		e.add(r.Destination, r.Action, r.Detail, r.Policies, r.Outcome, r.Count, uint64(r.Sent), uint64(r.Received))
	}
	return e, nil
}
