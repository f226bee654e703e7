package node

import (
	"crypto/sha256"
	"fmt"
	"testing"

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
		g := &gatewayService{s: server}
		payload, _, err := g.event(token, 2, s.Tenant, s.used(fmt.Sprint(i), 1))
		if err != nil {
			t.Fatal(err)
		}
		e, err := nhi.DecodeEvent(payload)
		if err != nil {
			t.Fatal(err)
		}
		r, err := g.submitForToken(t.Context(), s.Tenant, token, tokenEvent{
			key: fmt.Sprint(i), kind: e.Kind, account: e.Account, body: e.Body, intent: e.Gateway.Intent,
		})
		if err != nil || r.GetState() != cretov1.Result_STATE_SEQUENCED || !verify.OutcomeCode(r.GetOutcomeCode()).Accepted() || r.GetReceipt() != nil {
			t.Errorf("node %d: got %v, %v, want an accepted event without a receipt", i, r, err)
		}
	}
}
