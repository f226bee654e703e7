package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestTokenEventIsCommittedWithoutReceipt(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{})
	token := &registry.Token{ID: sha256.Sum256([]byte(s.token)), Agent: s.service}
	for i, server := range s.Servers() { // the leader and both followers
		g := signer{server}
		usage := s.used(fmt.Sprint(i), 1)
		usage.Dims = nil // they would need an addendum
		payload, _, err := newUsageService(server).Event(token, s.Tenant, usage, declarations{server}.splitter(t.Context(), s.Tenant, token.Link))
		if err != nil {
			t.Fatal(err)
		}
		e, err := nhi.DecodeEvent(payload)
		if err != nil {
			t.Fatal(err)
		}
		r, err := g.submitForToken(t.Context(), s.Tenant, token, edge.TokenEvent{
			Key: fmt.Sprint(i), Kind: e.Kind, Account: e.Account, Body: e.Body, Intent: e.Gateway.Intent,
		})
		if err != nil || r.GetState() != cretov1.Result_STATE_SEQUENCED || !verify.OutcomeCode(r.GetOutcomeCode()).Accepted() || r.GetReceipt() != nil {
			t.Errorf("node %d: got %v, %v, want an accepted event without a receipt", i, r, err)
		}
	}
}

func TestCallerCanDeclineReceipts(t *testing.T) {
	declining := metadata.NewIncomingContext(t.Context(), metadata.Pairs("creto-no-receipt", "1"))
	for ctx, want := range map[context.Context]bool{t.Context(): false, declining: true} {
		var got bool
		commit := receiptsAsRequested(ctx, func(_ context.Context, _ nhi.ID, subs []edge.Submission) ([]edge.Result, error) {
			got = subs[0].NoReceipt
			return nil, nil
		})
		if _, err := commit(ctx, nhi.ID{}, make([]edge.Submission, 1)); err != nil || got != want {
			t.Errorf("got NoReceipt %t, %v, want %t", got, err, want)
		}
	}
}
