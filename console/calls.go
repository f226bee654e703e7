package console

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	callsPerPage     = change.MaxEvents // so that one passkey prompt can resolve a page
	maxExportedCalls = 10_000
)

// callRow is an unresolved call in a table.
type callRow struct {
	*cretov1.OpenCall
	AgentID   nhi.ID
	AgentName string
	Held      report.Amount
	Input     uint64 // tokens that the provider reported
}

func (c *Console) callRows(r *request, calls []*cretov1.OpenCall) ([]callRow, error) {
	agents := make(map[nhi.ID]bool)
	for _, call := range calls {
		agents[nhi.ID(call.GetAgent())] = true
	}
	d, err := c.describe(r, names.Identity, slices.Collect(maps.Keys(agents)))
	if err != nil {
		return nil, err
	}
	rows := make([]callRow, len(calls))
	for i, call := range calls {
		held, err := price.ParseAmount(call.GetMaxCost())
		if err != nil {
			return nil, fmt.Errorf("hold of call %d: %w", call.GetId(), err)
		}
		agent := nhi.ID(call.GetAgent())
		input, _ := modelcall.TokenTotals(call.GetReported())
		rows[i] = callRow{call, agent, d.Label(agent), report.NewAmount(held, call.GetCurrency()), input}
	}
	return rows, nil
}

func (c *Console) callsPage(r *request) error {
	from, err := r.optionalIndex("from", 0)
	if err != nil {
		return err
	}
	data := struct {
		reportPage
		Rows                 []callRow
		Next                 uint64
		Filtered, CanResolve bool
	}{reportPage: reportPage{Query: r.Form}, CanResolve: resolveCalls.allows(r.session)}
	p := page{Title: "Unresolved calls", Section: "calls", Data: &data}
	filter := modelcall.Filter{Unresolved: true, Deployment: strings.TrimSpace(r.Form.Get("deployment"))}
	if agent := strings.TrimSpace(r.Form.Get("agent")); agent != "" {
		if filter.Agent, err = c.resolveIdentity(r, agent); err != nil {
			if e := explain(err); e.Status == http.StatusBadRequest && !r.wantsCSV() {
				p.Status, data.Problem, data.Filtered = e.Status, e.Message, true
				return c.render(r, "calls", p)
			}
			return err
		}
	}
	if r.wantsCSV() {
		return c.exportCalls(r, filter)
	}
	calls, next, err := modelcall.Page(r.Context(), c.cfg.Conn, r.Tenant, filter, from, callsPerPage)
	if err != nil {
		return err
	}
	if data.Rows, err = c.callRows(r, calls); err != nil {
		return err
	}
	p.NeedsPasskey = data.CanResolve && len(data.Rows) > 0
	data.Next, data.Filtered = next, filter.Deployment != "" || !filter.Agent.IsZero() || from != 0 || next != 0
	return c.render(r, "calls", p)
}

func (c *Console) exportCalls(r *request, filter modelcall.Filter) error {
	var calls []*cretov1.OpenCall
	for call, err := range modelcall.ListOpen(r.Context(), c.cfg.Conn, r.Tenant, filter) {
		if err != nil {
			return err
		}
		if calls = append(calls, call); len(calls) > maxExportedCalls {
			return failure(http.StatusBadRequest, "An export has at most %d calls. Filter by agent or deployment.", maxExportedCalls)
		}
	}
	rows, err := c.callRows(r, calls)
	if err != nil {
		return err
	}
	cells := make([][]string, len(rows))
	for i, row := range rows {
		cells[i] = []string{
			strconv.FormatUint(row.GetId(), 10), csvTime(row.GetReservedNs()), row.AgentName, row.AgentID.String(),
			row.GetDeployment(), row.GetModel(), row.Held.Exact, row.GetCurrency(), row.GetRequestId(), row.GetReason(),
		}
	}
	header := []string{"call", "time", "agent", "agent_id", "deployment", "model", "held", "currency", "provider_request_id", "cause"}
	return r.writeCSV("unresolved-calls", header, cells)
}
