package mailbox_test

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/test/lane"
)

type wire = cretov1.EncryptedMessage

func decodeWire(t *testing.T, m *wire) (*nhi.Event, kind.SendBody) {
	ev, err := nhi.DecodeEvent(m.GetPayload())
	check(t, err)
	body, err := kind.Decode[kind.SendBody](ev.Body)
	check(t, err)
	return ev, body
}

// resign replaces a message's ciphertext and signs the result with the party's key.
func (p *party) resign(m *wire, ciphertext []byte, edit func(*kind.SendBody)) {
	ev, body := decodeWire(p.t, m)
	if body.Size = uint32(len(ciphertext)); edit != nil {
		edit(&body)
	}
	encoded, err := kind.Encode(body)
	check(p.t, err)
	s, err := p.Config.Agent.Sign(kind.Send, encoded, creto.WithID(ev.ID), creto.WithAddendum(ciphertext))
	check(p.t, err)
	m.Payload, m.KeyId, m.Signature, m.BatchProof = s.Envelope.Payloads[0], s.Envelope.KeyID[:], s.Envelope.Signature, nil
	m.Salt, m.Ciphertext = s.Addenda[0][0].Salt[:], ciphertext
}

// deliver has the node deliver only a changed copy of a message, under an unused ID.
func (p *party) deliver(original *wire, edit func(*wire)) {
	m := proto.CloneOf(original)
	p.node.forged++
	m.Index = 1<<32 + p.node.forged
	edit(m)
	p.onceFetched(func(r *cretov1.FetchMessagesResponse) { r.Messages = []*wire{m} })
}

// reject requires a changed message to be unreadable for a reason, and to change no key.
func (p *party) reject(name string, original *wire, want mailbox.Reason, edit func(*wire)) {
	p.t.Helper()
	before := p.Contents(p.t)
	p.deliver(original, edit)
	messages, err := p.tryReceive()
	if err != nil || len(messages) != 1 {
		p.t.Fatalf("%s: got %d messages and error %v", name, len(messages), err)
	}
	if m := messages[0]; !errors.Is(m.Err, want) || m.Content != nil {
		p.t.Errorf("%s: got %q and error %v, want %v", name, m.Content, m.Err, want)
	}
	for range 2 {
		check(p.t, p.Ack(p.t.Context(), messages[0].ID))
	}
	after := p.Contents(p.t)
	if !reflect.DeepEqual([]any{before.Sessions, before.OneTime, before.Signed}, []any{after.Sessions, after.OneTime, after.Signed}) {
		p.t.Errorf("%s: the stored keys changed", name)
	}
}

func flipped(b []byte, i int) []byte {
	b = bytes.Clone(b)
	b[i] ^= 1
	return b
}

func unchanged(*wire) {}

