package mailbox

import (
	"context"
	"crypto/sha256"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// delivery is a message as a node delivered it.
type delivery struct {
	index      uint64
	time       int64
	digest     nhi.Digest // of the payload
	event      *nhi.Event
	body       kind.SendBody
	ciphertext []byte

	keyID     nhi.KeyID
	payload   []byte
	signature []byte
	batch     *nhi.BatchProof

	senderKeys *peerKeys // if the message can start a session
	signed     bool      // the sender's signature verifies
	problem    Reason
}

// parseDelivery checks everything that needs no key. The delivery has a problem if it is not a
// message to the agent self of a ledger and tenant.
func parseDelivery(msg *cretov1.EncryptedMessage, signature []byte, ledger nhi.Digest, tenant, self nhi.ID) *delivery {
	d := &delivery{
		index: msg.GetIndex(), time: msg.GetTimeNs(), digest: nhi.PayloadDigest(msg.GetPayload()), ciphertext: msg.GetCiphertext(),
		payload: msg.GetPayload(), signature: signature, problem: ErrAltered,
	}
	if len(d.ciphertext) > kind.MaxCiphertext {
		d.problem = ErrOversized
		return d
	}
	ev, err := nhi.DecodeEvent(d.payload)
	if err != nil || ev.Kind != kind.Send || ev.LedgerID != ledger || ev.Tenant != tenant || ev.Gateway != nil || len(ev.Addenda) != 1 {
		return d
	}
	if d.body, err = kind.Decode[kind.SendBody](ev.Body); err != nil || d.body.To != self {
		return d
	}
	if len(msg.GetBatchProof()) > 0 {
		if d.batch = new(nhi.BatchProof); canon.Unmarshal(msg.GetBatchProof(), d.batch) != nil {
			return d
		}
	}
	addendum := nhi.Addendum{Data: d.ciphertext}
	copy(addendum.Salt[:], msg.GetSalt())
	copy(d.keyID[:], msg.GetKeyId())
	if nhi.AddendumDigest(addendum) == ev.Addenda[0] && len(d.ciphertext) == int(d.body.Size) {
		d.event, d.problem = ev, ""
	}
	return d
}

// signedBatch identifies a batch signature that has been verified.
type signedBatch struct {
	key             nhi.KeyID
	root, signature nhi.Digest
	size            uint64
}

// verifySignature verifies the signature of a batch only once.
func (d *delivery) verifySignature(s signer, verified map[signedBatch]bool) bool {
	if s.agent != d.event.Agent {
		return false
	}
	if d.batch == nil {
		_, err := (&nhi.Envelope{Payloads: [][]byte{d.payload}, KeyID: d.keyID, Signature: d.signature}).Verify(s.key)
		return err == nil
	}
	id := signedBatch{s.key.ID(), d.batch.Root, sha256.Sum256(d.signature), d.batch.N}
	if verified[id] {
		return nhi.VerifyBatchPath(d.batch, d.digest) == nil
	}
	_, err := d.batch.Verify(s.key, d.payload, d.signature)
	verified[id] = err == nil
	return err == nil
}

// authenticate verifies the signatures of fetched messages, and the keys of senders who start a
// session. A proof that fails is an error of the call and not of a message, so that a wrong trust file
// loses nothing. That sender's remaining messages stay pending, and the others are returned.
func (m *Mailbox) authenticate(ctx context.Context, fetched []*cretov1.EncryptedMessage) (deliveries []*delivery, failure error) {
	verified := make(map[signedBatch]bool)
	senders := make(map[uint64]*peerKeys)
	failed := make(map[nhi.ID]bool)
	var signature []byte
	for _, msg := range fetched {
		if len(msg.GetSignature()) > 0 {
			signature = msg.GetSignature()
		}
		d := parseDelivery(msg, signature, m.agent.LedgerID(), m.tenant, m.id)
		if d.problem == "" {
			if failed[d.event.Agent] {
				continue
			}
			if err := m.checkSender(ctx, d, verified, senders); isOutage(err) {
				return deliveries, err
			} else if err != nil {
				failed[d.event.Agent], failure = true, err
				continue
			}
		}
		deliveries = append(deliveries, d)
	}
	return deliveries, failure
}

// checkSender sets d.signed and d.senderKeys. senders holds proved keys by index.
func (m *Mailbox) checkSender(ctx context.Context, d *delivery, verified map[signedBatch]bool, senders map[uint64]*peerKeys) error {
	s, known := m.knownSigner(d.keyID)
	if !known {
		e, err := m.prove(ctx, d.index, kind.Send)
		if err != nil {
			return err
		}
		s = signer{e.Agent, e.Signer}
	}
	if d.signed = d.verifySignature(s, verified); !d.signed {
		d.problem = ErrAltered
		return nil
	}
	if d.body.Start == nil {
		return nil
	}
	var started bool
	err := m.store.view(func(t *txn) { started = t.has(bucketSessions, indexKey(d.body.Session)) })
	if err != nil || started {
		return err
	}
	index := d.body.Start.SenderKeys
	if keys := senders[index]; keys == nil || keys.agent != s.agent {
		senders[index], err = m.provePeerKeys(ctx, s.agent, index)
	}
	d.senderKeys = senders[index]
	return err
}
