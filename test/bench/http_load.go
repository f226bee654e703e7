package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/cluster"
)

const httpCallers = 64

// httpRoute is a route that records one event. body is a format of the event ID, the account and
// the amount.
type httpRoute struct{ path, body string }

// The two requests of docs/guides/usage.md.
var (
	usageRoute      = httpRoute{"/v1/tenants/-/usage?receipts=false", `{"usage":[{"id":"call-%d","account":"%s","quantities":[{"meter":"tok","n":%d}]}]}`}
	cloudEventRoute = httpRoute{"/v1/events", `{"specversion":"1.0","id":"call-%d","source":"bench","type":"tok","subject":"%s","data":{"value":%d}}`}
)

// httpLoad records usage over HTTPS with one agent token.
type httpLoad struct {
	tenant  *cluster.Tenant
	account nhi.ID
	token   string
	client  *http.Client
	sent    atomic.Uint64
	total   atomic.Uint64 // of their amounts
}

func newHTTPLoad(ctx context.Context, t *cluster.Tenant) (*httpLoad, error) {
	l := &httpLoad{tenant: t, client: &http.Client{Transport: &http.Transport{
		// As in dial, checking the certificate would cost nothing once connected.
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13},
		MaxIdleConnsPerHost: httpCallers,
	}}}
	agent, err := t.Worker(ctx, nil)
	if err != nil {
		return nil, err
	}
	if l.account, err = t.Account(ctx, "tok", 1<<50); err != nil {
		return nil, err
	}
	l.token, err = t.CreateToken(ctx, agent, nhi.ID{}, "usage")
	return l, err
}

// run sends events to one node in a closed loop and returns the accepted events per second.
func (l *httpLoad) run(ctx context.Context, address string, route httpRoute, length time.Duration) (float64, error) {
	before, start := l.sent.Load(), time.Now()
	url, account := "https://"+address+route.path, l.account.String()
	_, err := generator{callers: httpCallers, length: length}.run(ctx, func(ctx context.Context, _, _ int) error {
		amount := randomAmount()
		l.total.Add(amount)
		return l.post(ctx, url, fmt.Sprintf(route.body, l.sent.Add(1), account, amount))
	})
	return float64(l.sent.Load()-before) / time.Since(start).Seconds(), err
}

// post sends one event and fails unless the ledger accepts it.
func (l *httpLoad) post(ctx context.Context, url, event string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(event))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+l.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := l.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	var answer struct{ Results []struct{ Outcome string } }
	if resp.StatusCode != http.StatusOK || json.Unmarshal(raw, &answer) != nil || len(answer.Results) != 1 || answer.Results[0].Outcome != "accepted" {
		return fmt.Errorf("event was not accepted: %s: %s", resp.Status, raw)
	}
	return nil
}

// checkTotal fails unless the ledger has counted every event exactly once.
func (l *httpLoad) checkTotal(ctx context.Context) error {
	now := time.Now()
	resp, err := cretov1.NewMeterServiceClient(l.tenant.Client).QueryUsage(ctx, &cretov1.QueryUsageRequest{
		Tenant: l.tenant.ID[:], Account: l.account[:], Meter: "tok", FromTimeNs: now.Add(-2 * time.Hour).UnixNano(), ToTimeNs: now.Add(2 * time.Hour).UnixNano(),
	})
	if err != nil {
		return err
	}
	var total uint64
	for _, row := range resp.GetRows() {
		total += row.GetSum()
	}
	if want := l.total.Load(); total != want {
		return fmt.Errorf("the ledger's total is %d, want %d", total, want)
	}
	return nil
}
