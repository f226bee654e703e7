package messaging_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"
	"uuid"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/messaging/messagingtest"
)

// conversation has one queued message from alice to bob, and a second session for submit.
type conversation struct {
	tenant     *messagingtest.Tenant
	alice, bob *user
	queued     uint64
	open       kind.OpenBody
	send       kind.SendBody

	info    mailbox.Info
	charges charges
}

func newConversation(t *testing.T) *conversation {
	t.Helper()
	c := &conversation{tenant: messagingtest.Shared(t).Tenant(t)}
	c.alice, c.bob = newUser(t, c.tenant), newUser(t, c.tenant)
	c.queued = c.alice.send(t, c.bob, "queued").ID
	c.open = kind.OpenBody{To: c.bob.ID, Keys: c.bob.keysIndex(t)}
	c.send = kind.SendBody{To: c.bob.ID, Session: accepted(t, c.alice.Agent.Agent, kind.Open, c.open), Sequence: 1, Size: 100, TTL: 3600}
	c.info, c.charges = c.bob.info(t), charged(t, c.tenant)
	if c.info.Pending != 1 || c.info.Prekeys != 94 || c.charges.Messages != 1 || len(addenda(t, c.tenant, c.queued)) != 1 {
		t.Fatalf("got mailbox %+v and charges %+v, want one stored message and two claims", c.info, c.charges)
	}
	return c
}

func (c *conversation) expectUnchanged(t *testing.T) {
	t.Helper()
	if info, charges := c.bob.info(t), charged(t, c.tenant); info != c.info || charges != c.charges {
		t.Errorf("got mailbox %+v and charges %+v, want %+v and %+v", info, charges, c.info, c.charges)
	}
}

// expectRefused submits an open and a send as alice, and then sends through her client.
func (c *conversation) expectRefused(t *testing.T, want verify.OutcomeCode) {
	t.Helper()
	// The tenant's client reaches the ledger even if alice's token is no longer valid.
	alice, err := c.tenant.Act(c.alice.Party, c.tenant.ID)
	check(t, err)
	opened := submit(t, alice, kind.Open, c.open)
	sent := submit(t, alice, kind.Send, c.send, creto.WithAddendum(randomBytes(int(c.send.Size))))
	if opened.Outcome != want || sent.Outcome != want {
		t.Errorf("got outcome %s for the open and %s for the send, want %s", opened.Outcome, sent.Outcome, want)
	}
	if len(addenda(t, c.tenant, sent.Index)) != 0 {
		t.Error("the log returns the ciphertext of the refused message")
	}
	_, err = c.alice.box.Send(t.Context(), c.bob.ID, []byte("refused"), mailbox.SendOptions{})
	if mailbox.Code(err) != want.String() && status.Code(err) != codes.Unauthenticated {
		t.Errorf("Send: got %v, want outcome %s or an invalid token", err, want)
	}
	c.expectUnchanged(t)
}

func (c *conversation) expectWithheld(t *testing.T) {
	t.Helper()
	c.bob.expect(t)
	c.bob.expectState(t, c.queued, kind.StateWithheld)
}

// forbidMailbox returns a Cedar rule against messages to bob.
func (c *conversation) forbidMailbox() string {
	return fmt.Sprintf(`forbid (principal, action == Action::"message.send", resource == Resource::%q);`, kind.Resource(c.bob.ID))
}

