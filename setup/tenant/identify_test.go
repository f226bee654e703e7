package tenant

import (
	"testing"

	"github.com/creto-systems/creto/setup/consent"
)

func TestConsentCoversOneStepOfOnePlan(t *testing.T) {
	const text = "publish the prices"
	plan, later := identify(text, text), identify(text)
	var confirmed consent.Confirmed
	confirmed.Add(plan[:1])
	if confirmed.Use(later[0].ID) {
		t.Error("another plan's step with the same text counts as confirmed")
	}
	if confirmed.Use(plan[1].ID) {
		t.Error("another step with the same text counts as confirmed")
	}
	if !confirmed.Use(plan[0].ID) {
		t.Error("the confirmed step does not count as confirmed")
	}
}
