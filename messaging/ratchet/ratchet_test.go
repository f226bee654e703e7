package ratchet

import (
	"bytes"
	"crypto/ecdh"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

var associated = []byte("associated data")

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pair is two parties. bob is nil until a message has reached him.
type pair struct {
	identity   Secret // Alice's
	secrets    Secrets
	alice, bob *Session
}

func newPair(t testing.TB, oneTime bool) *pair {
	t.Helper()
	p := &pair{identity: NewSecret(), secrets: Secrets{Identity: NewSecret(), Signed: NewPrekeySecret()}}
	if oneTime {
		p.secrets.OneTime = new(NewPrekeySecret())
	}
	var err error
	p.alice, err = Initiate(p.identity, p.secrets.Public())
	check(t, err)
	return p
}

func forEachHandshake(t *testing.T, test func(*testing.T, *pair)) {
	t.Run("OneTime", func(t *testing.T) { test(t, newPair(t, true)) })
	t.Run("LastResort", func(t *testing.T) { test(t, newPair(t, false)) })
}

type message struct {
	plaintext, sealed []byte
	handshake         bool
}

func seal(t testing.TB, s *Session, text string) message {
	t.Helper()
	size := s.SealedSize(len(text))
	sealed, err := s.Encrypt([]byte(text), associated)
	if check(t, err); len(sealed) != size {
		t.Fatalf("the message has %d bytes, but SealedSize returned %d", len(sealed), size)
	}
	return message{[]byte(text), sealed, len(s.Handshake) > 0}
}

// deliver decrypts a message with a session, or starts Bob's session if to is nil.
func (p *pair) deliver(t testing.TB, to *Session, m message) {
	t.Helper()
	var got []byte
	var err error
	if to == nil {
		p.bob, got, err = Accept(p.secrets, p.identity.Public(), m.sealed, associated)
	} else {
		got, err = to.Decrypt(m.sealed, associated, m.handshake)
	}
	if err != nil || !bytes.Equal(got, m.plaintext) {
		t.Fatalf("decrypted %q (%v), want %q", got, err, m.plaintext)
	}
}

// reject requires that a message fails and leaves the session unchanged. It returns the error.
func reject(t testing.TB, s *Session, sealed, associated []byte, handshake bool) error {
	t.Helper()
	before := *s
	before.Handshake = slices.Clone(s.Handshake)
	plaintext, err := s.Decrypt(sealed, associated, handshake)
	if err == nil || plaintext != nil {
		t.Fatalf("decrypted %q (%v) from %x", plaintext, err, sealed)
	}
	if !reflect.DeepEqual(*s, before) {
		t.Fatalf("the session changed despite the error %q", err)
	}
	return err
}

func (p *pair) rejectFirst(t testing.TB, sealed []byte) error {
	t.Helper()
	s, plaintext, err := Accept(p.secrets, p.identity.Public(), sealed, associated)
	if err == nil || s != nil || plaintext != nil {
		t.Fatalf("accepted %q (%v) from %x", plaintext, err, sealed)
	}
	return err
}

func wantError(t testing.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

// Both parties send at any time, so messages cross. Each direction keeps its order and loses 20%.
func TestConversationWithLoss(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng, p := rand.New(rand.NewPCG(seed, 0)), newPair(t, seed%2 == 0)
			var inFlight, passed [2][]message // by sender
			delivered, ratchetKeys := 0, make(map[[keySize]byte]bool)
			for step := range 400 {
				from := rng.IntN(2)
				sessions := [2]*Session{p.alice, p.bob}
				sender, recipient := sessions[from], sessions[1-from]
				switch action := rng.IntN(10); {
				case action < 4 && sender != nil:
					inFlight[from] = append(inFlight[from], seal(t, sender, fmt.Sprint(step)))
					ratchetKeys[sender.LocalPublic] = true
				case action < 9 && len(inFlight[from]) > 0:
					m := inFlight[from][0]
					inFlight[from] = inFlight[from][1:]
					if rng.IntN(5) > 0 {
						p.deliver(t, recipient, m)
						passed[from], delivered = append(passed[from], m), delivered+1
					}
				case action == 9 && len(passed[from]) > 0:
					m := passed[from][rng.IntN(len(passed[from]))]
					_ = reject(t, recipient, m.sealed, associated, m.handshake)
				}
			}
			if delivered < 80 || len(ratchetKeys) < 10 {
				t.Errorf("only %d messages were delivered, with %d ratchet keys", delivered, len(ratchetKeys))
			}
		})
	}
}

// alterations returns copies of b with one bit changed in each byte in turn, and one with an extra byte.
func alterations(b []byte) [][]byte {
	all := [][]byte{append(slices.Clone(b), 0)}
	for i := range b {
		altered := slices.Clone(b)
		altered[i] ^= 1 << (i % 8) // includes the top bit of each key, which X25519 ignores
		all = append(all, altered)
	}
	return all
}

