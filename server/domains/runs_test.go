package domains

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	approval "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

func (s *sessionShop) fromNode(name string, body any) ledger.EventResult {
	ev := s.Event(s.node, name, body)
	ev.Event.Account = s.team
	return s.submit(ev)
}

func (s *sessionShop) actionToken(claim uint64, token nhi.Digest) ledger.EventResult {
	return s.fromNode(sandboxkind.Token, &sandboxkind.TokenBody{Claim: claim, Token: token, Actions: true})
}

func (s *sessionShop) requestWith(token nhi.Digest, operation string) ledger.EventResult {
	action := approval.Action{Operation: operation, Resource: registry.AccountResource(s.team), Parameters: []byte("{}"), Agent: s.bot.ID}
	ev := s.Under(s.link, s.Node, approval.Request, s.team, &approval.RequestBody{Action: action, Rendered: someDigest, Execution: someDigest})
	ev.Event.Agent, ev.Event.Gateway = s.bot.ID, &nhi.Gateway{Token: token, Intent: someDigest}
	return s.submit(ev)
}

func (s *sessionShop) runEnds() (ends []sandboxkind.RunEndBody) {
	var size uint64
	s.WithView(s.Tenant, func(v ledger.View) { size = v.NextIndex() })
	for i := range size {
		if stored := s.Stored(i); stored.Leaf.Kind == sandboxkind.RunEnd {
			var b sandboxkind.RunEndBody
			if err := canon.Unmarshal(stored.Payload, &b); err != nil {
				s.T.Fatal(err)
			}
			ends = append(ends, b)
		}
	}
	return ends
}

func TestRunIsCountedHoweverItEnds(t *testing.T) {
	for name, end := range map[string]func(*sessionShop, uint64){
		"final sample": func(s *sessionShop, claim uint64) { s.use(claim, sandboxkind.Counters{}, sandboxkind.EndKilled) },
		"node restarted": func(s *sessionShop, claim uint64) {
			s.byNode(sandboxkind.Sample, &sandboxkind.SampleBody{Claim: claim, End: sandboxkind.EndNodeStopped})
		},
		"node lost": func(s *sessionShop, _ uint64) {
			s.Advance(2 * time.Minute)
			s.Tick()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSessionShopAt(t, level.Runs)
			s.link = s.Delegate(nil, s.ada, s.bot, func(l *registry.Link) { l.Scopes[0].Actions = []string{sandboxkind.Create} })
			claim := s.bind(s.createWithToken(sandboxkind.RunSecret, "approval.*"))
			tokens := []nhi.Digest{{7}, {8}}
			for _, token := range tokens {
				s.Accepted(s.actionToken(claim, token))
				s.Accepted(s.requestWith(token, "tool.Bash"))
			}
			s.Want(verify.OutcomeUnauthorized, s.requestWith(tokens[0], "payments.refund"))
			s.Want(verify.OutcomeUnauthorized, s.requestWith(creatorToken, "tool.Bash"))

			end(s, claim)
			s.Want(verify.OutcomeExpired, s.requestWith(tokens[1], "tool.Bash"))
			ends := s.runEnds()
			if len(ends) != 1 || ends[0].Restored || ends[0].Claim != claim || ends[0].Counts != (sandboxkind.RunCounts{Requests: 2}) || !slices.Equal(ends[0].Tokens, tokens) {
				t.Errorf("got %+v, want one leaf with two requests and both tokens", ends)
			}
		})
	}
}

func TestSamplesRenewAnEndingRunWhileItSaves(t *testing.T) {
	// The lease is a minute, and a sample comes every ten seconds.
	for active, want := range map[uint32]time.Duration{level.V8: time.Minute, level.FinalSaves: 3 * time.Minute} {
		s := newSessionShopAt(t, active)
		claim := s.bind(s.createWithToken(sandboxkind.RunSecret))
		s.admin(sandboxkind.Kill, &sandboxkind.KillBody{Claim: claim})
		var got time.Duration
		for killed := s.Now; time.Duration(s.Now-killed) < want-15*time.Second; {
			s.use(claim, sandboxkind.Counters{}, "")
			s.Tick()
			s.WithView(s.Tenant, func(v ledger.View) {
				run, _ := sandbox.Get(v, claim)
				got = time.Duration(run.Deadline - killed).Round(10 * time.Second)
			})
		}
		if got != want || len(s.runEnds()) > 0 {
			t.Errorf("level %d: got a lease until %v after the kill and the ends %v, want an open run until %v", active, got, s.runEnds(), want)
		}
	}
}

func TestRunRecordsARestore(t *testing.T) {
	s := newSessionShopAt(t, level.Runs)
	s.bind(s.createWithToken(sandboxkind.RunSecret))
	s.Restore(s.Backup())
	s.Advance(2 * time.Minute)
	s.Tick()
	if ends := s.runEnds(); len(ends) != 1 || !ends[0].Restored {
		t.Errorf("got %+v, want a closing leaf that admits the restore", ends)
	}
}

func TestRunWithEveryTokenCloses(t *testing.T) {
	s := newSessionShopAt(t, level.Runs)
	claim := s.bind(s.createWithToken(sandboxkind.RunSecret))
	for i := range sandboxkind.MaxRunTokens {
		s.Accepted(s.actionToken(claim, nhi.Digest{9, byte(i >> 8), byte(i)}))
	}
	s.Want(verify.OutcomeLimit, s.actionToken(claim, sandboxToken))
	s.use(claim, sandboxkind.Counters{}, sandboxkind.EndKilled)
	if ends := s.runEnds(); len(ends) != 1 || len(ends[0].Tokens) != sandboxkind.MaxRunTokens {
		t.Errorf("got %d closing leaves, want one with every token", len(ends))
	}
}

func TestActionTokenOfAnotherSandbox(t *testing.T) {
	s := newSessionShopAt(t, level.Runs)
	s.Want(verify.OutcomeUnauthorized, s.actionToken(s.bind(s.createWithToken("other")), sandboxToken))

	s = newSessionShopAt(t, level.Runs)
	s.Accepted(s.actionToken(s.bind(s.createWithToken("other", "approval.*")), sandboxToken))
	s.Accepted(s.requestWith(sandboxToken, sandboxkind.ActionRequest))
	s.Want(verify.OutcomeUnauthorized, s.requestWith(sandboxToken, "payments.refund"))
}

func TestLevel5HasNoRuns(t *testing.T) {
	s := newSessionShopAt(t, level.V5)
	claim := s.bind(s.createWithToken(sandboxkind.RunSecret, "approval.*"))
	s.Want(verify.OutcomeInvalid, s.actionToken(claim, sandboxToken))
	s.Want(verify.OutcomeInvalid, s.fromNode(sandboxkind.Sample, &sandboxkind.SampleBody{Claim: claim, Sequence: 1, Transfers: sandboxkind.Transfers{Output: 1}}))
	s.use(claim, sandboxkind.Counters{}, sandboxkind.EndKilled)
	if ends := s.runEnds(); len(ends) != 0 {
		t.Errorf("got %+v, want no closing leaf", ends)
	}
}
