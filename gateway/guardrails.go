package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/guardrail"
	"github.com/creto-systems/creto/gateway/guardrail/dim"
	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/gateway/wire"
)

// checkGuardrail checks a deployment's guardrail setting.
func (d *DeploymentConfig) checkGuardrail() error {
	if d.Guardrail == nil {
		return nil
	}
	if err := d.Guardrail.Check(); err != nil {
		return fmt.Errorf("guardrail: %w", err)
	}
	if d.Guardrail.HasBedrock() && d.Platform != PlatformBedrock {
		return errors.New("guardrail: bedrock_id needs platform: bedrock")
	}
	return nil
}

// newGuardrail returns nil if the deployment has no guardrail service.
func (d *DeploymentConfig) newGuardrail() (*guardrail.Service, error) {
	if !d.Guardrail.HasService() {
		return nil, nil
	}
	key := func() (string, error) { return readKey("guardrail key", d.Guardrail.KeyFile, d.Guardrail.KeyEnv) }
	_, err := key()
	return guardrail.New(d.Guardrail, key), err
}

// screen returns the verdict of the target's guardrail service, which it asks once for each attempt.
// The service gets the prompt, so policy must have allowed the call. call is 0 before the reservation.
func (g *Gateway) screen(ctx context.Context, x *exchange, t target, call uint64) guardrail.Verdict {
	service := t.guard().guardrail
	if service == nil {
		return guardrail.Passed
	}
	if x.screened != nil {
		return x.screened.Verdict
	}
	var r guardrail.Result
	if content, err := x.request.Content(); err != nil {
		r.Verdict, r.Reason = guardrail.Unreadable, err.Error()
	} else {
		p := guardrail.Prompt{Content: *content, Agent: x.caller.Agent.String(), Account: x.caller.Account.String(), Model: t.model}
		if p.Session, _ = x.labels(); call != 0 {
			p.Call = strconv.FormatUint(call, 10)
		}
		r = service.Check(ctx, p)
	}
	if r.Err != nil && ctx.Err() == nil {
		// An error of the connection can quote a malformed response.
		g.log.Warn("guardrail failed", "guardrail", service.Name, "deployment", t.Name, "call", call, "verdict", r.Verdict, "cause", guardrailCause(r.Err))
	}
	g.telemetry.Guardrail(t.Name, service.Name, string(r.Verdict), r.Duration)
	x.screened = &r
	return r.Verdict
}

func guardrailCause(err error) string {
	if p, ok := errors.AsType[guardrail.Problem](err); ok {
		return string(p)
	}
	return networkCause(err)
}

// applyGuardrail settles a call at zero unless its guardrail service allows it. No other deployment
// is then tried, because that one may have another guardrail.
func (a *attempt) applyGuardrail(ctx context.Context) *failure {
	verdict := a.g.screen(ctx, a.exchange, a.target, a.grant.id)
	if verdict.Allows() {
		return nil
	}
	name, r := a.target.guard().guardrail.Name, a.screened
	e := permanent(http.StatusBadRequest, "guardrail_blocked", "Guardrail %q blocked this request, and the provider did not receive it. ", name)
	switch verdict {
	case guardrail.Failed:
		e = temporary(http.StatusServiceUnavailable, "guardrail_unavailable",
			"Guardrail %q could not check this request: %s. The provider did not receive it. Try again, or ask the gateway's operator.", name, guardrailCause(r.Err))
		e.RetryAfter = time.Second
	case guardrail.Unreadable:
		e.Message += "The guardrail cannot read it: " + r.Reason + "."
	case guardrail.Rewrite:
		e.Message += "The guardrail asked to change the text, which the gateway never does. "
		fallthrough
	default:
		e.Message += "The cause is in " + r.Part + ". Remove it from the conversation, or start a new one. Reason: " + cmp.Or(r.Reason, "none given")
	}
	f := a.notSent(e, "the guardrail did not pass the request")
	f.final = true
	return f
}

// requireBedrockGuardrail refuses a request to which Bedrock would not apply the target's
// guardrail as the operator requires.
func (t target) requireBedrockGuardrail(x *exchange) *failure {
	if t.Guardrail == nil && t.guard().Guardrail.HasBedrock() {
		return &failure{Error: permanent(http.StatusBadRequest, "unsupported_option",
			"Deployment %q is a fallback of %q, whose Bedrock guardrail it cannot apply. Ask the gateway's operator to give it a guardrail.", t.Name, t.guardedBy.Name)}
	}
	if !t.Guardrail.HasBedrock() {
		return nil
	}
	if !platform.TakesGuardrail(x.api) {
		return &failure{Error: permanent(http.StatusBadRequest, "unsupported_option",
			"Deployment %q requires a Bedrock guardrail, which Bedrock cannot apply to the %s API. Use Messages, InvokeModel with Claude, or Converse.", t.Name, x.api)}
	}
	if option := x.request.GuardrailOption(); option != "" {
		return &failure{final: true, Error: permanent(http.StatusBadRequest, "guardrail_required",
			"Deployment %q applies its own Bedrock guardrail to the whole request. Remove %s.", t.Name, option)}
	}
	if c := t.Guardrail; !c.HasService() { // otherwise the setting is about the service
		if kind, part := c.Forbidden(x.request.BedrockGaps()); kind != "" {
			return &failure{final: true, Error: permanent(http.StatusBadRequest, "guardrail_required",
				"Deployment %q blocks content of the kind %q, which its Bedrock guardrail cannot check. The cause is in %s. Remove it, or ask the gateway's operator to set block_unchecked without that kind.", t.Name, kind, part)}
		}
	}
	return nil
}

// recordGuardrails adds the verdicts to the settlement. The reasons stay out, because they can quote
// the prompt.
func (a *attempt) recordGuardrails() {
	if a.screened != nil {
		a.setDim(dim.Service, dim.Value(a.target.guard().guardrail.Name, string(a.screened.Verdict)))
		a.recordGaps(dim.Service, a.screened.Gaps)
	}
	if c := a.target.Guardrail; c.HasBedrock() && a.posted {
		name, verdict := c.BedrockID+":"+c.BedrockVersion, a.observed.Result.Guardrail.String()
		gaps := a.request.BedrockGaps()
		if a.recordGaps(dim.Bedrock, gaps); len(gaps) > 0 && a.observed.Result.Guardrail == wire.GuardrailPassed {
			verdict = string(guardrail.Partial)
		}
		a.setDim(dim.Bedrock, dim.Value(name, verdict))
		a.g.telemetry.Guardrail(a.target.Name, name, verdict, 0)
	}
}

func (a *attempt) recordGaps(guardrail string, gaps wire.Gaps) {
	if len(gaps) > 0 {
		a.setDim(dim.Unchecked(guardrail), strings.Join(slices.Sorted(maps.Keys(gaps)), ","))
	}
}
