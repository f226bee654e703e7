package gateway

import (
	"testing"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

func TestActionAfterRefusal(t *testing.T) {
	// Each budget has 10 left and refuses 30.
	budget := func(held uint64, mode kind.Mode) *refusal.Refusal {
		return &refusal.Refusal{Cause: refusal.Quota, Meter: &kind.Refusal{
			Meter: kind.MoneyMeter("USD"), Limit: 100, Charged: 90 - held, Open: held, Remaining: 10, Want: 30, Mode: mode,
		}}
	}
	rule := func(hint string) *refusal.Refusal {
		return &refusal.Refusal{Cause: refusal.Domain, Meter: &kind.Refusal{Hint: hint}}
	}
	var (
		spent      = budget(0, 0)
		littleHeld = budget(19, 0)
		held       = budget(20, 0)
		throttled  = budget(20, kind.Throttle)
		policy     = &refusal.Refusal{Cause: refusal.Policy}
		killSwitch = &refusal.Refusal{Cause: refusal.KillSwitch}
		clock      = &refusal.Refusal{Cause: refusal.Domain, Outcome: verify.OutcomeTimeQuality}

		large      = wire.Bounds{Prompt: minCountedPrompt}
		lacksCount = wire.Bounds{Prompt: minCountedPrompt, LacksCount: true}
	)
	type step struct {
		why  *refusal.Refusal
		want action
	}
	for name, c := range map[string]struct {
		state      retryState
		bounds     wire.Bounds
		unresolved uint64
		steps      []step
	}{
		"budget is spent":           {steps: []step{{spent, giveUp}}},
		"running calls hold enough": {steps: []step{{held, waitAndRetry}, {held, waitAndRetry}, {littleHeld, giveUp}}},
		"a hold is unresolved":      {unresolved: 1, steps: []step{{held, giveUp}}},
		"rate limit":                {state: retryState{mayCount: true}, bounds: large, steps: []step{{throttled, giveUp}}},
		"uncertain time":            {steps: []step{{clock, waitAndRetry}}},
		"new price book":            {steps: []step{{rule(calls.HintBook), reloadBook}}},
		"policy":                    {state: retryState{mayCount: true}, bounds: lacksCount, steps: []step{{policy, giveUp}}},
		"estimates are disabled":    {steps: []step{{rule(calls.HintEstimatesDisabled), giveUp}}},

		"large prompt":                  {state: retryState{mayCount: true}, bounds: large, steps: []step{{spent, countTokens}}},
		"counting comes before waiting": {state: retryState{mayCount: true}, bounds: large, steps: []step{{held, countTokens}}},
		"small prompt":                  {state: retryState{mayCount: true}, steps: []step{{spent, giveUp}}},
		"counted prompt is too large":   {state: retryState{counted: true}, bounds: large, steps: []step{{spent, giveUp}}},
		"policy forbids the count":      {state: retryState{counted: true}, steps: []step{{policy, dropCount}}},
		"ledger forbids the count":      {state: retryState{counted: true}, steps: []step{{rule(calls.HintEstimatesDisabled), dropCount}}},
		"kill switch after a count":     {state: retryState{counted: true}, steps: []step{{killSwitch, giveUp}}},

		"missing count":                      {bounds: lacksCount, steps: []step{{spent, waitAndRetry}, {spent, giveUp}}},
		"missing count, then the provider's": {state: retryState{mayCount: true}, bounds: lacksCount, steps: []step{{spent, waitAndRetry}, {spent, countTokens}}},
		"missing count of an unresolved call": {
			bounds: lacksCount, unresolved: 19, steps: []step{{littleHeld, waitAndRetry}, {littleHeld, giveUp}},
		},
		"missing count of a running call": {
			bounds: lacksCount, steps: []step{{littleHeld, waitAndRetry}, {littleHeld, waitAndRetry}, {spent, waitAndRetry}, {spent, giveUp}},
		},
	} {
		s := c.state
		s.unresolved = func(*kind.Refusal) uint64 { return c.unresolved }
		for i, step := range c.steps {
			s.record(step.why, &quote{bounds: c.bounds})
			if got := s.next(); got != step.want {
				t.Errorf("%s: after refusal %d: got action %d, want %d", name, i+1, got, step.want)
			}
		}
	}
}
