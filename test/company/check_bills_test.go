//go:build linux

package company

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// A ledgerCall is a row of `creto inference calls`.
type ledgerCall struct {
	ID                       json.Number
	Deployment, Status, Cost string
	RequestID                string `json:"request_id"`
	MaxCost                  string `json:"max_cost"`
}

// A billedCall is a line of a provider's own bill.
type billedCall struct {
	provider.Call
	provider string
}

// checkBills compares the ledger with the providers' bills, call by call. A settlement can follow
// its response by a second, so it waits until they agree.
func checkBills(t *testing.T, c *company, left fault) {
	expect.Eventually(t, "the ledger equals the bills", func() error {
		if held := c.heldCalls(t); len(held) != left.heldCalls {
			return fmt.Errorf("want %d calls to hold money, got %+v", left.heldCalls, held)
		}
		var calls []ledgerCall
		c.operator.authority.cretoJSON(t, &calls, "inference", "calls", "--all", "--limit", "0")
		return compareCalls(t, calls, c.bills(), left.heldCalls)
	})
}

// compareCalls requires that each billed call is in the ledger once, at the same provider and cost,
// and that the ledger charges nothing else. An unresolved call must hold at least its cost.
func compareCalls(t *testing.T, calls []ledgerCall, bills map[string]billedCall, wantUnresolved int) error {
	var problems []error
	matched, unresolved := 0, 0
	for _, call := range calls {
		billed, ok := bills[call.RequestID]
		delete(bills, call.RequestID)
		switch {
		case !ok && call.Status == "unbilled" && billionths(t, call.Cost) == 0: // such as a blocked prompt
		case !ok || billed.provider != call.Deployment:
			problems = append(problems, fmt.Errorf("%s did not bill %+v", call.Deployment, call))
		case call.Status == "unresolved" && billionths(t, call.MaxCost) >= billed.Cost:
			unresolved++
		case call.Cost != "" && billionths(t, call.Cost) == billed.Cost:
			matched++
		default:
			problems = append(problems, fmt.Errorf("%s billed %s USD for %+v", call.Deployment, provider.Dollars(billed.Cost), call))
		}
	}
	for id, billed := range bills {
		problems = append(problems, fmt.Errorf("the ledger lacks %s, for which %s billed %s USD",
			id, billed.provider, provider.Dollars(billed.Cost)))
	}
	if matched == 0 || unresolved != wantUnresolved {
		problems = append(problems, fmt.Errorf("%d calls match and %d are unresolved, want some and %d",
			matched, unresolved, wantUnresolved))
	}
	return errors.Join(problems...)
}

// heldCalls returns the running and unresolved calls. The command leaves out idle spares.
func (c *company) heldCalls(t *testing.T) (calls []ledgerCall) {
	t.Helper()
	c.operator.authority.cretoJSON(t, &calls, "inference", "calls")
	return calls
}

// bills returns what the providers have billed, by request ID. It leaves out token counts, which are
// free, and the gateway's own probes, which no budget pays for. Month end reconciles those. It also leaves out
// the calls that a restore has lost. A model that the price book lacks counts at its fallback price,
// which is twice what the provider bills.
func (c *company) bills() map[string]billedCall {
	bills := map[string]billedCall{}
	for name, p := range c.providers {
		for _, call := range p.Bill().Calls {
			if call.Model == provider.NewClaude { // its records keep the estimate
				call.Cost *= 2
			}
			if call.Cost > 0 && !bytes.Contains(call.Body, []byte(`"Say OK."`)) {
				bills[call.RequestID] = billedCall{call, name}
			}
		}
	}
	for _, id := range c.lostCalls {
		delete(bills, id)
	}
	return bills
}

// billionths parses an amount of dollars.
func billionths(t *testing.T, dollars string) int64 {
	t.Helper()
	amount, ok := new(big.Rat).SetString(dollars)
	if !ok || !amount.Mul(amount, big.NewRat(1e9, 1)).IsInt() {
		t.Fatalf("%q is not an amount with at most nine decimals", dollars)
	}
	return amount.Num().Int64()
}
