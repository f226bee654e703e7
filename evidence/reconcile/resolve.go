package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// resolve settles the unresolved calls of a match to the provider's token counts, at the prices of
// each call's own book. It returns how many it settled.
func (j *Job) resolve(ctx context.Context, m *match) (resolved uint64, _ error) {
	var plan []*modelcall.Planned
	skipped := map[string][]string{} // call IDs by reason
	for open, err := range modelcall.ListOpen(ctx, j.Client, j.Tenant, modelcall.Filter{Unresolved: true}) {
		if err != nil {
			return 0, err
		}
		c := m.open[open.GetId()]
		if c == nil {
			continue
		}
		r, reason := m.resolution(c, open, j.Complete)
		if reason == "" {
			switch p, err := modelcall.PlanCall(ctx, j.Client, j.Tenant, open, r); {
			case errors.Is(err, modelcall.ErrAboveHold):
				reason = "the provider's usage costs more than the call reserved; check it, and use `creto inference resolve ID --force`"
			case err != nil:
				return 0, err
			default:
				plan = append(plan, p)
				continue
			}
		}
		skipped[reason] = append(skipped[reason], fmt.Sprint(c.id))
	}
	for _, reason := range slices.Sorted(maps.Keys(skipped)) {
		ids := skipped[reason]
		if len(ids) > 5 {
			ids = append(ids[:5:5], fmt.Sprintf("and %d more", len(ids)-5))
		}
		j.Warn(fmt.Sprintf("calls left unresolved (IDs: %s): %s", strings.Join(ids, ", "), reason))
	}
	err := modelcall.Submit(ctx, j.Signer, plan)
	for _, p := range plan {
		switch {
		case p.Result == nil || p.Ended():
		case p.Result.Err() == nil:
			resolved++
		case err == nil:
			err = fmt.Errorf("resolve call %d: %w", p.Body.Call, p.Result.Err())
		}
	}
	if err != nil && resolved > 0 {
		j.Warn(fmt.Sprintf("resolved %d of %d calls before the error; run the command again for the rest", resolved, len(plan)))
	}
	return resolved, err
}

// servedModel is a deployment and the key of a model.
type servedModel struct{ deployment, model string }

func (m *match) servedModel(c *call) servedModel {
	return servedModel{c.reservation.Deployment, m.keys.of(c.reservation.Model)}
}

// resolution returns how to settle a call, or why it must stay open.
func (m *match) resolution(c *openCall, open *cretov1.OpenCall, complete bool) (r modelcall.Resolution, skip string) {
	if silent := open.GetSilentNs(); silent > 0 && silent < int64(kind.CallAbandoned) {
		return r, "their gateway has been silent for less than 2 minutes and may still settle them"
	}
	if l := c.line; l != nil {
		p := m.lines.statement(l)
		switch {
		case l.conflict:
			return r, "the files list them twice with different figures"
		case p.prompt()+p.output > 0:
			r.Usage = providerUsage(l, p, open.GetReported())
			r.Reason = fmt.Sprintf("reconciled with line %d of the provider's file %.16s", l.number, m.files[l.file].SHA256)
			return r, ""
		case p.cost != 0 || !p.tokens && !m.lines.shapes[l.shape].failed:
			return r, "their lines have no token counts"
		}
	}
	switch {
	case usageOf(open.GetReported(), 0) != usage{}:
		return r, "the files have no usage for them, but the provider reported some to the gateway; use `creto inference resolve ID`"
	case !complete:
		return r, "the files have no usage for them; if the files have every call from --from to --to, pass --complete to settle them at zero"
	case c.line == nil && c.end >= m.body.To:
		return r, "they ran past the end of the period, so the provider's next file may have them"
	case c.doubtful:
		return r, "a line that matches no call has their model and time, and may be about them"
	case c.line != nil: // the provider logged it without usage
	case len(m.Incomplete) > 0:
		return r, "the last page of the files is missing"
	case m.lacking[m.servedModel(c.call)]:
		return r, "the files also lack settled calls of their deployment and model, so they are not complete"
	case !m.logged[m.servedModel(c.call)] && slices.ContainsFunc(m.files, func(f File) bool { return f.provider != "" }):
		// The clouds log only some models, regions and endpoints.
		return r, "the cloud's log has no call of their deployment and model, so it may not cover them; use `creto inference resolve ID`"
	case c.end > m.last:
		return r, "they ended after the files' last line; export the files again, or use `creto inference resolve ID`"
	case c.requestID != "":
		return r, "the files lack them, but the provider had begun to answer; use `creto inference resolve ID`"
	}
	r.Reason = "reconciled: the provider's complete records have no usage for it"
	return r, ""
}

// providerUsage returns a line's tokens. It keeps what the provider reported to the gateway and the
// file cannot say: tool uses, and which part of the prompt was cached.
func providerUsage(l *line, p statement, reported map[string]uint64) []verify.Quantity {
	counts := map[string]uint64{
		kind.TokensInput: uint64(l.input), kind.TokensOutput: uint64(l.output), kind.TokensCacheRead: uint64(l.cacheRead),
		kind.TokensCacheWrite: uint64(l.cacheWrite), kind.TokensCacheWriteHour: uint64(l.cacheHour),
	}
	seen := usageOf(reported, 0)
	seen.output = p.output
	p.priced = false
	samePrompt := len(p.differences(seen, seen, "", 0)) == 0
	if samePrompt {
		counts = map[string]uint64{kind.TokensOutput: uint64(l.output)}
	}
	for meter, n := range reported {
		if prompt, output := modelcall.TokenTotals(map[string]uint64{meter: 1}); output == 0 && (prompt == 0 || samePrompt) {
			counts[meter] = n
		}
	}
	return kind.CallQuantities(counts, "", 0)
}
