package gateway

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/gateway/telemetry"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const providerKey = "provider-secret"

var agentKey = registry.TokenPrefix + base64.RawURLEncoding.EncodeToString(make([]byte, len(nhi.ID{})+32))

// harness is a gateway between a scripted provider and a ledger that only applies a region policy.
type harness struct {
	*Gateway
	t testing.TB

	mu           sync.Mutex
	deniedRegion string
	received     []received
	reserved     []*kind.CallReserveBody
	settled      []*kind.CallSettleBody
}

// received is a request at the provider.
type received struct {
	uri, body string
	header    http.Header
}

// newHarness replaces ENDPOINT in the settings with the provider's URL and key. Each model costs one
// unit for a token.
func newHarness(t testing.TB, settings string, models []string, provider http.HandlerFunc) *harness {
	t.Helper()
	h := &harness{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		h.mu.Lock()
		h.received = append(h.received, received{r.RequestURI, string(body), r.Header})
		h.mu.Unlock()
		provider(w, r)
	}))
	t.Cleanup(server.Close)
	t.Setenv("TEST_PROVIDER_KEY", providerKey)
	c, err := loadConfig(t, strings.ReplaceAll(settings, "ENDPOINT", "url: '"+server.URL+"', key_env: TEST_PROVIDER_KEY"))
	check(t, err)
	c.Wait = time.Minute

	g := &Gateway{config: c, log: slog.New(slog.DiscardHandler), bodyMemory: newBodyMemory(c.MaxRequestBytes), upstream: t.Context(), idKey: make([]byte, 32)}
	h.Gateway, g.client = g, harnessConn{h: h}
	routes, err := newRouter(c)
	check(t, err)
	g.router.Store(routes)
	g.checkMemory = newBodyMemory(c.MaxRequestBytes)
	g.spool, err = accounting.OpenSpool(t.TempDir(), g.log)
	check(t, err)
	g.telemetry, err = telemetry.New(t.Context(), "")
	check(t, err)

	var charges []string
	for _, model := range models {
		for _, meter := range []string{kind.TokensInput, kind.TokensOutput} {
			charges = append(charges, fmt.Sprintf(`{"id": "c%d", "meter": %q, "where": {"model": [%q]}, "tiers": [{"price": "0.000000001"}]}`, len(charges), meter, model))
		}
	}
	prices, err := price.ParseBook([]byte(`{"id": "b", "currency": "USD", "effective": "2026-01-01T00:00:00Z", "charges": [` + strings.Join(charges, ",") + `]}`))
	check(t, err)
	g.books = &books{checked: time.Now().Add(time.Hour)}
	g.books.current.Store(&book{Book: prices, hash: nhi.Digest{1}, rates: map[string]rates{}})
	_, token, _ := registry.ParseToken(agentKey)
	g.callers.add(&caller{Caller: accounting.Caller{Token: token}, class: kind.TokenDataClass(nil), checked: time.Now().Add(time.Hour)})

	key, err := nhi.GenerateKey(rand.Reader)
	check(t, err)
	g.accounting = accounting.New(accounting.Config{
		Conn: harnessConn{h: h}, Key: key, Spool: g.spool, Timeout: c.Wait, Log: g.log,
		Warn: func(err error) { t.Error(err) },
	})
	g.background.Go(func() { g.accounting.Run(t.Context()) })
	t.Cleanup(func() {
		g.background.Wait()
		check(t, g.spool.Close())
	})
	return h
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// harnessConn submits events to the harness. Every read gets an empty answer, so no budget is tight.
type harnessConn struct {
	grpc.ClientConnInterface
	h *harness
}

func (harnessConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error { return nil }

func (harnessConn) Close() error { return nil }

func (c harnessConn) Submit(_ context.Context, req *cretov1.SubmitRequest) (results []*creto.Result, _ error) {
	for _, payload := range req.GetEnvelopes()[0].GetPayloads() {
		results = append(results, c.h.decide(payload))
	}
	return results, nil
}

func (h *harness) decide(payload []byte) *creto.Result {
	h.mu.Lock()
	defer h.mu.Unlock()
	ev, _ := nhi.DecodeEvent(payload) // the gateway has just encoded it
	r := &creto.Result{State: creto.StateSequenced, Index: uint64(len(h.reserved) + 1)}
	if ev.Kind == kind.CallSettle {
		b, _ := kind.DecodeCallSettleBody(ev.Body)
		h.settled = append(h.settled, b)
	} else if b, _ := kind.DecodeCallReserveBody(ev.Body); h.deniedRegion != "" && b.Region == h.deniedRegion {
		r.Outcome = verify.OutcomeDenied
		r.Detail, _ = canon.Marshal(ledger.PolicyRefusal{Policies: []string{"regions"}})
	} else {
		h.reserved = append(h.reserved, b)
	}
	return r
}

// call sends a POST request and waits for its settlements. The header is names and values in turn.
func (h *harness) call(path, body string, header ...string) *httptest.ResponseRecorder {
	h.t.Helper()
	h.received, h.reserved, h.settled = nil, nil, nil
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+agentKey)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	h.ServeHTTP(w, r)
	h.awaitSettlements()
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, got := range h.received {
		if strings.Contains(fmt.Sprint(got), agentKey) {
			h.t.Errorf("the provider received the agent's key: %v", got)
		}
	}
	if strings.Contains(fmt.Sprint(w.Header(), w.Body), providerKey) {
		h.t.Errorf("the caller received the provider's key: %s", w.Body)
	}
	return w
}

// dropProbes removes the gateway's own calls from those that the provider has received.
func (h *harness) dropProbes() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.received = slices.DeleteFunc(h.received, func(r received) bool { return strings.Contains(r.body, "Say OK.") })
}

func (h *harness) awaitSettlements() {
	h.t.Helper()
	for deadline := time.Now().Add(time.Minute); h.accounting.Unsettled() > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			h.t.Fatal("a call was not settled")
		}
	}
}
