package gateway

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/gateway/outage"
)

func TestOnlyProviderFailuresPause(t *testing.T) {
	for reason, want := range map[string]bool{
		"the provider answered with status 502":                        true,
		"the provider's response broke off":                            true,
		"the provider answered with status 400; Azure can bill a call": false,
		"the gateway stopped reporting the call":                       false,
		"the call was canceled":                                        false,
	} {
		if got := providerFailure.MatchString(reason); got != want {
			t.Errorf("%s: got %v, want %v", reason, got, want)
		}
	}
}

func TestUnpricedModelIsNotProbed(t *testing.T) {
	h := newHarness(t, "deployments: [{name: d, ENDPOINT}]", []string{"other"}, nil)
	h.failures.Add(outage.FailedCall{ID: 1, At: time.Now()})
	w := h.call("/v1/chat/completions", shortChat)
	if known := &h.router.Load().all[0].services; !strings.Contains(w.Body.String(), "model_not_priced") || len(h.received) > 0 || !reflect.ValueOf(known).Elem().IsZero() {
		t.Errorf("got %s, the requests %v and the services %v, want only a refusal", w.Body, h.received, known)
	}
}
