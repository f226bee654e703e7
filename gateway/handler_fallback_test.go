package gateway

import (
	"net/http"
	"testing"
	"time"
)

func TestBrokenFallbackKeepsOutageRetryable(t *testing.T) {
	targets := []target{{deployment: new(deployment)}, {deployment: new(deployment)}}
	misconfigured := &failure{Error: permanent(http.StatusBadGateway, "upstream_error", "Status 403.")}
	for name, c := range map[string]struct {
		primary *failure
		retry   bool
	}{
		"paused":        {&failure{Error: targets[0].paused(time.Second, "Down")}, true},
		"bad gateway":   {&failure{Error: misconfigured.Error, forward: func() {}, providerStatus: http.StatusBadGateway}, true},
		"misconfigured": {misconfigured, false},
	} {
		if got := withOtherFailures(targets, []*failure{c.primary, misconfigured}, 1); got.Retry != c.retry {
			t.Errorf("%s: got retry %t, want %t", name, got.Retry, c.retry)
		}
	}
}
