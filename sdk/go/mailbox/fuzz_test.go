package mailbox

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/messaging/disclosure"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// loggedMessage is one message in a model ledger.
type loggedMessage struct {
	ledger    *verifytest.Ledger
	tenant    *verifytest.Tenant
	sender    *verifytest.Agent
	to        nhi.ID
	plaintext kind.Plaintext
	addendum  nhi.Addendum
	envelope  *nhi.Envelope
}

func newLoggedMessage(f *testing.F) *loggedMessage {
	l, err := verifytest.New("mailbox", 1)
	must(f, err)
	m := &loggedMessage{
		ledger: l, tenant: l.AddTenant(), to: l.NewID(), addendum: nhi.Addendum{Data: []byte("ciphertext")},
		plaintext: kind.Plaintext{Key: [32]byte{1}, ContentType: "text/plain", ReplyTo: 7, Content: []byte("hello")},
	}
	m.sender, err = l.NewAgent()
	must(f, err)
	commitment, err := m.plaintext.Commitment()
	must(f, err)
	payload, err := l.Event(m.tenant, m.sender, kind.Send, canon.MustMarshal(kind.SendBody{
		To: m.to, Session: 1, Sequence: 1, Size: uint32(len(m.addendum.Data)), TTL: 1, Commitment: commitment, Start: &kind.Opened{Generation: 1},
	}))
	must(f, err)
	ev, err := nhi.DecodeEvent(payload)
	must(f, err)
	ev.Addenda = []nhi.Digest{nhi.AddendumDigest(m.addendum)}
	payload, err = ev.Encode()
	must(f, err)
	m.envelope, err = nhi.SignBatch(m.sender.Key, l.ID, m.tenant.ID, [][]byte{payload})
	must(f, err)
	must(f, l.Append(m.tenant, m.sender, m.envelope, nil, nil))
	must(f, l.Seal())
	return m
}

// Only the message that the sender signed passes the parser and the signature check.
func FuzzParseDelivery(f *testing.F) {
	m := newLoggedMessage(f)
	accepts := func(payload, proof, salt, ciphertext []byte) bool {
		msg := &cretov1.EncryptedMessage{Payload: payload, KeyId: m.envelope.KeyID[:], BatchProof: proof, Salt: salt, Ciphertext: ciphertext}
		d := parseDelivery(msg, m.envelope.Signature, m.ledger.ID, m.tenant.ID, m.to)
		return d.problem == "" && d.verifySignature(signer{m.sender.ID, m.sender.Key.Public()}, make(map[signedBatch]bool))
	}
	batch, err := m.envelope.Proof(0)
	must(f, err)
	signed, proof := m.envelope.Payloads[0], canon.MustMarshal(batch)
	if !accepts(signed, proof, m.addendum.Salt[:], m.addendum.Data) {
		f.Fatal("the genuine message is rejected")
	}
	f.Add(signed, proof, m.addendum.Salt[:], m.addendum.Data)
	f.Add(signed, []byte{}, []byte{}, m.addendum.Data)
	f.Add(signed[:len(signed)/2], proof[1:], []byte{1}, []byte{})
	f.Fuzz(func(t *testing.T, payload, proof, salt, ciphertext []byte) {
		if accepts(payload, proof, salt, ciphertext) && (!bytes.Equal(payload, signed) || !bytes.Equal(ciphertext, m.addendum.Data)) {
			t.Fatal("an altered message is accepted")
		}
	})
}

// A disclosure that verifies shows the message that the sender signed.
func FuzzVerifyDisclosure(f *testing.F) {
	m := newLoggedMessage(f)
	trust, err := verify.ParseTrust(m.ledger.Trust())
	must(f, err)
	proof, err := m.ledger.EventProof(m.tenant, 0)
	must(f, err)
	encoded, err := proof.Encode()
	must(f, err)
	file := func(p kind.Plaintext) []byte {
		return append([]byte(DisclosurePrefix), canon.MustMarshal(disclosure.File{Proof: encoded, Plaintext: p})...)
	}
	_, err = VerifyDisclosure(file(m.plaintext), trust, verify.Options{})
	must(f, err)
	f.Add(file(m.plaintext))
	f.Add(file(kind.Plaintext{Key: m.plaintext.Key, Content: m.plaintext.Content}))
	f.Add([]byte(DisclosurePrefix))
	f.Fuzz(func(t *testing.T, file []byte) {
		d, err := VerifyDisclosure(file, trust, verify.Options{})
		if err != nil {
			return
		}
		p := m.plaintext
		if d.ID != 0 || d.From != m.sender.ID || d.To != m.to || d.ContentType != p.ContentType || d.ReplyTo != p.ReplyTo || !bytes.Equal(d.Content, p.Content) {
			t.Fatalf("an altered disclosure verifies: %+v", d)
		}
	})
}
