package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// rawSession sends messages without encrypting them. Nodes cannot tell the difference.
type rawSession struct {
	s        *strictTenant
	from, to *strictAgent
	keys     uint64 // index of the recipient's keys
	body     kind.SendBody
}

func (s *strictTenant) doMessaging(a *strictAgent, name string, body kind.Body) uint64 {
	s.t.Helper()
	r, err := a.Do(s.t.Context(), name, canon.MustMarshal(body))
	s.noError(err)
	return r.Index
}

// mailboxKeys publishes an agent's keys unless it has some, and returns their index.
func (s *strictTenant) mailboxKeys(a *strictAgent) uint64 {
	r, err := cretov1.NewMessageServiceClient(a.client).GetMailboxKeys(s.t.Context(), &cretov1.GetMailboxKeysRequest{Tenant: s.Tenant[:], Agent: a.id[:]})
	s.noError(err)
	if r.GetKeys().GetGeneration() > 0 {
		return r.GetKeys().GetIndex()
	}
	return s.doMessaging(a, kind.Keys, kind.KeysBody{Generation: 1, Signed: kind.Prekey{KEM: make([]byte, 1184)}})
}

func (s *strictTenant) openSession(from, to *strictAgent) *rawSession {
	s.mailboxKeys(from)
	keys := s.mailboxKeys(to)
	session := s.doMessaging(from, kind.Open, kind.OpenBody{To: to.id, Keys: keys})
	return &rawSession{s, from, to, keys, kind.SendBody{To: to.id, Session: session, TTL: 3600}}
}

// submit sends the ciphertexts under one signature.
func (r *rawSession) submit(ciphertexts ...[]byte) []*creto.Result {
	batch := r.from.NewBatch()
	for _, c := range ciphertexts {
		r.body.Sequence, r.body.Size = r.body.Sequence+1, uint32(len(c))
		r.s.noError(batch.Add(kind.Send, canon.MustMarshal(r.body), creto.WithAddendum(c)))
	}
	results, err := batch.Send(r.s.t.Context())
	r.s.noError(err)
	return results
}

func (r *rawSession) send(text string) *creto.Result { return r.submit([]byte(text))[0] }

func (r *rawSession) request(limit, waitMs uint32) *cretov1.FetchMessagesRequest {
	return &cretov1.FetchMessagesRequest{Tenant: r.s.Tenant[:], Agent: r.to.id[:], Limit: limit, WaitMs: waitMs}
}

func (r *rawSession) fetch(limit, waitMs uint32) (*cretov1.FetchMessagesResponse, error) {
	return cretov1.NewMessageServiceClient(r.to.client).FetchMessages(r.s.t.Context(), r.request(limit, waitMs))
}

// drain acknowledges one response of messages and returns it.
func (r *rawSession) drain() *cretov1.FetchMessagesResponse {
	resp, err := r.fetch(256, 0)
	r.s.noError(err)
	var ack kind.AckBody
	for _, m := range resp.GetMessages() {
		ack.Read = append(ack.Read, m.GetIndex())
	}
	r.s.doMessaging(r.to, kind.Ack, ack)
	return resp
}

type fetchResult struct {
	*cretov1.FetchMessagesResponse
	err error
}

// poll starts n long polls and returns once the node has parked them.
func (r *rawSession) poll(n int) <-chan fetchResult {
	results := make(chan fetchResult, n)
	for i := range n {
		go func() {
			resp, err := r.fetch(10, 10_000)
			results <- fetchResult{resp, err}
		}()
		eventually(r.s.t, "a waiting fetch", func() bool { return r.s.Servers()[0].messages.Waiting() == i+1 })
	}
	return results
}

// messageRequests adds the requests of MessageService for TestAgentRoleOnEveryRPC.
func (s *strictTenant) messageRequests(t *testing.T, own, foreign map[protoreflect.Name]proto.Message) {
	sender := s.newAgent(t, 1)
	for to, requests := range map[*strictAgent]map[protoreflect.Name]proto.Message{s.me: own, s.other: foreign} {
		session := s.openSession(sender, to)
		index := session.send("text").Index
		requests["FetchMessages"] = session.request(1, 0)
		requests["GetMessage"] = &cretov1.GetMessageRequest{Tenant: s.Tenant[:], Index: index}
		requests["GetMessageProof"] = &cretov1.GetMessageProofRequest{Tenant: s.Tenant[:], Index: index}
	}
}

