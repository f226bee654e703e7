package mailbox_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/test/lane"
)

func TestMessaging09RestoredStore(t *testing.T) {
	lane.E2E(t)
	alice, bob := newPair(t, newTenant(t))
	alice.send(bob, "one")
	backup, session := alice.readStore(), alice.sessionWith(bob.ID)
	alice.send(bob, "two")
	alice.restore(backup)
	alice.send(bob, "three")
	if alice.sessionWith(bob.ID) == session {
		t.Fatal("the restored store kept its session")
	}
	bob.expect("one", "two", "three")
	bob.send(alice, "reply")
	alice.expect("reply")

	// A restored recipient loses one message, which is not reported as tampering.
	backup = bob.readStore()
	alice.send(bob, "four")
	bob.expect("four")
	bob.send(alice, "five")
	alice.expect("five")
	bob.restore(backup)
	alice.send(bob, "lost")
	bob.expect("error: outdated_store")
	alice.send(bob, "again")
	bob.expect("again")
}

// decrypts tries every key of a store on a message.
func decrypts(t *testing.T, c *mailbox.Contents, from *party, m *wire) bool {
	ev, body := decodeWire(t, m)
	associated := kind.AssociatedData(ev)
	for _, s := range c.Sessions {
		if s != nil && second(new(*s).Decrypt(m.GetCiphertext(), associated, body.Start != nil)) == nil {
			return true
		}
	}
	if body.Start == nil {
		return false
	}
	sender := from.Contents(t).Signed[0].Identity.Public()
	for _, secrets := range c.Signed {
		for _, secrets.OneTime = range append([]*ratchet.PrekeySecret{nil}, c.OneTime...) {
			if _, _, err := ratchet.Accept(secrets, sender, m.GetCiphertext(), associated); err == nil {
				return true
			}
		}
	}
	return false
}

func TestMessaging09ConsumedMessages(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newParty(t, tenant), newParty(t, tenant)
	const marker = "a confidential marker"
	history := make(map[*party][]*mailbox.Contents)
	for _, p := range []*party{alice, bob} {
		p.offset.Store(int64(-23 * time.Hour))
		p.init()
	}
	var consumed []*wire
	var secrets [][]byte
	for _, pair := range [][2]*party{{alice, bob}, {alice, bob}, {bob, alice}, {alice, bob}} {
		from, to := pair[0], pair[1]
		from.send(to, marker)
		m, before := to.pending().GetMessages()[0], to.Contents(t)
		equal(t, "store decrypts a pending message", decrypts(t, before, from, m), true)
		to.peek(marker)
		history[to] = append(history[to], before, to.Contents(t))
		if bytes.Contains(to.readStore(), []byte(marker)) {
			t.Fatal("the file holds plaintext")
		}
		to.expect(marker)
		consumed = append(consumed, m)

		// The chain keys from which this message's key derives, and the claimed prekey.
		for _, s := range before.Sessions {
			if _, body := decodeWire(t, m); body.Start != nil {
				secrets = append(secrets, s.Receiving.Key[:])
			} else {
				secrets = append(secrets, s.Root[:], s.Local[:])
			}
		}
		after := to.Contents(t)
		for _, p := range before.OneTime {
			if !slices.ContainsFunc(after.OneTime, func(q *ratchet.PrekeySecret) bool { return *p == *q }) {
				secrets = append(secrets, p.DH[:], p.KEM[:])
			}
		}
	}
	equal(t, "deleted secrets", len(secrets), 7)
	bob.send(alice, "moves Alice's root key on")
	alice.expect("moves Alice's root key on")

	for _, p := range []*party{alice, bob} {
		current := p.Contents(t)
		for _, m := range consumed {
			equal(t, "store decrypts a consumed message", decrypts(t, current, alice, m), false)
		}
		rows := bytes.Join(current.Plain, nil)
		for i, secret := range append(secrets, []byte(marker)) {
			if bytes.Contains(rows, secret) {
				t.Errorf("a row holds secret %d", i)
			}
		}
		p.offset.Store(int64(2 * time.Hour))
		current, raw := p.Contents(t), p.readStore()
		for _, row := range current.Sealed {
			equal(t, "file holds a live row", bytes.Contains(raw, row), true)
			raw = bytes.ReplaceAll(raw, row, nil)
		}
		for _, old := range history[p] {
			for _, row := range old.Sealed {
				equal(t, "rewritten file holds a deleted row", bytes.Contains(raw, row), false)
			}
		}
		// What remains is page headers, keys and the store's header.
		if n := len(raw) - bytes.Count(raw, []byte{0}); n > 2000 {
			t.Errorf("the rewritten file has %d other bytes", n)
		}
	}
}

