package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// signer signs events with the node's key, for callers who have a token or a passkey instead of a key.
// Apply checks each event against that credential again.
type signer struct{ s *Server }

// relayTimeout is how long a decision waits for a leader, which covers an election.
const relayTimeout = 20 * time.Second

// token returns the token that the caller has shown. The guard has let it in; what it allows is read as of now.
func (g signer) token(ctx context.Context, tenant nhi.ID) (token *registry.Token, err error) {
	of, id, ok := registry.ParseToken(string(callerOf(ctx).token))
	if !ok || of != tenant {
		return nil, &Error{Kind: KindUnauthenticated, Message: "this method requires an agent or service token", Hint: "create one with creto token create --agent"}
	}
	token, err = g.s.tokens.LocalAgent(tenant, id)
	if _, ok := errors.AsType[*registry.Error](err); ok {
		return nil, notFound()
	}
	return token, err
}

// callerID returns the identity that makes an RPC, or zero for a read token.
func (g signer) callerID(ctx context.Context, tenant nhi.ID) nhi.ID {
	if token, err := g.token(ctx, tenant); err == nil {
		return token.Agent
	}
	return callerOf(ctx).principal.ID
}

// submitForToken signs one event for a token's holder and commits it. The result may have no receipt.
func (g signer) submitForToken(ctx context.Context, tenant nhi.ID, token *registry.Token, ev edge.TokenEvent) (*cretov1.Result, error) {
	var nonce [16]byte
	rand.Read(nonce[:]) // never fails
	return g.submitWithNonce(ctx, tenant, token, ev, nonce)
}

func (g signer) submitWithNonce(ctx context.Context, tenant nhi.ID, token *registry.Token, ev edge.TokenEvent, nonce [16]byte) (*cretov1.Result, error) {
	e := &nhi.Event{
		V: 1, LedgerID: g.s.identity.LedgerID, Tenant: tenant, Kind: ev.Kind, Agent: token.Agent, Link: cmp.Or(ev.Link, token.Link), Account: ev.Account,
		ID: edge.TokenEventID(tenant, token.Agent, ev.Key), ClientTime: g.s.now(), Body: ev.Body, Gateway: &nhi.Gateway{Token: token.ID, Intent: ev.Intent},
		Nonce: nonce,
	}
	signed, err := g.signOne(e, ev.Addenda)
	if err != nil {
		return nil, err
	}
	req := &cretov1.SubmitRequest{Tenant: tenant[:], Envelopes: envelopes(signed)}
	resp, err := (&eventService{s: g.s}).admitAndSubmit(ctx, req, withoutReceipts(g.s.edge.Submit))
	if err != nil {
		return nil, err
	}
	g.explainRefusals(ctx, tenant, token, resp.GetResults())
	return resp.GetResults()[0], nil
}

// signOne sets the addenda of an event and signs it with the node's key.
func (g signer) signOne(e *nhi.Event, addenda []nhi.Addendum) ([]edge.Submission, error) {
	e.Addenda = nil
	for _, a := range addenda {
		e.Addenda = append(e.Addenda, nhi.AddendumDigest(a))
	}
	payload, err := e.Encode()
	if err != nil {
		return nil, err
	}
	return g.sign(e.Tenant, [][]byte{payload}, [][]nhi.Addendum{addenda})
}

// commit signs payloads with the node's key and submits them.
func (g signer) commit(ctx context.Context, tenant nhi.ID, payloads [][]byte, addenda [][]nhi.Addendum) (*cretov1.SubmitResponse, error) {
	signed, err := g.sign(tenant, payloads, addenda)
	if err != nil {
		return nil, err
	}
	return (&eventService{s: g.s}).Submit(ctx, &cretov1.SubmitRequest{Tenant: tenant[:], Envelopes: envelopes(signed)})
}

