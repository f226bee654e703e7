package domains

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

var creatorToken, sandboxToken = nhi.Digest{1}, nhi.Digest{2}

// createWithToken creates a sandbox that asks for a secret, with a token that also has the actions.
func (s *sessionShop) createWithToken(secret string, actions ...string) uint64 {
	s.admin(registry.KindTokenCreate, registry.TokenCreateBody{
		Token: creatorToken, Agent: s.bot.ID, Link: s.link.ID, Account: s.team, Actions: append(actions, sandboxkind.Create), Expires: s.Now + int64(time.Hour),
	})
	body := *createBody
	body.Secrets = []string{secret}
	ev := s.Under(s.link, s.Node, sandboxkind.Create, s.team, &body)
	ev.Event.Agent, ev.Event.Gateway = s.bot.ID, &nhi.Gateway{Token: creatorToken, Intent: someDigest}
	return s.Accepted(s.submit(ev)).Index
}

func (s *sessionShop) bind(claim uint64) uint64 {
	s.byNode(sandboxkind.Bind, &sandboxkind.BindBody{Claim: claim, Instance: [16]byte{1}, Statement: []byte("checked at the edge")})
	return claim
}

func (s *sessionShop) requestToken(claim uint64) ledger.EventResult {
	ev := s.Event(s.node, sandboxkind.Token, &sandboxkind.TokenBody{Claim: claim, Token: sandboxToken})
	ev.Event.Account = s.team
	return s.submit(ev)
}

func TestSandboxTokenAllowsOnlyModelCalls(t *testing.T) {
	s := newSessionShop(t)
	s.Accepted(s.requestToken(s.bind(s.createWithToken(sandboxkind.InferenceSecret, "data_class.public", "inference.*"))))
	s.WithView(s.Tenant, func(v ledger.View) {
		got := must(registry.ResolveToken(ledger.RegistryView(v), sandboxToken, v.NextIndex()))
		want := []string{"data_class.public", "inference.reserve", "inference.settle"}
		if got.Agent != s.bot.ID || got.Link != s.link.ID || got.Account != s.team || !slices.Equal(got.Actions, want) {
			t.Errorf("got %+v, want the creator's token with only %q", got, want)
		}
		if got.Live(s.Now) != nil || got.Live(s.Now+int64(sandboxkind.TokenLifetime+time.Second)) == nil {
			t.Errorf("got a lifetime of %v, want %v", time.Duration(got.Until-s.Now), sandboxkind.TokenLifetime)
		}
	})
}

func TestSandboxTokenRefusals(t *testing.T) {
	create := func(s *sessionShop) uint64 { return s.createWithToken(sandboxkind.InferenceSecret, "inference.*") }
	for name, c := range map[string]struct {
		want    verify.OutcomeCode
		prepare func(*sessionShop) uint64
	}{
		"no receipt":     {verify.OutcomeClosed, create},
		"not asked for":  {verify.OutcomeUnauthorized, func(s *sessionShop) uint64 { return s.bind(s.createWithToken("other", "inference.*")) }},
		"no model calls": {verify.OutcomeUnauthorized, func(s *sessionShop) uint64 { return s.bind(s.createWithToken(sandboxkind.InferenceSecret)) }},
		"another node": {verify.OutcomeNotFound, func(s *sessionShop) uint64 {
			claim := s.bind(create(s))
			s.node = s.Node
			return claim
		}},
		"ended": {verify.OutcomeClosed, func(s *sessionShop) uint64 {
			claim := s.bind(create(s))
			s.use(claim, sandboxkind.Counters{}, sandboxkind.EndCrashed)
			return claim
		}},
		"creator revoked": {verify.OutcomeClosed, func(s *sessionShop) uint64 {
			claim := s.bind(create(s))
			s.admin(registry.KindTokenRevoke, registry.TokenRevokeBody{Token: creatorToken})
			return claim
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSessionShop(t)
			s.Want(c.want, s.requestToken(c.prepare(s)))
		})
	}
	old := newShop(t, level.V3)
	if got := (&sessionShop{old, old.Node}).requestToken(1); !errors.Is(got.Err, ledger.ErrUnknownKind) {
		t.Errorf("at level 3: got %+v, want %v", got, ledger.ErrUnknownKind)
	}
}

func TestSupervisedSandboxGetsNoToken(t *testing.T) {
	for active, want := range map[uint32]verify.OutcomeCode{level.V5: verify.OutcomeAccepted, level.SandboxHooks: verify.OutcomeUnauthorized} {
		s := newSessionShopAt(t, active)
		s.link = s.Delegate(nil, s.ada, s.bot, func(l *registry.Link) {
			l.Scopes[0].Actions = []string{"inference.*", "sandbox.*", "tool.supervised"}
		})
		s.Want(want, s.requestToken(s.bind(s.createWithToken(sandboxkind.InferenceSecret, "inference.*"))))
	}
}

func TestRunCallsOnlyItsCreatorsTools(t *testing.T) {
	const accepted, refused = verify.OutcomeAccepted, verify.OutcomeUnauthorized
	var many []string
	for _, server := range "abcdefghijklm" {
		many = append(many, "mcp."+string(server)+".*")
	}
	for name, c := range map[string]struct {
		active              uint32
		secret, token, link string
		want                verify.OutcomeCode
	}{
		"all servers":             {token: "approval.* mcp.*", want: accepted},
		"this server":             {token: "approval.* mcp.a.*", want: accepted},
		"a full token":            {token: "approval.* " + strings.Join(many, " "), want: accepted},
		"another server":          {token: "approval.* mcp.b.*", want: refused},
		"no tools":                {token: "approval.*", want: refused},
		"no requests":             {token: "mcp.*", want: refused},
		"a narrower delegation":   {token: "approval.* mcp.*", link: "approval.* mcp.b.*", want: refused},
		"a delegation of no asks": {token: "approval.* mcp.*", link: "mcp.*", want: refused},
		"not a run":               {token: "approval.* mcp.*", secret: "other", want: refused},
		"level 6":                 {token: "approval.* mcp.*", active: level.V6, want: refused},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSessionShopAt(t, cmp.Or(c.active, level.RunServers))
			s.link = s.Delegate(nil, s.ada, s.bot, func(l *registry.Link) {
				l.Scopes[0].Actions = append(strings.Fields(cmp.Or(c.link, "approval.* mcp.*")), sandboxkind.Create)
			})
			claim := s.bind(s.createWithToken(cmp.Or(c.secret, sandboxkind.RunSecret), strings.Fields(c.token)...))
			s.Accepted(s.actionToken(claim, sandboxToken))
			s.Want(c.want, s.requestWith(sandboxToken, "mcp.a.read"))
			s.Want(refused, s.requestWith(sandboxToken, "payments.refund"))
		})
	}
}