func TestRotationAndDeletion(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newParty(t, tenant), newParty(t, tenant)
	bob.offset.Store(int64(-7 * day))
	first := bob.init()
	bob.offset.Store(int64(-time.Hour))
	equal(t, "generation within a week", bob.init().Generation, 1)
	alice.send(bob, "on the old prekey")
	bob.usePrekeys(1)
	bob.offset.Store(0)
	if info := bob.init(); info.Generation != 2 || info.Fingerprint != first.Fingerprint || info.Prekeys != 94 {
		t.Fatalf("after a week: %+v", info)
	}
	count := func(signed, oneTime, sessions int) {
		t.Helper()
		bob.init()
		c := bob.Contents(t)
		equal(t, "signed prekeys, one-time prekeys and sessions", [3]int{len(c.Signed), len(c.OneTime), len(c.Sessions)}, [3]int{signed, oneTime, sessions})
	}
	// Time alone deletes nothing while a message is pending.
	bob.node.edit = func(_, response any) error {
		if r, ok := response.(*cretov1.FetchMessagesResponse); ok {
			r.Read.TimeNs += int64(6 * day)
		}
		return nil
	}
	count(2, 96, 0)
	bob.node.edit = nil
	id := bob.expect("on the old prekey")[0].ID
	bob.node.ahead = 23 * time.Hour
	count(2, 95, 1)
	bob.node.ahead = 25 * time.Hour
	count(1, 94, 0)
	check(t, second(bob.Disclose(t.Context(), id, []byte("on the old prekey"))))

	bob.offset.Store(int64(mailbox.RecordLifetime + time.Hour))
	_, _ = bob.Init(t.Context(), mailbox.InitOptions{}) // the ledger refuses keys from the future
	wantError(t, second(bob.Disclose(t.Context(), id, []byte("on the old prekey"))), mailbox.ErrNoMessage)
}

func TestRefill(t *testing.T) {
	lane.E2E(t)
	alice, bob := newPair(t, newTenant(t))
	bob.usePrekeys(63)
	equal(t, "prekeys", bob.init().Prekeys, 33)
	alice.send(bob, "leaves 32")
	bob.expect("leaves 32")
	equal(t, "batches after Receive", len(bob.pending().GetKeys().GetPrekeys()), 3)
	equal(t, "prekeys", bob.init().Prekeys, 96)
}

func TestRecipientRequiresOneTime(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newParty(t, tenant), newParty(t, tenant)
	prekeys := bob.init(mailbox.InitOptions{RequireOneTime: new(true)}).Prekeys
	bob.usePrekeys(prekeys)
	wantError(t, second(alice.trySend(bob, "needs a prekey")), kind.ReasonNoPrekey)
	bob.restart()
	equal(t, "setting", bob.init().RequireOneTime, true)
	equal(t, "last resort", alice.send(bob, "has one").LastResort, false)
	bob.expect("has one")
}

func TestRefusedRotationDoesNotBlockReading(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newParty(t, tenant), newParty(t, tenant)
	bob.offset.Store(int64(-8 * day))
	bob.init()
	alice.send(bob, "hello")
	check(t, tenant.Delegate(t.Context(), tenant.Human, bob.Party, func(l *registry.Link) { l.Scopes[0].Actions = []string{kind.Ack} }))
	var err error
	bob.Config.Agent, err = tenant.ActOn(bob.Client, bob.Party, tenant.ID)
	check(t, err)
	bob.offset.Store(0)
	bob.restart()
	bob.expect("hello")
	size := bob.pending().GetRead().GetTreeSize()
	bob.expect()
	equal(t, "log size after another Receive", bob.pending().GetRead().GetTreeSize(), size)
	if _, err := bob.Init(t.Context(), mailbox.InitOptions{}); err == nil {
		t.Fatal("Init hides the refusal")
	}
}

func TestReset(t *testing.T) {
	lane.E2E(t)
	alice, bob := newPair(t, newTenant(t))
	before := bob.init().Fingerprint
	alice.send(bob, "queued for Bob")
	bob.send(alice, "queued for Alice")
	if bob.init(mailbox.InitOptions{Reset: true}).Fingerprint == before {
		t.Fatal("the messaging key is unchanged")
	}
	alice.send(bob, "after the reset")
	bob.expect("queued for Bob", "after the reset")
	bob.send(alice, "reply")
	alice.expect("queued for Alice", "reply")

	lost := alice.send(bob, "lost with the store")
	bob = bob.withStore(t.TempDir())
	wantError(t, second(bob.tryReceive()), mailbox.ErrForeignKeys)
	alice.wantState(lost.ID, kind.StatePending)
	bob.init(mailbox.InitOptions{Reset: true})
	alice.send(bob, "for the new store")
	bob.expect("error: no_session", "for the new store")
	alice.wantState(lost.ID, kind.StateUnreadable)
}

func TestSessionRollover(t *testing.T) {
	lane.E2E(t)
	alice, bob := newPair(t, newTenant(t))
	alice.offset.Store(int64(-day))
	alice.send(bob, "one")
	session := alice.sessionWith(bob.ID)
	alice.offset.Store(int64(-time.Hour))
	alice.send(bob, "two")
	equal(t, "session after 23 hours", alice.sessionWith(bob.ID), session)
	alice.offset.Store(0)
	alice.send(bob, "three")
	if alice.sessionWith(bob.ID) == session {
		t.Fatal("the session outlived its day")
	}
	bob.expect("one", "two", "three")
}
