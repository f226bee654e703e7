package gateway

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/spiffe"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/clitest"
)

func TestDisabledEstimatesAreExplained(t *testing.T) {
	to := target{deployment: &deployment{DeploymentConfig: DeploymentConfig{Name: "eu"}}, model: "small"}
	why := &refusal.Refusal{Meter: &kind.Refusal{Hint: calls.HintEstimatesDisabled}}
	e := new(Gateway).explain(t.Context(), new(exchange), to, &kind.CallReserveBody{EstimateReason: "unknown field mood"}, nil, why)
	if e.Status != http.StatusForbidden || e.Code != "estimates_disabled" || e.Retry || !strings.Contains(e.Message, "unknown field mood") {
		t.Errorf("got status %d and %v", e.Status, e)
	}
}

func TestRefusals(t *testing.T) {
	// The context is canceled, so the gateway cannot look the token up and has only the result.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	node := httptest.NewServer(http.NotFoundHandler())
	defer node.Close()
	ca, err := spiffe.NewCA(rand.Reader, "creto.test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	bundle, err := ca.Bundle()
	if err != nil {
		t.Fatal(err)
	}
	client, err := creto.Dial(ctx, creto.Options{Addrs: []string{node.Listener.Addr().String()}, CAPEM: bundle.PEM()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c, err := loadConfig(t, "deployments: [{name: eu, url: 'http://127.0.0.1'}]")
	if err != nil {
		t.Fatal(err)
	}
	routes, err := newRouter(c)
	if err != nil {
		t.Fatal(err)
	}
	g := &Gateway{config: c, log: slog.New(slog.DiscardHandler), client: client}
	to := target{deployment: routes.all[0], model: "small"}
	asked := &kind.CallReserveBody{Region: "global", Currency: "EUR", Bounds: map[string]uint64{kind.TokensInput: 10, kind.TokensOutput: 20}}

	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, []string{kind.CallReserve}, func(c refusaltest.Case) refusaltest.Answer {
		x := &exchange{r: &http.Request{}, request: new(wire.Request), caller: new(caller), class: kind.DataRestricted}
		why := refusal.Decode(c.Kind, c.Outcome, c.Detail)
		e := g.explain(ctx, x, to, asked, &creto.Result{State: creto.StateSequenced, Outcome: c.Outcome, Detail: c.Detail}, why)
		return refusaltest.Answer{
			Codes: fmt.Sprintf("%d %s retry=%t avoid_target=%t details=%v", e.Status, e.Code, e.Retry, x.caller.recentlyDenied(denial{to, x.class}), e.Details),
			Text:  e.Message,
		}
	}))
}
