package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// resolution is what the form asks for.
type resolution struct {
	Form   url.Values
	Plan   []*modelcall.Planned
	Ended  int // selected calls that are no longer unresolved
	Totals []resolutionTotal
}

type resolutionTotal struct {
	Currency                string
	Held, Charged, Released report.Amount
}

// Reviewed identifies the calls and amounts, so that the person confirms what they saw.
func (p *resolution) Reviewed() string {
	sum := sha256.New()
	for _, call := range p.Plan {
		fmt.Fprintln(sum, call.Body.Call, call.Held, call.Body.Cost)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

func (p *resolution) notice() string {
	var charged, released []string
	for _, t := range p.Totals {
		charged, released = append(charged, fmt.Sprint(t.Charged, " ", t.Currency)), append(released, fmt.Sprint(t.Released, " ", t.Currency))
	}
	return fmt.Sprintf("Resolved %s. Charged %s and released %s.", plural(len(p.Plan), "call"), strings.Join(charged, ", "), strings.Join(released, ", "))
}

// tokenFields are the form's token counts. Their names are those of their meters.
var tokenFields = []string{kind.TokensCacheRead, kind.TokensCacheWrite, kind.TokensInput, kind.TokensOutput}

func parseResolution(form url.Values) (how modelcall.Resolution, err error) {
	how.Reason = strings.TrimSpace(form.Get("reason"))
	switch form.Get("resolution") {
	case "unbilled":
	case "reserved":
		how.Reserved = true
	case "usage":
		for _, meter := range tokenFields {
			n, err := strconv.ParseUint(cmp.Or(strings.TrimSpace(form.Get(meter)), "0"), 10, 63)
			if err != nil {
				return how, failure(http.StatusBadRequest, "A token count must be a whole number, not %q.", form.Get(meter))
			}
			if n > 0 {
				how.Usage = append(how.Usage, verify.Quantity{Meter: meter, N: n})
			}
		}
		if how.Force = form.Has("above_hold"); len(how.Usage) == 0 {
			return how, failure(http.StatusBadRequest, "Enter the provider's token counts, or choose Not billed.")
		}
	default:
		return how, failure(http.StatusBadRequest, "Choose how to resolve the calls.")
	}
	return how, nil
}

func (c *Console) planResolution(r *request) (*resolution, error) {
	var ids []uint64
	for _, text := range r.PostForm["call"] {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, failure(http.StatusBadRequest, "%q is not the ID of a call.", text)
		}
		ids = append(ids, id)
	}
	if ids = slices.Compact(slices.Sorted(slices.Values(ids))); len(ids) == 0 || len(ids) > callsPerPage {
		return nil, failure(http.StatusBadRequest, "Select from 1 to %d calls.", callsPerPage)
	}
	how, err := parseResolution(r.PostForm)
	if err != nil {
		return nil, err
	}
	plan, err := modelcall.PlanSelected(r.Context(), c.cfg.Conn, r.Tenant, ids, how)
	switch {
	case errors.Is(err, modelcall.ErrAboveHold):
		return nil, failure(http.StatusBadRequest, "%s Check the counts. If the provider billed them, allow a charge above the hold.", sentence(err.Error()))
	case err != nil:
		return nil, asInputError(err)
	case len(plan) == 0:
		return nil, failure(http.StatusConflict, "None of the selected calls is still unresolved. Reload the page.")
	}
	p := &resolution{Form: r.PostForm, Plan: plan, Ended: len(ids) - len(plan)}
	for _, t := range modelcall.Totals(plan) {
		p.Totals = append(p.Totals, resolutionTotal{
			t.Currency, report.NewAmount(t.Held, t.Currency), report.NewAmount(t.Charged, t.Currency), report.NewAmount(t.Released, t.Currency),
		})
	}
	return p, nil
}

func (c *Console) reviewResolution(r *request) error {
	p, err := c.planResolution(r)
	if err != nil {
		return err
	}
	return c.render(r, "calls#review", page{Data: p})
}

func (c *Console) resolveCalls(r *request) error {
	done, err := c.confirm(r, func(p *proposal) error {
		planned, err := c.planResolution(r)
		if err != nil {
			return err
		}
		if planned.Reviewed() != r.PostForm.Get("reviewed") {
			return failure(http.StatusConflict, "A call ended or its hold changed after your review, so nothing was resolved. Review the resolution again.")
		}
		p.Result["notice"] = planned.notice()
		return modelcall.SubmitEach(r.Context(), p, planned.Plan)
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/calls"), done.Result["notice"])
}
