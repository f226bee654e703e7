package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/usageapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// What a caller can do about usage that is not recorded.
const (
	hintStale    = "retry the undecided events with the same IDs; one that is already recorded counts only once"
	hintConflict = "this idempotency key (event ID) was used for a different event; use a new one"
	hintInvalid  = "fix the event and retry; you can reuse its ID"
	hintTooOld   = "the event may be counted already; check that before you send it with a newer time"
	hintNewID    = "retry with a new idempotency key (event ID)"
	hintRefused  = "fix the cause, then " + hintNewID
)

// accepted says whether usage counts, since now or since it came for the first time.
func accepted(r *cretov1.Result) bool {
	s := r.GetState()
	return (s == cretov1.Result_STATE_SEQUENCED || s == cretov1.Result_STATE_DUPLICATE) && verify.OutcomeCode(r.GetOutcomeCode()).Accepted()
}

// statusOf is the status of one result: what counts is 200, and the higher the status, the more it has to be heard.
func statusOf(r *cretov1.Result) int {
	switch r.GetState() {
	case cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE:
		if accepted(r) {
			return http.StatusOK
		}
		return http.StatusForbidden
	case cretov1.Result_STATE_CONFLICT:
		return http.StatusConflict
	case cretov1.Result_STATE_INVALID:
		return http.StatusBadRequest
	}
	return http.StatusServiceUnavailable
}

// hintOf says what can be done about a result; nothing if it counts.
func hintOf(r *cretov1.Result) string {
	switch statusOf(r) {
	case http.StatusOK:
		return ""
	case http.StatusForbidden:
		if why := decodeRefusal(r); why.Cause == refusal.Quota && why.Hint != "" {
			return refusal.LimitHint(why.Meter, why.Currency) + "; " + hintNewID
		}
		return hintRefused
	case http.StatusConflict:
		return hintConflict
	case http.StatusBadRequest:
		if strings.Contains(r.GetReason(), ledger.ErrReplay.Error()) {
			return hintTooOld
		}
		return hintInvalid
	}
	return hintStale
}

// reasonOf says why usage does not count.
func reasonOf(r *cretov1.Result) string { return usageapi.Reason(r) }

// decodeRefusal explains a result whose status is 403.
func decodeRefusal(r *cretov1.Result) *refusal.Refusal {
	return refusal.Decode(kind.Usage, verify.OutcomeCode(r.GetOutcomeCode()), r.GetDetail())
}

// refusedUsage is the problem of a request of which not everything counts, with what became of each part.
type refusedUsage struct {
	*problem
	recordedUsage
}

// recordedUsage is what became of each part.
type recordedUsage struct {
	Results    json.RawMessage `json:"results"`
	Height     json.RawMessage `json:"height,omitempty"`
	Signatures json.RawMessage `json:"receipt_signatures,omitempty"`
}

// worst is the problem of the first of the results that have to be heard most, nil if all of them count.
func worst(results []*cretov1.Result) (p *problem) {
	code := http.StatusOK
	for i, r := range results {
		if c := statusOf(r); c > code {
			code, p = c, newProblem(c, fmt.Sprintf("event %d: %s: %s", i, r.GetOutcome(), reasonOf(r)), hintOf(r))
			if c == http.StatusForbidden {
				p.Kind = r.GetOutcome()
			}
		}
	}
	return p
}