func TestAlteredFirstMessage(t *testing.T) {
	p := newPair(t, true)
	m := seal(t, p.alice, "first")
	for _, altered := range alterations(m.sealed) {
		_ = p.rejectFirst(t, altered)
	}
	p.deliver(t, nil, m)
}

func TestAlteredMessageLeavesSessionUnchanged(t *testing.T) {
	forEachHandshake(t, func(t *testing.T, p *pair) {
		p.deliver(t, nil, seal(t, p.alice, "first"))
		for _, step := range []struct {
			name     string
			from, to *Session
		}{
			{"repeated handshake", p.alice, p.bob},
			{"first reply", p.bob, p.alice},
			{"same chain", p.bob, p.alice},
			{"new chain", p.alice, p.bob},
		} {
			m := seal(t, step.from, step.name)
			for _, altered := range alterations(m.sealed) {
				_ = reject(t, step.to, altered, associated, m.handshake)
			}
			for n := range m.sealed {
				_ = reject(t, step.to, m.sealed[:n], associated, m.handshake)
			}
			for _, altered := range alterations(associated) {
				wantError(t, reject(t, step.to, m.sealed, altered, m.handshake), ErrAuth)
			}
			_ = reject(t, step.from, m.sealed, associated, m.handshake) // reflected
			p.deliver(t, step.to, m)
		}
	})
}

func TestLowOrderKeys(t *testing.T) {
	for _, encoded := range []string{
		"0000000000000000000000000000000000000000000000000000000000000000",
		"0100000000000000000000000000000000000000000000000000000000000000",
		"e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800",
		"5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157",
		"ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
		"edffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
		"eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
	} {
		raw, err := hex.DecodeString(encoded)
		check(t, err)
		point, p := [keySize]byte(raw), newPair(t, true)
		for i := range 3 {
			b := p.secrets.Public()
			*[]*[keySize]byte{&b.Identity, &b.Signed.DH, &b.OneTime.DH}[i] = point
			_, err := Initiate(p.identity, b)
			wantError(t, err, ErrKey)
		}
		m := seal(t, p.alice, "first")
		_, _, err = Accept(p.secrets, point, m.sealed, associated)
		wantError(t, err, ErrKey)
		for _, at := range []int{0, HandshakeSize} { // the ephemeral key and the ratchet key
			wantError(t, p.rejectFirst(t, slices.Concat(m.sealed[:at], raw, m.sealed[at+keySize:])), ErrKey)
		}
		p.deliver(t, nil, m)
		m = seal(t, p.bob, "reply")
		wantError(t, reject(t, p.alice, slices.Concat(raw, m.sealed[keySize:]), associated, false), ErrKey)
		p.deliver(t, p.alice, m)
	}
}

func TestInvalidKEMKey(t *testing.T) {
	p := newPair(t, false)
	b := p.secrets.Public()
	unreduced := bytes.Repeat([]byte{0xff}, len(b.Signed.KEM))
	for _, key := range [][]byte{nil, b.Signed.DH[:], b.Signed.KEM[1:], unreduced} {
		b.Signed.KEM = key
		_, err := Initiate(p.identity, b)
		wantError(t, err, ErrKey)
	}
}

func TestStrippedHandshake(t *testing.T) {
	forEachHandshake(t, func(t *testing.T, p *pair) {
		for _, text := range []string{"short", string(make([]byte, 2*HandshakeSize))} {
			m := seal(t, p.alice, text)
			_ = p.rejectFirst(t, m.sealed[HandshakeSize:])
			_ = p.rejectFirst(t, slices.Concat(m.sealed[:keySize], m.sealed[HandshakeSize:])) // no KEM ciphertext
			if p.bob != nil {
				wantError(t, reject(t, p.bob, m.sealed[HandshakeSize:], associated, true), ErrAuth)
			}
			p.deliver(t, p.bob, m)
		}
	})
}

func TestHandshakeBindsEveryKey(t *testing.T) {
	p, other := newPair(t, true), newPair(t, true)
	m := seal(t, p.alice, "first")
	for name, change := range map[string]func(*pair){
		"initiator":       func(q *pair) { q.identity = other.identity },
		"responder":       func(q *pair) { q.secrets.Identity = other.secrets.Identity },
		"signed prekey":   func(q *pair) { q.secrets.Signed.DH = other.secrets.Signed.DH },
		"one-time prekey": func(q *pair) { q.secrets.OneTime.DH = other.secrets.OneTime.DH },
		"KEM key":         func(q *pair) { q.secrets.OneTime.KEM = other.secrets.OneTime.KEM },
		"last resort":     func(q *pair) { q.secrets.Signed.KEM, q.secrets.OneTime = q.secrets.OneTime.KEM, nil },
	} {
		t.Run(name, func(t *testing.T) {
			q := *p
			q.secrets.OneTime = new(*p.secrets.OneTime)
			change(&q)
			wantError(t, q.rejectFirst(t, m.sealed), ErrAuth)
		})
	}
}

