package gateway

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	azureHost = regexp.MustCompile(`\.(openai|cognitiveservices|services\.ai)\.azure\.(com|us|cn)$|\.api\.cognitive\.microsoft\.com$`)

	azureFilter     = regexp.MustCompile(`(?i)content_?filter|content_policy|ResponsibleAIPolicy|content management policy|invalid_prompt`)
	azureInputLimit = regexp.MustCompile(`(?i)context[_ ](length|window)|(prompt|input) is too long|input tokens exceed`)
	azureValidation = regexp.MustCompile(`(?i)\b(invalid|unsupported|unknown_parameter|missing_required|bad_?request|OperationNotSupported)`)
	// reportedInput matches a prompt's size in an error about the input limit.
	reportedInput = regexp.MustCompile(`(?:resulted in|you requested|too long:) (\d{1,9}) tokens`)
)

func (d *deployment) onAzure() bool {
	return d.Platform == PlatformAzure || azureHost.MatchString(d.base.Hostname())
}

// settleAzureRejection settles a call that Azure answered with 400. Azure bills such a call if it
// processed the request, as its content filter and its input limit do.
func (a *attempt) settleAzureRejection(body []byte, reason string) {
	e := readError(body)
	kind := fmt.Sprint(e.Code, " ", e.Type)
	filtered := azureFilter.MatchString(kind) || strings.Contains(e.Message, "content management policy")
	tooLong := !filtered && azureInputLimit.MatchString(kind+" "+e.Message)
	// An explicit unbilled_statuses without 400 holds a validation error too.
	if a.api.Counts() || !filtered && !tooLong && azureValidation.MatchString(kind) && (a.target.UnbilledStatuses == nil || a.target.UnbilledErrors) {
		a.settleUnknown(false, reason)
		return
	}
	if (tooLong || filtered && e.Param == "prompt") && !a.grant.free { // there was no output
		q := a.grant.quote
		input := q.bounds.Input
		if m := reportedInput.FindStringSubmatch(e.Message); tooLong && m != nil && q.bounds.Input == q.bounds.Prompt {
			n, _ := strconv.ParseUint(m[1], 10, 64)
			input = min(input, n)
		}
		a.settlement.HoldCost, _ = q.cost(input, 0) // it is at most the reservation
		a.settlement.HoldBounds = q.quantities(input)
		for _, meter := range q.bounds.OutputMeters {
			a.settlement.HoldBounds[meter] = 0
		}
	}
	a.settleUnknown(true, reason+"; Azure can bill a request that it has processed")
}
