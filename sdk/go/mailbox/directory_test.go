package mailbox_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/messaging/messagingtest"
)

// showKeys makes the directory answer every lookup with one entry.
func showKeys(keys *cretov1.MailboxKeys) func(_, _ any) error {
	return func(_, response any) error {
		if r, ok := response.(*cretov1.GetMailboxKeysResponse); ok {
			r.Keys = keys
		}
		return nil
	}
}

// editProofs changes the proofs of one kind of event.
func editProofs(t *testing.T, event string, edit func(*verify.EventProof, *nhi.Event)) func(_, _ any) error {
	return func(_, response any) error {
		r, ok := response.(*cretov1.GetMessageProofResponse)
		if !ok {
			return nil
		}
		proof, err := verify.DecodeEventProof(r.GetFile())
		check(t, err)
		ev, err := nhi.DecodeEvent(proof.Payload)
		check(t, err)
		if ev.Kind == event {
			edit(proof, ev)
		}
		r.File, err = proof.Encode()
		return err
	}
}

func TestMessaging04UntrustedDirectory(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newPair(t, tenant)
	mallory := newParty(t, tenant)
	mallory.init()
	first := bob.pending().GetKeys()
	foreign := kind.Prekey(ratchet.NewPrekeySecret().Public())
	substitute := func(body kind.Body) func(*verify.EventProof, *nhi.Event) {
		return func(proof *verify.EventProof, ev *nhi.Event) {
			var err error
			ev.Body, err = kind.Encode(body)
			check(t, err)
			proof.Payload, err = ev.Encode()
			check(t, err)
		}
	}
	notKeys := proto.CloneOf(first)
	notKeys.Index = first.GetPrekeys()[0].GetIndex()
	identity := bob.Contents(t).Signed[0].Identity.Public()

	for name, lie := range map[string]func(_, _ any) error{
		"another agent's keys": showKeys(mallory.pending().GetKeys()),
		"another kind":         showKeys(notKeys),
		"substituted keys":     editProofs(t, kind.Keys, substitute(kind.KeysBody{Generation: 1, Identity: foreign.DH, Signed: foreign})),
		"substituted prekey":   editProofs(t, kind.Prekeys, substitute(kind.PrekeysBody{Identity: identity, Keys: []kind.Prekey{foreign}})),
		"not in the log":       editProofs(t, kind.Keys, func(p *verify.EventProof, _ *nhi.Event) { p.Path = p.Path[1:] }),
		"no signature":         editProofs(t, kind.Keys, func(p *verify.EventProof, _ *nhi.Event) { p.Evidence, p.Key = nil, nil }),
	} {
		alice.node.edit = lie
		if _, err := alice.trySend(bob, "secret"); !errors.Is(err, mailbox.ErrUnproved) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	alice.node.edit = nil
	equal(t, "messages sent", bob.pending().GetPending()+mallory.pending().GetPending(), 0)

	bob.init(mailbox.InitOptions{Reset: true})
	alice.send(bob, "current keys")
	bob.expect("current keys")
	alice.closeSession(bob)
	alice.node.edit = showKeys(first)
	wantError(t, second(alice.trySend(bob, "older keys")), mailbox.ErrStaleKeys)
	alice.node.edit = nil
	alice.send(bob, "honest directory")
	bob.expect("honest directory")

	// Somebody with Bob's signing key publishes prekeys, and then takes over the mailbox.
	bob.do(kind.Prekeys, kind.PrekeysBody{Identity: bob.Contents(t).Signed[1].Identity.Public(), Keys: []kind.Prekey{foreign}})
	wantError(t, second(bob.tryReceive()), mailbox.ErrForeignKeys)
	bob.init(mailbox.InitOptions{Reset: true})
	sender := bob.withStore(bob.Config.Dir)
	sender.init()
	thief := bob.withStore(t.TempDir())
	thief.init(mailbox.InitOptions{Reset: true})
	alice.send(bob, "for the new store")
	wantError(t, second(bob.tryReceive()), mailbox.ErrForeignKeys)
	wantError(t, second(bob.Init(t.Context(), mailbox.InitOptions{})), mailbox.ErrForeignKeys)
	wantError(t, second(sender.trySend(alice, "unreadable")), mailbox.ErrForeignKeys)
	thief.expect("for the new store")
}

// replaceKeys has the tenant's authority replace Bob's signing key, whose holder publishes a messaging key.
func replaceKeys(t *testing.T, tenant *messagingtest.Tenant, bob *party) (_ *party, fingerprint string) {
	replaced := bob.withStore(t.TempDir())
	key, err := nhi.GenerateKey(rand.Reader)
	check(t, err)
	rotation, err := registry.NewRotation(key, tenant.Trust.LedgerID, tenant.ID, bob.ID, registry.Agent, 0)
	check(t, err)
	check(t, tenant.Do(t.Context(), registry.KindRotate, rotation))
	holder := *bob.Party
	holder.Key, replaced.Party = key, &holder
	check(t, tenant.Delegate(t.Context(), tenant.Human, &holder, nil))
	replaced.Config.Agent, err = tenant.ActOn(tenant.Client, &holder, tenant.ID)
	check(t, err)
	replaced.restart()
	return replaced, replaced.init(mailbox.InitOptions{Reset: true}).Fingerprint
}

func TestAcceptKeys(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newPair(t, tenant)
	alice.send(bob, "pins both keys")
	bob.expect("pins both keys")

	replaced, fingerprint := replaceKeys(t, tenant, bob)
	keyErr, ok := errors.AsType[*mailbox.KeyError](second(alice.trySend(bob, "secret")))
	if !ok || *keyErr != (mailbox.KeyError{Reason: mailbox.ErrKeyChanged, Peer: bob.ID, Fingerprint: fingerprint}) {
		t.Fatalf("sending to replaced keys: %v", keyErr)
	}
	replaced.send(alice, "it is me")
	alice.peek("error: key_changed")
	if alice.AcceptKeys(t.Context(), bob.ID, "abc") == nil {
		t.Fatal("AcceptKeys took a malformed fingerprint")
	}
	check(t, alice.AcceptKeys(t.Context(), bob.ID, alice.init().Fingerprint))
	wantError(t, second(alice.trySend(bob, "secret")), mailbox.ErrKeyChanged)
	check(t, alice.AcceptKeys(t.Context(), bob.ID, fingerprint))
	alice.expect("it is me")
	alice.send(bob, "welcome")
	replaced.expect("welcome")
}

// The messages that await keys fill several pages, both by their number and by their size.
func TestMessagesThatAwaitKeysBlockNobody(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newPair(t, tenant)
	carol := newParty(t, tenant)
	carol.init()
	bob.send(alice, "pins both keys")
	alice.expect("pins both keys")
	replaced, fingerprint := replaceKeys(t, tenant, bob)

	var sent []string
	for i := range 60 {
		sent = append(sent, fmt.Sprint(i, strings.Repeat(".", 40<<10)))
		replaced.send(alice, sent[i])
	}
	for _, limit := range []int{1, 0} {
		id := carol.send(alice, "behind them").ID
		got, err := alice.Receive(t.Context(), mailbox.ReceiveOptions{Limit: limit})
		check(t, err)
		equal(t, "the last message", string(got[len(got)-1].Content), "behind them")
		check(t, alice.Ack(t.Context(), id))
	}

	check(t, alice.AcceptKeys(t.Context(), bob.ID, fingerprint))
	for len(sent) > 0 {
		got, err := alice.Receive(t.Context(), mailbox.ReceiveOptions{Limit: 1})
		if err != nil || len(got) != 1 || string(got[0].Content) != sent[0] {
			t.Fatalf("got %d messages and %v, want message %.2s", len(got), err, sent[0])
		}
		check(t, alice.Ack(t.Context(), got[0].ID))
		sent = sent[1:]
	}
}