// Adding the point of order 2 inverts the u-coordinate and changes no X25519 result. Without the
// transcript, that would turn a replay into a handshake that looks new.
func TestEquivalentEphemeralKey(t *testing.T) {
	p := newPair(t, false)
	m := seal(t, p.alice, "first")
	u := slices.Clone(m.sealed[:keySize])
	slices.Reverse(u)
	prime := new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), 255), big.NewInt(19))
	new(big.Int).ModInverse(new(big.Int).SetBytes(u), prime).FillBytes(u)
	slices.Reverse(u)
	var shared [2][]byte
	for i, raw := range [][]byte{u, m.sealed[:keySize]} {
		key, err := ecdh.X25519().NewPublicKey(raw)
		check(t, err)
		shared[i], err = p.secrets.Identity.private().ECDH(key)
		check(t, err)
	}
	if !bytes.Equal(shared[0], shared[1]) {
		t.Fatal("the keys are not equivalent")
	}
	wantError(t, p.rejectFirst(t, slices.Concat(u, m.sealed[keySize:])), ErrAuth)
}

// Before the first reply, the initiator's receiving chain is all zeros, which anybody can compute.
func TestUnsetReceivingChain(t *testing.T) {
	p := newPair(t, false)
	forger := &Session{Transcript: p.alice.Transcript, LocalPublic: p.alice.Remote}
	wantError(t, reject(t, p.alice, seal(t, forger, "forged").sealed, associated, false), ErrAuth)
}

func TestReplay(t *testing.T) {
	forEachHandshake(t, func(t *testing.T, p *pair) {
		first, skipped, third := seal(t, p.alice, "first"), seal(t, p.alice, "skipped"), seal(t, p.alice, "third")
		p.deliver(t, nil, first)
		p.deliver(t, p.bob, third)
		for _, m := range []message{first, skipped, third} {
			wantError(t, reject(t, p.bob, m.sealed, associated, true), ErrReplay)
		}
		p.deliver(t, p.alice, seal(t, p.bob, "reply"))
		next := seal(t, p.alice, "next")
		if next.handshake {
			t.Error("the initiator still sends the handshake after a reply")
		}
		p.deliver(t, p.bob, next)
		wantError(t, reject(t, p.bob, first.sealed, associated, true), ErrAuth) // its chain is gone
	})
}

// The caller must detect a replayed first message. Even if it does not, no sending key repeats.
func TestAcceptKeepsNoPrekeyAndRepeatsNoKey(t *testing.T) {
	p := newPair(t, false)
	m := seal(t, p.alice, "first")
	p.deliver(t, nil, m)
	first := p.bob
	p.deliver(t, nil, m)
	if first.Sending.Key == p.bob.Sending.Key || first.Root == p.bob.Root {
		t.Error("two sessions from one handshake share a key")
	}
	if first.Local == p.secrets.Signed.DH {
		t.Error("the session holds the signed prekey's secret")
	}
}

func TestCopiedSessionUsesAnotherNonce(t *testing.T) {
	p := newPair(t, true)
	restored := *p.alice
	const start = HandshakeSize + headerSize
	a, b := seal(t, p.alice, "same").sealed, seal(t, &restored, "same").sealed
	if bytes.Equal(a[start:start+12], b[start:start+12]) {
		t.Error("the nonce repeats")
	}
}

func TestRecoveryFromStolenSession(t *testing.T) {
	p := newPair(t, true)
	p.deliver(t, nil, seal(t, p.alice, "first"))
	stolen := *p.bob
	p.deliver(t, p.alice, seal(t, p.bob, "uses the stolen ratchet key"))
	exposed := seal(t, p.alice, "answers the stolen ratchet key")
	p.deliver(t, p.bob, exposed)
	p.deliver(t, &stolen, exposed)
	p.deliver(t, p.alice, seal(t, p.bob, "uses a new ratchet key"))
	secret := seal(t, p.alice, "answers the new ratchet key")
	wantError(t, reject(t, &stolen, secret.sealed, associated, false), ErrAuth)
	p.deliver(t, p.bob, secret)
}

func TestChainLimit(t *testing.T) {
	p := newPair(t, true)
	p.deliver(t, nil, seal(t, p.alice, "first"))
	var last message
	for range MaxChain - 1 {
		last = seal(t, p.alice, "more")
	}
	before := p.alice.Sending
	if _, err := p.alice.Encrypt(nil, associated); err == nil || p.alice.Sending != before {
		t.Fatalf("message %d: error %v, chain at %d", MaxChain+1, err, p.alice.Sending.Next)
	}
	for _, number := range []uint32{MaxChain, 1<<32 - 1} {
		beyond := slices.Clone(last.sealed)
		binary.BigEndian.PutUint32(beyond[HandshakeSize+headerSize-4:], number)
		wantError(t, reject(t, p.bob, beyond, associated, true), ErrMalformed)
	}
	p.deliver(t, p.bob, last)
	p.deliver(t, p.alice, seal(t, p.bob, "reply"))
	p.deliver(t, p.bob, seal(t, p.alice, "in a new chain"))
}
