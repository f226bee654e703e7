package rest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/clitest"
)

// Whatever keeps usage from counting is said in a status, in words, and with what to do about it.
func TestOutcomes(t *testing.T) {
	account := nhi.ID{1}
	refused := func(code verify.OutcomeCode, detail []byte) *cretov1.Result {
		return &cretov1.Result{State: cretov1.Result_STATE_DUPLICATE, Outcome: code.String(), OutcomeCode: uint32(code), Detail: detail}
	}
	quota := kind.Refusal{Account: account, Meter: "tokens", Limit: 5, Remaining: 2, Want: 3, Period: kind.Month, ResetsAt: 1767225600e9, Hint: "wait"}
	for name, c := range map[string]struct {
		result       *cretov1.Result
		status       int
		reason, hint string
	}{
		"counted":   {refused(verify.OutcomeAccepted, nil), http.StatusOK, "", ""},
		"quota":     {refused(verify.OutcomeQuotaExhausted, quota.Encode()), http.StatusForbidden, "cannot record 3 tokens: account " + account.String() + " has 2 left of 5 tokens/month until 2026-01-01T00:00:00Z", "wait; " + hintNewID},
		"account":   {refused(verify.OutcomeNotFound, (&kind.Refusal{Hint: "the account does not exist"}).Encode()), http.StatusForbidden, "the account does not exist", hintRefused},
		"policy":    {refused(verify.OutcomeDenied, canon.MustMarshal(ledger.PolicyRefusal{Policies: []string{"night"}})), http.StatusForbidden, "blocked by policies night", hintRefused},
		"authority": {refused(verify.OutcomeUnauthorized, canon.MustMarshal(registry.Refusal{Code: 1, Name: "not_holder"})), http.StatusForbidden, "rule: not holder", hintRefused},
		"unknown":   {refused(verify.OutcomeLimit, []byte{0xff}), http.StatusForbidden, verify.OutcomeLimit.String(), hintRefused},
		"conflict":  {&cretov1.Result{State: cretov1.Result_STATE_CONFLICT, Reason: "other"}, http.StatusConflict, "other", hintConflict},
		"invalid":   {&cretov1.Result{State: cretov1.Result_STATE_INVALID, Reason: "no meter"}, http.StatusBadRequest, "no meter", hintInvalid},
		"stale":     {&cretov1.Result{State: cretov1.Result_STATE_STALE}, http.StatusServiceUnavailable, "", hintStale},
	} {
		if status, reason, hint := statusOf(c.result), reasonOf(c.result), hintOf(c.result); status != c.status || reason != c.reason || hint != c.hint {
			t.Errorf("%s: got %d, %q, %q, want %d, %q, %q", name, status, reason, hint, c.status, c.reason, c.hint)
		}
	}
}

func TestRefusals(t *testing.T) {
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, []string{kind.Usage}, func(c refusaltest.Case) refusaltest.Answer {
		p := worst([]*cretov1.Result{c.Result()})
		return refusaltest.Answer{Codes: fmt.Sprintf("%d kind=%s", p.Status, p.Kind), Text: p.Detail + "\nhint: " + p.Hint}
	}))
}

// Accounts in bodies are read as people write them, and as answers have them.
func TestAccountsInText(t *testing.T) {
	id := nhi.ID{1, 2, 3}
	in64 := "AQIDAAAAAAAAAAAAAAAAAA=="
	body := []byte(`{"usage": [{"id": "a", "account": "` + id.String() + `"}, {"id": "b", "account": "` + in64 + `"}, {"id": "c"}, {"id": "d", "account": "` + strings.Repeat("!", 26) + `"}]}`)
	req := new(cretov1.RecordRequest)
	if err := protojson.Unmarshal(body, req); err == nil {
		t.Fatal("an account that is neither: got no error")
	}
	body = []byte(strings.ReplaceAll(string(body), "!", "A"))
	if err := protojson.Unmarshal(body, req); err != nil {
		t.Fatal(err)
	}
	accountsInText(body, req.GetUsage())
	for i, want := range []string{string(id[:]), string(id[:]), "", strings.Repeat("\x00", idInText)} {
		if got := string(req.GetUsage()[i].GetAccount()); got != want {
			t.Errorf("item %d: got %x, want %x", i, got, want)
		}
	}
}
