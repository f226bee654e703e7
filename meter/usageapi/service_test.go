package usageapi

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// TestUsageOfAnotherAccountIsNoRepetition: senders with a token each, for an account each, may number what they send alike. What the second one
// sends must not pass for the first one's and be counted nowhere; that it is a conflict, it is told.
func TestUsageOfAnotherAccountIsNoRepetition(t *testing.T) {
	g := new(Service)
	one, two := nhi.ID{1}, nhi.ID{2}
	sent := func(charges nhi.ID, u *cretov1.Usage) *nhi.Event {
		t.Helper()
		u.Id, u.Quantities, u.TimeNs = "1", []*cretov1.Quantity{{Meter: "tokens", N: 5}}, 7
		payload, _, err := g.Event(&registry.Token{ID: nhi.Digest{charges[0], 9}, Agent: nhi.ID{9}, Account: charges}, nhi.ID{8}, u, new(dimension.Splitter))
		if err != nil {
			t.Fatal(err)
		}
		ev, err := nhi.DecodeEvent(payload)
		if err != nil {
			t.Fatal(err)
		}
		return ev
	}
	for name, intent := range map[string][]byte{"its own message": nil, "a translated one": make([]byte, 32)} {
		first, other := sent(one, &cretov1.Usage{Intent: intent}), sent(two, &cretov1.Usage{Intent: intent})
		if first.ID != other.ID || first.Gateway.Intent == other.Gateway.Intent {
			t.Errorf("%s, another account: got ids %x and %x, intents %x and %x, want one id and two intents", name, first.ID, other.ID, first.Gateway.Intent, other.Gateway.Intent)
		}
		if again := sent(nhi.ID{}, &cretov1.Usage{Intent: intent, Account: one[:]}); again.Gateway.Intent != first.Gateway.Intent {
			t.Errorf("%s, the same account under another token: got another intent", name)
		}
	}
}

func TestCheckQuantitiesNamesTheProblem(t *testing.T) {
	for want, quantities := range map[string][]*cretov1.Quantity{
		`"No Meter": `:                             {{Meter: "No Meter"}},
		"duplicate meter pages":                    {{Meter: "pages"}, {Meter: "pages"}},
		"the quantity of pages must be below 2^63": {{Meter: "pages", N: 1 << 63}},
	} {
		if err := checkQuantities(&cretov1.Usage{Quantities: quantities}); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
