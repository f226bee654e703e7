package messagepeer

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/test/messaging/messagingtest"
)

// byteQuota admits all messages of a conversation, but no single one with content of this size.
const byteQuota = 60_000

// relay signs, submits and fetches the events of the Python peer.
type relay struct {
	*messagingtest.Agent
	t      *testing.T
	tenant *messagingtest.Tenant
	api    cretov1.MessageServiceClient
}

func (r relay) submit(event string, body []byte, options ...creto.EventOption) *creto.Result {
	r.t.Helper()
	result, err := r.Agent.Agent.Do(r.t.Context(), event, body, options...)
	check(r.t, err)
	return result
}

// body returns the body of a directory event.
func (r relay) body(index uint64) []byte {
	r.t.Helper()
	response, err := r.api.GetMessageProof(r.t.Context(), &cretov1.GetMessageProofRequest{Tenant: r.tenant.ID[:], Index: index})
	check(r.t, err)
	proof, err := verify.DecodeEventProof(response.GetFile())
	check(r.t, err)
	ev, err := nhi.DecodeEvent(proof.Payload)
	check(r.t, err)
	return ev.Body
}

// take returns the only pending message and acknowledges it.
func (r relay) take() *cretov1.EncryptedMessage {
	r.t.Helper()
	response, err := r.api.FetchMessages(r.t.Context(), &cretov1.FetchMessagesRequest{Tenant: r.tenant.ID[:], Agent: r.ID[:], Limit: 2})
	if check(r.t, err); len(response.GetMessages()) != 1 {
		r.t.Fatalf("Python's mailbox has %d messages, want 1", len(response.GetMessages()))
	}
	message := response.GetMessages()[0]
	r.submit(kind.Ack, encode(r.t, kind.AckBody{Read: []uint64{message.GetIndex()}}))
	return message
}

// claimPrekeys opens sessions from new agents until n one-time prekeys are used up.
func claimPrekeys(t *testing.T, tenant *messagingtest.Tenant, open kind.OpenBody, n int) {
	t.Helper()
	keys := encode(t, keysBody(ratchet.Secrets{Identity: ratchet.NewSecret(), Signed: ratchet.NewPrekeySecret()}.Public()))
	for ; n > 0; n -= kind.MaxUnanswered {
		agent := tenant.Agent(t).Agent
		batch := agent.NewBatch()
		_, err := agent.Do(t.Context(), kind.Keys, keys)
		check(t, err)
		for range kind.MaxUnanswered {
			check(t, batch.Add(kind.Open, encode(t, open)))
		}
		signed, err := batch.Sign()
		check(t, err)
		_, err = agent.Send(t.Context(), signed)
		check(t, err)
	}
}

// testCluster connects package mailbox to Python through a cluster. Python's lost messages are never
// submitted. Go's exceed a quota, so the ledger refuses them after they have been encrypted.
func testCluster(t *testing.T, py *python, s scenario) {
	ctx := t.Context()
	tenant := messagingtest.Shared(t).Tenant(t)
	account, err := tenant.Account(ctx, kind.MeterBytes, byteQuota)
	check(t, err)
	gopher := tenant.Agent(t, messagingtest.AgentOptions{Account: account})
	box := gopher.Mailbox(t)
	peer := relay{Agent: tenant.Agent(t), t: t, tenant: tenant}
	peer.api = cretov1.NewMessageServiceClient(peer.Client)

	published := py.call(t, "publish", nil)
	peer.submit(kind.Keys, published.Keys)
	if s.oneTime {
		peer.submit(kind.Prekeys, published.Prekeys)
	}
	check(t, box.AcceptKeys(ctx, peer.ID, published.Fingerprint)) // Go now rejects any other fingerprint
	sample, err := peer.Agent.Agent.Sign(kind.Keys, published.Keys)
	check(t, err)
	entry, err := peer.api.GetMailboxKeys(ctx, &cretov1.GetMailboxKeysRequest{Tenant: tenant.ID[:], Agent: gopher.ID[:]})
	check(t, err)
	goKeys := peer.body(entry.GetKeys().GetIndex())

	if s.pythonInitiates {
		open := kind.OpenBody{To: gopher.ID, Keys: entry.GetKeys().GetIndex()}
		if !s.oneTime {
			info, err := box.Init(ctx, mailbox.InitOptions{})
			check(t, err)
			claimPrekeys(t, tenant, open, info.Prekeys)
		}
		result := peer.submit(kind.Open, encode(t, open))
		var opened kind.Opened
		var prekeys []byte
		if check(t, canon.Unmarshal(result.Detail, &opened)); !opened.LastResort() {
			prekeys = peer.body(opened.Prekeys)
		}
		py.call(t, "initiate", arguments{"session": result.Index, "detail": result.Detail, "keys": goKeys, "prekeys": prekeys})
	}

	var previous uint64 // ID of the last delivered message
	var disclose func()
	encryptions := 0
	converse(t, s, 40, func(n int, fromPython, lost bool) {
		content, contentType := fmt.Appendf(nil, "message %d", n), []string{"", "text/plain"}[n%2]
		same := func(r reply, replyTo uint64) {
			if !bytes.Equal(r.Content, content) || r.ContentType != contentType || r.ReplyTo != replyTo {
				t.Fatalf("message %d arrived as %q, type %q, in reply to %d", n, r.Content, r.ContentType, r.ReplyTo)
			}
		}
		if fromPython {
			r := py.call(t, "send", arguments{
				"sender": sample.Envelope.Payloads[0], "to": gopher.ID[:], "content": content, "content_type": contentType, "reply_to": previous,
			})
			if lost {
				return
			}
			id := peer.submit(kind.Send, r.Body, creto.WithID([16]byte(r.ID)), creto.WithAddendum(r.Ciphertext)).Index
			received, err := box.Receive(ctx, mailbox.ReceiveOptions{})
			if check(t, err); len(received) != 1 {
				t.Fatalf("Go's mailbox has %d messages, want 1", len(received))
			}
			m := received[0]
			if m.Err != nil || m.ID != id || m.From != peer.ID || m.LastResort == s.oneTime {
				t.Fatalf("message %d arrived as %+v", n, m)
			}
			same(reply{Content: m.Content, ContentType: m.ContentType, ReplyTo: m.ReplyTo}, previous)
			check(t, box.Ack(ctx, id))
			previous = id
			return
		}
		options := mailbox.SendOptions{ContentType: contentType, ReplyTo: previous}
		if encryptions++; lost {
			_, err := box.Send(ctx, peer.ID, make([]byte, byteQuota), options)
			if outcome, _ := creto.Outcome(err); outcome != verify.OutcomeQuotaExhausted {
				t.Fatalf("message %d: got %v, want a quota refusal", n, err)
			}
			return
		}
		sent, err := box.Send(ctx, peer.ID, content, options)
		check(t, err)
		m := peer.take()
		r := py.call(t, "receive", arguments{"event": m.GetPayload(), "ciphertext": m.GetCiphertext(), "keys": goKeys})
		if same(r, previous); r.Sequence != encryptions || sent.LastResort == s.oneTime {
			t.Fatalf("message %d: sequence %d, want %d; sent %+v", n, r.Sequence, encryptions, sent)
		}
		previous = sent.ID
		disclose = func() {
			file, err := box.Disclose(ctx, sent.ID, content)
			check(t, err)
			same(py.call(t, "read_disclosure", arguments{"file": file, "event": m.GetPayload()}), options.ReplyTo)
		}
	})
	disclose()
}