// explainRefusals names the identity or delegation behind a refusal, and how to fix it. The log
// stores only the rule that refused the event.
func (g signer) explainRefusals(ctx context.Context, tenant nhi.ID, token *registry.Token, results []*cretov1.Result) {
	var refused []*cretov1.Result
	var at int64
	for _, r := range results {
		var why registry.Refusal
		if verify.OutcomeCode(r.GetOutcomeCode()).Accepted() || canon.Unmarshal(r.GetDetail(), &why) != nil {
			continue
		}
		switch why.Code {
		case registry.CodeExpired, registry.CodeLinkRevoked, registry.CodeKeyRevoked, registry.CodeRevoked, registry.CodeSuspended:
			refused, at = append(refused, r), max(at, r.GetTimeNs())
		}
	}
	if len(refused) == 0 {
		return
	}
	err := g.s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, _ *cretov1.ReadInfo) error {
		validity, err := authn.ValidityOf(ledger.RegistryView(v), token, v.NextIndex(), at)
		for _, r := range refused {
			r.Reason = cmp.Or(validity.Reason, r.GetReason())
		}
		return err
	})
	if err != nil { // the results are committed and must still be returned
		g.s.log.DebugContext(ctx, "cannot explain a refusal", "err", err)
	}
}

// submitEvent completes an event and signs it with the node's key. It resubmits the same envelope
// while there is no leader, so the event takes effect at most once.
func (g signer) submitEvent(ctx context.Context, e *nhi.Event, addenda []nhi.Addendum) (edge.Result, error) {
	s := g.s
	e.ClientTime = s.now()
	rand.Read(e.Nonce[:]) // never fails
	signed, err := g.signOne(e, addenda)
	if err != nil {
		return edge.Result{}, err
	}
	results, err := g.submitSigned(ctx, e, signed)
	if err != nil {
		return edge.Result{}, err
	}
	return results[0], nil
}

// submitBatch is submitEvent for the first events of a tenant that fit into one envelope.
func (g signer) submitBatch(ctx context.Context, events []*nhi.Event, addenda [][]nhi.Addendum) ([]edge.Result, error) {
	payloads := make([][]byte, len(events))
	for i, e := range events {
		e.ClientTime = g.s.now()
		rand.Read(e.Nonce[:]) // never fails
		payload, err := e.Encode()
		if err != nil {
			return nil, err
		}
		payloads[i] = payload
	}
	n := batchLength(payloads, addenda)
	signed, err := g.sign(events[0].Tenant, payloads[:n], addenda[:n])
	if err != nil {
		return nil, err
	}
	signed[0].NoReceipt = true
	return g.submitSigned(ctx, events[0], signed)
}

// submitSigned commits the node's envelope, whose first event is e.
func (g signer) submitSigned(ctx context.Context, e *nhi.Event, signed []edge.Submission) ([]edge.Result, error) {
	s := g.s
	if err := (auditLimit{s}).admit(e.Tenant, signed); err != nil {
		return nil, toStatus(ctx, s.log, e.Kind, err)
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	for {
		results, err := backupSource{s}.noting(s.edge.Submit)(ctx, e.Tenant, signed)
		if err == nil {
			return results, nil
		}
		if retry := errors.Is(err, edge.ErrUnavailable) || errors.Is(err, edge.ErrPushback); !retry || ctxtime.Sleep(ctx, edge.RetryAfter) != nil {
			return nil, toStatus(ctx, s.log, e.Kind, err)
		}
	}
}

// sign signs payloads with this node's key, as few times as they fit under one signature.
func (g signer) sign(tenant nhi.ID, payloads [][]byte, addenda [][]nhi.Addendum) ([]edge.Submission, error) {
	key := g.s.identity.Key
	if len(payloads) == 1 {
		e, err := nhi.SignEvent(key, payloads[0])
		return []edge.Submission{{Envelope: e, Addenda: addenda}}, err
	}
	var out []edge.Submission
	for len(payloads) > 0 {
		n := batchLength(payloads, addenda)
		e, err := nhi.SignBatch(key, g.s.identity.LedgerID, tenant, payloads[:n])
		if err != nil {
			return nil, err
		}
		out = append(out, edge.Submission{Envelope: e, Addenda: addenda[:n]})
		payloads, addenda = payloads[n:], addenda[n:]
	}
	return out, nil
}

// batchLength returns how many events fit into the next envelope. It is at least one.
func batchLength(payloads [][]byte, addenda [][]nhi.Addendum) int {
	const (
		maxTotal        = 192 << 10 // leaves room for verdicts below the edge's limit on a command
		sealingOverhead = 160       // estimated bytes of a wrapped key, nonce and tag
	)
	signed, total := 0, 0
	for n, payload := range payloads {
		signed, total = signed+len(payload), total+len(payload)
		for _, a := range addenda[n] {
			total += len(a.Data) + sealingOverhead
		}
		if n > 0 && (n == nhi.MaxBatch || signed > nhi.MaxBatchBytes || total > maxTotal) {
			return n
		}
	}
	return len(payloads)
}
