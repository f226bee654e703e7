package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// commitTogether commits payloads as concurrent requests that share one batch.
func commitTogether(t *testing.T, s *Server, tenant nhi.ID, payloads ...[]byte) ([]*cretov1.SubmitResponse, []error) {
	t.Helper()
	g, key := signer{s}, usageBatchKey{tenant: tenant}
	// The payloads gather behind a batch that blocks.
	blocked, release := make(chan struct{}), make(chan struct{})
	var joined sync.WaitGroup
	s.usageBatches = &usageBatches{MaxSize: usageBatchBytes, MaxWait: time.Hour,
		Run: func(ctx context.Context, key usageBatchKey, events []unsignedEvent) ([]*cretov1.SubmitResponse, error) {
			if events[0].payload == nil {
				close(blocked)
				<-release
				return nil, errors.New("no event")
			}
			if len(events) != len(payloads) {
				t.Errorf("got a batch of %d events, want %d", len(events), len(payloads))
			}
			return g.commitBatch(ctx, key, events)
		},
	}
	var wg sync.WaitGroup
	wg.Go(func() { _, _, _ = s.usageBatches.Do(t.Context(), key, unsignedEvent{}, 0) })
	<-blocked
	out, errs := make([]*cretov1.SubmitResponse, len(payloads)), make([]error, len(payloads))
	for i, p := range payloads {
		joined.Add(1)
		ctx := &watchedContext{Context: t.Context(), waiting: sync.OnceFunc(joined.Done)}
		wg.Go(func() { out[i], errs[i] = g.commitOne(ctx, tenant, key.token, unsignedEvent{payload: p}) })
		joined.Wait()
	}
	close(release)
	wg.Wait()
	return out, errs
}

// watchedContext reports when its holder starts to wait, which a call does after joining a batch.
type watchedContext struct {
	context.Context
	waiting func()
}

func (c *watchedContext) Done() <-chan struct{} {
	c.waiting()
	return c.Context.Done()
}

func TestUsageBatchKeepsRequestsApart(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{})
	token := &registry.Token{ID: sha256.Sum256([]byte(s.token)), Agent: s.service}
	keys := make(map[nhi.ID]*nhi.PublicKey)
	for _, server := range s.Servers() {
		keys[server.identity.ID] = server.identity.Key.Public()
	}
	for i, server := range s.Servers() { // the leader and both followers
		event := func(token *registry.Token, id string, n uint64) []byte {
			usage := s.used(fmt.Sprint(i, id), n)
			usage.Dims = nil // they would need an addendum
			payload, _, err := newUsageService(server).Event(token, s.Tenant, usage, declarations{server}.splitter(t.Context(), s.Tenant, token.Link))
			if err != nil {
				t.Fatal(err)
			}
			return payload
		}
		unknownToken := &registry.Token{ID: nhi.Digest{1}, Agent: s.service}
		for _, tt := range []struct {
			name     string
			payloads [][]byte
			want     []string
		}{
			{"idempotency", [][]byte{event(token, "a", 1), event(token, "a", 1), event(token, "a", 2), event(token, "b", 1)}, []string{"SEQUENCED", "DUPLICATE", "CONFLICT", "SEQUENCED"}},
			{"an invalid event", [][]byte{event(token, "c", 1), event(unknownToken, "d", 1), event(token, "e", 1)}, []string{"SEQUENCED", "INVALID", "SEQUENCED"}},
			{"a payload that cannot be decoded", [][]byte{{0xff}, event(token, "f", 1)}, []string{"error", "SEQUENCED"}},
		} {
			out, errs := commitTogether(t, server, s.Tenant, tt.payloads...)
			for k, resp := range out {
				if errs[k] != nil {
					if tt.want[k] != "error" {
						t.Errorf("node %d, %s, request %d: %v", i, tt.name, k, errs[k])
					}
					continue
				}
				r := resp.GetResults()[0]
				if r.GetState().String() != "STATE_"+tt.want[k] {
					t.Errorf("node %d, %s, request %d: got %v, want %s", i, tt.name, k, r, tt.want[k])
				}
				if r.GetState() == cretov1.Result_STATE_SEQUENCED {
					checkReceipt(t, keys, resp)
				}
			}
		}
	}
	if got := s.spent("tokens"); got != 3*5 {
		t.Errorf("got %d tokens, want 15", got)
	}
}

// checkReceipt verifies the receipt of a response's only event.
func checkReceipt(t *testing.T, keys map[nhi.ID]*nhi.PublicKey, resp *cretov1.SubmitResponse) {
	t.Helper()
	r := resp.GetResults()[0]
	raw, err := verify.JoinReceipt(r.GetReceipt(), resp.GetReceiptSignatures()[r.GetReceiptSignature()-1])
	if err != nil {
		t.Fatal(err)
	}
	signed, err := verify.DecodeSignedReceipt(raw)
	if err != nil {
		t.Fatal(err)
	}
	if receipt, err := signed.Verify(keys[signed.Node]); err != nil || receipt.Index != r.GetIndex() {
		t.Errorf("got receipt %+v, %v, want one for leaf %d", receipt, err, r.GetIndex())
	}
}

// Revocation stops a token that is in use, and no other token of the same service.
func TestConcurrentHTTPUsageAndRevocation(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	other := s.agentToken(s.service)
	const callers = 16
	emptyReceipt := regexp.MustCompile(`"receipt":\s*""`)
	post := func(round string, want map[string]string) {
		var wg sync.WaitGroup
		for token, status := range want {
			for i := range callers {
				wg.Go(func() {
					receipts := i%2 == 0 // callers who decline must not cost the others their receipts
					got := exchange(t, s.Servers()[0].APIURL(), fmt.Sprintf("POST /v1/tenants/-/usage?receipts=%t\nAuthorization: Bearer %s\n"+
						`{"usage":[{"id":"%s-%t-%d","account":"%s","quantities":[{"meter":"tokens","n":"1"}]}]}`, receipts, token, round, token == other, i, s.account))
					if !strings.HasPrefix(got, "< "+status) {
						t.Errorf("%s revocation: got %s, want %s", round, got, status)
					}
					if status == "200" && emptyReceipt.MatchString(got) == receipts {
						t.Errorf("got %s, want a receipt: %t", got, receipts)
					}
				})
			}
		}
		wg.Wait()
	}
	post("before", map[string]string{s.token: "200", other: "200"})
	s.byAuthority(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: sha256.Sum256([]byte(s.token))})
	post("after", map[string]string{s.token: "401", other: "200"})
	if got := s.spent("tokens"); got != 3*callers {
		t.Errorf("got %d tokens, want %d", got, 3*callers)
	}
}