func TestMessageService(t *testing.T) {
	lane.Integration(t)
	s := startStrictTenant(t)
	ctx, tenant, operator := t.Context(), s.Tenant[:], s.dial(0, "", true)
	session := s.openSession(s.me, s.other)

	t.Run("access and proofs", func(t *testing.T) {
		index := session.send("secret").Index
		defer session.drain()
		proof := func(i uint64) proto.Message { return &cretov1.GetMessageProofRequest{Tenant: tenant, Index: i} }
		approver := s.dialMember(registry.Human, s.approver)
		for _, c := range []struct {
			cc     *grpc.ClientConn
			method string
			req    proto.Message
			want   codes.Code
		}{
			{operator, "FetchMessages", session.request(1, 0), codes.PermissionDenied},
			{operator, "GetMessage", &cretov1.GetMessageRequest{Tenant: tenant, Index: index}, codes.PermissionDenied},
			{operator, "GetMessageProof", proof(index), codes.PermissionDenied},
			{operator, "GetMessageProof", proof(session.keys), codes.OK},
			{operator, "GetMessageProof", proof(s.me.usage), codes.NotFound},
			{approver, "GetMessageProof", proof(index), codes.PermissionDenied},
			{approver, "FetchMessages", session.request(1, 0), codes.PermissionDenied},
			{s.reader, "FetchMessages", session.request(1, 0), codes.OK},
			{s.reader, "GetMessageProof", proof(index), codes.OK},
			{s.reader, "GetMessageProof", proof(1 << 40), codes.NotFound},
			{s.reader, "GetMessage", &cretov1.GetMessageRequest{Tenant: tenant, Index: session.keys}, codes.NotFound},
		} {
			if err := firstReplyError(ctx, c.cc, "/creto.v1.MessageService/"+c.method, c.req); status.Code(err) != c.want {
				t.Errorf("%s %v: got %v, want %s", c.method, c.req, err, c.want)
			}
		}
		sender := cretov1.NewMessageServiceClient(s.me.client)
		for i, links := range map[uint64]int{session.keys: 0, index: 1} {
			r, err := sender.GetMessageProof(ctx, &cretov1.GetMessageProofRequest{Tenant: tenant, Index: i})
			s.noError(err)
			asOfWhen(t, "GetMessageProof", r.GetRead(), true)
			if p, err := verify.DecodeEventProof(r.GetFile()); err != nil || p.Index != i || len(p.Links) != links {
				t.Errorf("proof of event %d: got %v, want %d links", i, err, links)
			}
		}
		m, err := sender.GetMessage(ctx, &cretov1.GetMessageRequest{Tenant: tenant, Index: index})
		if err != nil || m.GetState() != "pending" || m.GetSize() != 6 || nhi.ID(m.GetRecipient()) != s.other.id {
			t.Errorf("got %v, %v, want the pending message", m, err)
		}
		asOfWhen(t, "GetMessage", m.GetRead(), true)
	})

	t.Run("large messages", func(t *testing.T) {
		sent := make([][]byte, 20)
		for i := range sent {
			sent[i] = make([]byte, kind.MaxContent)
			rand.Read(sent[i])
		}
		for batch := range slices.Chunk(sent, 3) {
			session.submit(batch...)
		}
		first, second := session.drain(), session.drain()
		if size := proto.Size(first); size > 1<<20+kind.MaxCiphertext || first.GetPending() != 20 || first.GetDrainedNs() != first.GetMessages()[0].GetTimeNs() {
			t.Errorf("got %d bytes, %d pending and drained time %d", size, first.GetPending(), first.GetDrainedNs())
		}
		all := append(first.GetMessages(), second.GetMessages()...)
		if len(all) != len(sent) {
			t.Fatalf("got %d messages, want %d", len(all), len(sent))
		}
		for i, m := range all {
			signed := i%3 == 0 || i == len(first.GetMessages())
			if !bytes.Equal(m.GetCiphertext(), sent[i]) || len(m.GetSignature()) > 0 != signed || len(m.GetBatchProof()) == 0 {
				t.Errorf("message %d: wrong ciphertext, signature or batch proof", i)
			}
		}
		empty, err := session.fetch(1, 1)
		if err != nil || len(empty.GetMessages()) > 0 || empty.GetDrainedNs() != empty.GetRead().GetTimeNs() || empty.GetKeys().GetIndex() != session.keys {
			t.Errorf("after a wait: got %v, %v, want an empty mailbox as of the ledger's time", empty, err)
		}
	})

	t.Run("waiting fetches leave room for sends", func(t *testing.T) {
		s.setLimits(operator, ledger.TenantLimits{Calls: 2})
		defer s.setLimits(operator, ledger.TenantLimits{})
		results := session.poll(8)
		if err := firstReplyError(ctx, s.reader, cretov1.MessageService_FetchMessages_FullMethodName, session.request(1, 10_000)); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a ninth fetch: got %v, want resource exhausted", err)
		}
		index := session.send("wake up").Index
		for range 8 {
			if r := <-results; len(r.GetMessages()) != 1 || r.GetMessages()[0].GetIndex() != index {
				t.Errorf("got %v, %v, want message %d", r.FetchMessagesResponse, r.err, index)
			}
		}
		session.drain()
	})

	t.Run("usage and cost", func(t *testing.T) {
		sender := s.newAgent(t, 1)
		billed := s.openSession(sender, s.me)
		first := billed.submit(make([]byte, 1000), make([]byte, 3000))[0]
		const book = `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
			{"id":"count","meter":"messages","tiers":[{"price":"1"}]},
			{"id":"bytes","meter":"message_bytes","unit":"B","tiers":[{"price":"10","per":"1000"}]}]}`
		cost, err := cretov1.NewCostServiceClient(s.reader).QueryCost(ctx, &cretov1.QueryCostRequest{
			Tenant: tenant, Agent: sender.id[:], FromTimeNs: s.usageQuery().GetFromTimeNs(), Book: book,
		})
		if err != nil || !strings.HasPrefix(cost.GetAmount(), "42") {
			t.Errorf("got %v, %v, want 42 EUR", cost, err)
		}
		e := s.event(s.Tenant, s.Authority, meterkind.Reverse, &meterkind.ReverseBody{Index: first.Index, Reason: "wrong"})
		e.Account = sender.account
		if why, err := meterkind.DecodeRefusal(s.try(s.reader, s.AuthorityKey, e).GetDetail()); err != nil || !strings.Contains(why.Hint, "a message cannot be reversed") {
			t.Errorf("reversal: got %v, %v", why, err)
		}

		s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: sender.account, Meter: kind.MeterBytes, Period: meterkind.Total, Limit: 3, Mode: meterkind.Block})
		if got := billed.send("four").Reason; !strings.Contains(got, "quota on message_bytes") {
			t.Errorf("over the quota: got reason %q", got)
		}
	})

	t.Run("refused message", func(t *testing.T) {
		session.body.Sequence--
		r := session.send("replayed")
		e, err := cretov1.NewEventServiceClient(s.reader).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: r.Index, WithAddenda: true})
		if r.Reason != kind.ReasonSequence.Error() || e.GetEvent().GetAddendaState() != "discarded" || len(e.GetEvent().GetAddenda()) > 0 {
			t.Errorf("got reason %q and addenda state %q, %v", r.Reason, e.GetEvent().GetAddendaState(), err)
		}
	})

	t.Run("resuming the sender delivers its messages", func(t *testing.T) {
		session.send("withheld")
		s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: s.me.id})
		results := session.poll(1)
		s.byAuthority(registry.KindResume, &registry.StatusBody{ID: s.me.id})
		if r := <-results; len(r.GetMessages()) != 1 {
			t.Errorf("got %v, %v, want the message", r.FetchMessagesResponse, r.err)
		}
		session.drain()
	})

	t.Run("a token that is revoked during a wait gets nothing", func(t *testing.T) {
		results := session.poll(1)
		_, id, _ := registry.ParseToken(s.other.token)
		s.byAuthority(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: id})
		session.send("too late")
		if r := <-results; status.Code(r.err) != codes.NotFound {
			t.Errorf("got %v, %v, want not found", r.FetchMessagesResponse, r.err)
		}
	})

	t.Run("draining ends a wait", func(t *testing.T) {
		node, done := s.Servers()[0], make(chan error)
		req := &cretov1.FetchMessagesRequest{Tenant: tenant, Agent: s.human[:], Limit: 1, WaitMs: 10_000}
		go func() { done <- second(cretov1.NewMessageServiceClient(s.reader).FetchMessages(ctx, req)) }()
		eventually(t, "a waiting fetch", func() bool { return node.messages.Waiting() == 1 })
		node.drains.Begin()
		if err := <-done; status.Code(err) != codes.Unavailable || !strings.Contains(fmt.Sprint(err), "stopping") {
			t.Errorf("got %v, want unavailable", err)
		}
	})
}
