package server

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestTokenEndsWithItsDelegation(t *testing.T) {
	lane.Integration(t)
	s := openShop(t, DevConfig{Nodes: 1})
	cc := s.dial(0, s.ReadToken, false)
	human, humanKey := s.register(cc, registry.Human)
	agent, agentKey := s.register(cc, registry.Agent)
	link := s.delegate(cc, human, humanKey, agent, agentKey) // for one hour
	linkEnd := time.Now().Add(time.Hour).UnixNano()
	expires := time.Now().AddDate(0, 0, 90).UnixNano()
	token := s.newToken(registry.TokenCreateBody{Agent: agent, Link: link, Account: s.account, Expires: expires})
	check := func(status string, code int, words ...string) {
		t.Helper()
		body := fmt.Sprintf(`{"usage":[{"id":%q,"quantities":[{"meter":"tokens","n":"1"}]}]}`, rand.Text())
		var answer string
		eventually(t, "the ledger's time has caught up", func() bool {
			answer = exchange(t, s.Servers()[0].APIURL(), "POST /v1/tenants/"+s.Tenant.String()+"/usage\nAuthorization: Bearer "+token+"\n"+body)
			return !strings.HasPrefix(answer, "< 503")
		})
		list, err := cretov1.NewGatewayServiceClient(cc).ListTokens(t.Context(), &cretov1.ListTokensRequest{Tenant: s.Tenant[:]})
		if err != nil {
			t.Fatal(err)
		}
		got := list.GetTokens()[slices.IndexFunc(list.GetTokens(), func(x *cretov1.Token) bool { return nhi.ID(x.GetAgent()) == agent })]
		if early := time.Duration(linkEnd - got.GetEffectiveUntilNs()); got.GetStatus() != status || got.GetUntilNs() != expires || early.Round(time.Hour) != 0 {
			t.Errorf("listed: got %v, want %s until about %d", got, status, linkEnd)
		}
		if !strings.HasPrefix(answer, fmt.Sprint("< ", code)) {
			t.Errorf("%s: got %s, want %d", status, answer, code)
		}
		for _, word := range words {
			if !strings.Contains(answer, word) || !strings.Contains(got.GetReason(), word) {
				t.Errorf("%s: got %s and reason %q, want %q in both", status, answer, got.GetReason(), word)
			}
		}
	}

	for id, named := range map[nhi.ID]string{agent: agent.String(), human: link.String()} {
		s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: id, Reason: "test"})
		check("suspended", 403, named, "creto identity resume")
		s.byAuthority(registry.KindResume, &registry.StatusBody{ID: id, Reason: "test"})
		check("live", 200)
	}
	s.Clock.Advance(25 * time.Hour)
	check("expired", 403, "delegation "+link.String()+" expired at", "creto agent renew", "creto delegation create")
	s.byAuthority(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: link})
	check("revoked", 403, link.String(), "is revoked")
	s.byAuthority(registry.KindRevoke, &registry.StatusBody{ID: agent, Reason: "test"})
	check("revoked", 403, "identity "+agent.String()+" is revoked")
}