func TestMessaging05TamperedMessages(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newPair(t, tenant)
	mallory := newParty(t, tenant)
	bob.send(alice, "teaches Bob Alice's signing key")
	mallory.send(bob, "teaches Bob Mallory's")
	bob.expect("teaches Bob Mallory's")
	alice.send(bob, "first")
	first := bob.pending().GetMessages()[0]

	editEvent := func(edit func(*nhi.Event, *kind.SendBody)) func(*wire) {
		return func(m *wire) {
			ev, body := decodeWire(t, m)
			edit(ev, &body)
			var err error
			ev.Body, err = kind.Encode(body)
			check(t, err)
			m.Payload, err = ev.Encode()
			check(t, err)
		}
	}
	signed := func(ciphertext []byte) func(*wire) { return func(m *wire) { alice.resign(m, ciphertext, nil) } }
	c, lowOrder := first.GetCiphertext(), make([]byte, 32)
	for name, edit := range map[string]func(*wire){
		"ciphertext":    func(m *wire) { m.Ciphertext = flipped(c, len(c)-1) },
		"no ciphertext": func(m *wire) { m.Ciphertext, m.Salt = nil, nil },
		"signature":     func(m *wire) { m.Signature = flipped(m.GetSignature(), 0) },
		"batch proof":   func(m *wire) { m.BatchProof = nil },
		"sender":        editEvent(func(ev *nhi.Event, _ *kind.SendBody) { ev.Agent = mallory.ID }),
		"link":          editEvent(func(ev *nhi.Event, _ *kind.SendBody) { ev.Link = mallory.Link }),
		"recipient":     editEvent(func(_ *nhi.Event, b *kind.SendBody) { b.To = mallory.ID }),
		"sequence":      editEvent(func(_ *nhi.Event, b *kind.SendBody) { b.Sequence++ }),

		"signed: changed tag":             signed(flipped(c, len(c)-1)),
		"signed: changed KEM ciphertext":  signed(flipped(c, 100)),
		"signed: zeroed KEM ciphertext":   signed(slices.Concat(c[:32], make([]byte, ratchet.HandshakeSize-32), c[ratchet.HandshakeSize:])),
		"signed: stripped KEM ciphertext": signed(slices.Concat(c[:32], c[ratchet.HandshakeSize:])),
		"signed: low-order ephemeral key": signed(slices.Concat(lowOrder, c[32:])),
		"signed: low-order ratchet key":   signed(slices.Concat(c[:ratchet.HandshakeSize], lowOrder, c[ratchet.HandshakeSize+32:])),
		"signed: changed TTL":             func(m *wire) { alice.resign(m, c, func(b *kind.SendBody) { b.TTL++ }) },
		"signed: downgrade to last resort": func(m *wire) {
			alice.resign(m, c, func(b *kind.SendBody) { b.Start.Prekeys = 0 })
		},
		"signed by another agent": func(m *wire) {
			mallory.resign(m, c, func(b *kind.SendBody) { b.Start.SenderKeys = mallory.pending().GetKeys().GetIndex() })
		},
	} {
		bob.reject(name, first, mailbox.ErrAltered, edit)
	}
	bob.reject("oversized", first, mailbox.ErrOversized, signed(make([]byte, kind.MaxCiphertext+1)))
	bob.expect("first")
	bob.reject("replayed first message", first, mailbox.ErrReplayed, unchanged)

	// Bob has closed that session. The same holds in an established one.
	alice.send(bob, "second")
	bob.expect("second")
	bob.send(alice, "reply")
	alice.expect("teaches Bob Alice's signing key", "reply")
	alice.send(bob, "third")
	alice.send(bob, "fourth")
	third := bob.pending().GetMessages()[0]
	if _, body := decodeWire(t, third); body.Start != nil {
		t.Fatal("the message still carries the handshake")
	}
	c = third.GetCiphertext()
	bob.reject("low-order ratchet key", third, mailbox.ErrAltered, signed(slices.Concat(lowOrder, c[32:])))
	bob.reject("message number", third, mailbox.ErrOutdatedStore, signed(flipped(c, 39)))
	bob.reject("changed in transit", third, mailbox.ErrAltered, func(m *wire) { m.Ciphertext = flipped(c, 39) })
	bob.deliver(third, signed(c)) // shows that resign alone alters nothing
	bob.expect("third")
	bob.expect("error: replayed", "fourth")
	alice.wantState(third.GetIndex(), kind.StateUnreadable)

	// A node that ignores acknowledgments does not keep Receive busy.
	bob.node.edit = func(_, response any) error {
		if r, ok := response.(*cretov1.FetchMessagesResponse); ok {
			r.Messages = []*wire{first}
		}
		return nil
	}
	wantError(t, second(bob.tryReceive()), mailbox.ErrReplayed)
}

// usePrekeys claims one-time prekeys in sessions that carry no message.
func (p *party) usePrekeys(n int) {
	keys := p.pending().GetKeys().GetIndex()
	for ; n > 0; n -= kind.MaxUnanswered {
		other := newParty(p.t, p.tenant)
		other.do(kind.Keys, kind.KeysBody{Generation: 1, Signed: kind.Prekey{KEM: make([]byte, 1184)}})
		body, err := kind.Encode(kind.OpenBody{To: p.ID, Keys: keys})
		check(p.t, err)
		batch := other.Config.Agent.NewBatch()
		for range min(n, kind.MaxUnanswered) {
			check(p.t, batch.Add(kind.Open, body))
		}
		results, err := batch.Send(p.t.Context())
		check(p.t, err)
		for _, r := range results {
			check(p.t, r.Err())
		}
	}
}

func TestMessaging05ReplayedLastResort(t *testing.T) {
	lane.E2E(t)
	tenant := newTenant(t)
	alice, bob := newParty(t, tenant), newParty(t, tenant)
	bob.offset.Store(int64(-8 * day))
	bob.usePrekeys(bob.init().Prekeys)

	alice.init(mailbox.InitOptions{RequireOneTime: new(true)})
	alice.restart()
	wantError(t, second(alice.trySend(bob, "needs a prekey")), kind.ReasonNoPrekey)
	alice.init(mailbox.InitOptions{RequireOneTime: new(false)})
	equal(t, "last resort", alice.send(bob, "once").LastResort, true)
	first := bob.pending().GetMessages()[0]
	equal(t, "last resort", bob.expect("once")[0].LastResort, true)
	bob.reject("live session", first, mailbox.ErrReplayed, unchanged)

	bob.node.ahead = 2 * day
	bob.init()
	if state, kept := bob.Contents(t).Sessions[alice.sessionWith(bob.ID)]; state != nil || !kept {
		t.Fatal("the session has not drained")
	}
	bob.reject("drained session", first, mailbox.ErrReplayed, unchanged)

	// The signed prekey can open this message until it is deleted.
	equal(t, "store decrypts the message", decrypts(t, bob.Contents(t), alice, first), true)
	bob.offset.Store(0)
	bob.init()
	bob.node.ahead = 4 * day
	bob.init()
	equal(t, "store decrypts the message", decrypts(t, bob.Contents(t), alice, first), false)
	bob.reject("deleted signed prekey", first, mailbox.ErrNoSession, unchanged)
	alice.send(bob, "next")
	bob.expect("next")
}