func TestMessaging06RefusalsQueueClaimAndChargeNothing(t *testing.T) {
	lane.E2E(t)
	t.Run("hard policy", func(t *testing.T) {
		c := newConversation(t)
		check(t, c.tenant.Do(t.Context(), oversight.Publish, &oversight.PublishBody{Hard: authz.DefaultHard + `@id("quiet") ` + c.forbidMailbox()}))
		c.expectRefused(t, verify.OutcomeDenied)
		c.bob.send(t, c.alice, "other mailboxes are open")

		// The refusal leaves a gap in the session, which the recipient skips.
		check(t, c.tenant.Do(t.Context(), oversight.Publish, &oversight.PublishBody{Hard: authz.DefaultHard}))
		c.alice.send(t, c.bob, "allowed")
		c.bob.expect(t, "queued", "allowed")
	})
	t.Run("soft policy", func(t *testing.T) {
		c := newConversation(t)
		approver, err := c.tenant.Register(t.Context(), registry.Human)
		check(t, err)
		step := oversight.Step{Eligible: []nhi.ID{approver.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}
		chains, err := oversight.EncodeChains([]oversight.Chain{{Name: "review", Steps: []oversight.Step{step}}})
		check(t, err)
		check(t, c.tenant.Do(t.Context(), oversight.Publish, &oversight.PublishBody{
			Hard: authz.DefaultHard, Soft: `@id("ask") @oversight("review") ` + c.forbidMailbox(), Chains: chains,
		}))
		c.expectRefused(t, verify.OutcomeNeedsApproval)
		c.bob.expect(t, "queued")
	})
	t.Run("missing scope", func(t *testing.T) {
		c := newConversation(t)
		check(t, c.tenant.Delegate(t.Context(), c.tenant.Human, c.alice.Party, func(l *registry.Link) {
			l.Scopes[0].Actions = []string{kind.Keys, kind.Ack, kind.Close, kind.Prekeys}
		}))
		c.alice.reconnect(t, c.tenant)
		c.expectRefused(t, verify.OutcomeUnauthorized)
		c.bob.expect(t, "queued")
	})
	t.Run("revoked link", func(t *testing.T) {
		c := newConversation(t)
		check(t, c.tenant.Do(t.Context(), registry.KindRevokeLink, &registry.RevokeLinkBody{Link: c.alice.Link}))
		c.expectRefused(t, verify.OutcomeRevoked)
		c.expectWithheld(t)
		newUser(t, c.tenant).send(t, c.bob, "from another sender")
		c.bob.expect(t, "from another sender")
	})
	t.Run("kill switch", func(t *testing.T) {
		c := newConversation(t)
		_, err := c.tenant.Authority.Agent.SetKillSwitch(t.Context(), c.alice.ID, true, "test")
		check(t, err)
		c.expectRefused(t, verify.OutcomeDenied)
		c.expectWithheld(t)

		_, err = c.tenant.Authority.Agent.SetKillSwitch(t.Context(), c.alice.ID, false, "test")
		check(t, err)
		c.alice.send(t, c.bob, "resumed")
		c.bob.expect(t, "queued", "resumed")
	})
	t.Run("token", testTokenIsRefused)
	t.Run("foreign tenant", testForeignTenantIsRefused)
}

// testTokenIsRefused signs events as a node does for the holder of a token.
func testTokenIsRefused(t *testing.T) {
	c := newConversation(t)
	cfg, err := datadir.LoadConfig(filepath.Join(c.tenant.Cluster.Nodes[0].Dir, datadir.ConfigFile))
	check(t, err)
	node, err := cfg.LoadIdentity()
	check(t, err)
	token := sha256.Sum256(randomBytes(32))
	check(t, c.tenant.Do(t.Context(), registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: token, Agent: c.alice.ID, Link: c.alice.Link, Account: c.tenant.ID,
		Actions: append(kind.Actions(), meter.Usage), Expires: time.Now().Add(time.Hour).UnixNano(),
	}))
	asToken := func(event string, body []byte, addenda ...nhi.Addendum) *creto.Result {
		ev := &nhi.Event{
			V: 1, LedgerID: c.tenant.Trust.LedgerID, Tenant: c.tenant.ID, ID: uuid.NewV7(), Kind: event, Body: body,
			Agent: c.alice.ID, Link: c.alice.Link, Account: c.tenant.ID, ClientTime: time.Now().UnixNano(),
			Nonce: [16]byte(randomBytes(16)), Gateway: &nhi.Gateway{Token: token, Intent: sha256.Sum256(body)},
		}
		signed := new(creto.Signed)
		for _, a := range addenda {
			ev.Addenda, signed.Addenda = []nhi.Digest{nhi.AddendumDigest(a)}, [][]nhi.Addendum{{a}}
		}
		payload, err := ev.Encode()
		check(t, err)
		signed.Envelope, err = nhi.SignEvent(node.Key, payload)
		check(t, err)
		results, err := c.tenant.Authority.Agent.Send(t.Context(), signed)
		check(t, err)
		return results[0]
	}
	check(t, asToken(meter.Usage, cluster.Usage("tokens", 1)).Err()) // the token works for other events

	keys, entry := randomKeys(), c.alice.keysIndex(t)
	keys.Generation = 2
	ciphertext := nhi.Addendum{Salt: [16]byte(randomBytes(16)), Data: randomBytes(int(c.send.Size))}
	for event, r := range map[string]*creto.Result{
		kind.Keys: asToken(kind.Keys, canon.MustMarshal(keys)),
		kind.Open: asToken(kind.Open, canon.MustMarshal(c.open)),
		kind.Send: asToken(kind.Send, canon.MustMarshal(c.send), ciphertext),
	} {
		if r.Outcome != verify.OutcomeUnauthorized {
			t.Errorf("%s: got %+v, want outcome %s", event, r, verify.OutcomeUnauthorized)
		}
	}
	if c.alice.keysIndex(t) != entry {
		t.Error("a token replaced the agent's keys")
	}
	c.expectUnchanged(t)
}

func testForeignTenantIsRefused(t *testing.T) {
	c := newConversation(t)
	foreign := messagingtest.Shared(t).Tenant(t)
	eve := newUser(t, foreign)
	if _, err := eve.box.Send(t.Context(), c.bob.ID, []byte("hello"), mailbox.SendOptions{}); !errors.Is(err, kind.ReasonNoMailbox) {
		t.Errorf("Send: got %v, want %v", err, kind.ReasonNoMailbox)
	}
	ciphertext := creto.WithAddendum(randomBytes(int(c.send.Size)))
	for _, r := range []*creto.Result{submit(t, eve.Agent.Agent, kind.Open, c.open), submit(t, eve.Agent.Agent, kind.Send, c.send, ciphertext)} {
		if kind.ReasonOf(r.Detail) != kind.ReasonNoMailbox {
			t.Errorf("event in the sender's tenant: got %+v, want %v", r, kind.ReasonNoMailbox)
		}
	}
	visitor, err := c.tenant.Act(eve.Party, c.tenant.ID)
	check(t, err)
	if _, err := visitor.Do(t.Context(), kind.Open, canon.MustMarshal(c.open)); err == nil {
		t.Error("the recipient's tenant accepted an open from a foreign agent")
	}
	if _, err := visitor.Do(t.Context(), kind.Send, canon.MustMarshal(c.send), ciphertext); err == nil {
		t.Error("the recipient's tenant accepted a message from a foreign agent")
	}
	request := &cretov1.FetchMessagesRequest{Tenant: c.tenant.ID[:], Agent: c.bob.ID[:], Limit: 1}
	if _, err := cretov1.NewMessageServiceClient(eve.Client).FetchMessages(t.Context(), request); err == nil {
		t.Error("a foreign agent read the mailbox")
	}
	if got := charged(t, foreign); got != (charges{}) {
		t.Errorf("the foreign tenant was charged %+v", got)
	}
	c.expectUnchanged(t)
}
