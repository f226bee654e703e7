package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/internal/owndata"
)

// gatewayService signs for callers who have a token and no key. Apply holds what it makes against the token again (ledger/gateway.go).
type gatewayService struct {
	cretov1.UnsafeGatewayServiceServer
	s *Server
}

// Record makes an event of everything that was used, signs them together and submits them like anybody's.
func (g *gatewayService) Record(ctx context.Context, req *cretov1.RecordRequest) (*cretov1.SubmitResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := g.token(ctx, tenant)
	if err != nil {
		return nil, err
	}
	var payloads [][]byte
	var addenda [][]nhi.Addendum // by payload
	var places []int             // of payloads in the request
	out := make([]*cretov1.Result, len(req.GetUsage()))
	for i, u := range req.GetUsage() {
		var p []byte
		var a []nhi.Addendum
		u, err := g.withCustomerAccount(ctx, tenant, token, u)
		if _, refused := errors.AsType[*subaccount.Error](err); err != nil && !refused {
			return nil, err
		}
		if err == nil {
			p, a, err = g.event(token, tenant, u)
		}
		if err != nil {
			out[i] = &cretov1.Result{
				State: cretov1.Result_STATE_INVALID, Outcome: verify.OutcomeInvalid.String(), OutcomeCode: uint32(verify.OutcomeInvalid), Reason: err.Error(),
			}
			continue
		}
		payloads, addenda, places = append(payloads, p), append(addenda, a), append(places, i)
	}
	if len(payloads) == 0 {
		return &cretov1.SubmitResponse{Results: out}, nil
	}
	var resp *cretov1.SubmitResponse
	if len(payloads) == 1 {
		resp, err = g.commitOne(ctx, tenant, token.ID, unsignedEvent{payloads[0], addenda[0]})
	} else {
		resp, err = g.commit(ctx, tenant, payloads, addenda)
	}
	if err != nil {
		return nil, err
	}
	for k, r := range resp.GetResults() {
		out[places[k]] = r
	}
	g.explainRefusals(ctx, tenant, token, out)
	resp.Results = out
	return resp, nil
}

// commit signs payloads with the node's key and submits them.
func (g *gatewayService) commit(ctx context.Context, tenant nhi.ID, payloads [][]byte, addenda [][]nhi.Addendum) (*cretov1.SubmitResponse, error) {
	signed, err := g.sign(tenant, payloads, addenda)
	if err != nil {
		return nil, err
	}
	return (&eventService{s: g.s}).Submit(ctx, &cretov1.SubmitRequest{Tenant: tenant[:], Envelopes: envelopes(signed)})
}

// explainRefusals names the identity or delegation behind a refusal, and how to fix it. The log
// stores only the rule that refused the event.
func (g *gatewayService) explainRefusals(ctx context.Context, tenant nhi.ID, token *registry.Token, results []*cretov1.Result) {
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

// token returns the token that the caller has shown. The guard has let it in; what it allows is read as of now.
func (g *gatewayService) token(ctx context.Context, tenant nhi.ID) (token *registry.Token, err error) {
	of, id, ok := registry.ParseToken(string(callerOf(ctx).token))
	if !ok || of != tenant {
		return nil, &Error{Kind: KindUnauthenticated, Message: "this method requires an agent or service token", Hint: "create one with creto token create --agent"}
	}
	token, err = g.s.tokens.LocalAgent(tenant, id)
	return token, missing(err)
}

// event is what a token's agent would sign, had it a key at hand. Its id and intent depend on what the caller sent and on nothing
// that is this node's, so the same through another node is the same event.
func (g *gatewayService) event(t *registry.Token, tenant nhi.ID, u *cretov1.Usage) ([]byte, []nhi.Addendum, error) {
	e := &nhi.Event{V: 1, LedgerID: g.s.identity.LedgerID, Tenant: tenant, Agent: t.Agent, Link: t.Link, ClientTime: u.GetTimeNs(), Gateway: &nhi.Gateway{Token: t.ID}}
	if e.ClientTime == 0 {
		e.ClientTime = g.s.now()
	}
	// An event in somebody else's form says what has happened: to refuse it for a quota would lose it and prevent nothing. In the API's own form
	// usage is asked for.
	happened := len(u.GetIntent()) > 0
	var kept []nhi.Addendum
	var err error
	if u.GetExternal() == nil {
		err = accountUsage(e, t, u, happened)
	} else {
		kept, err = externalUsage(e, t, u, happened)
	}
	if err != nil {
		return nil, nil, err
	}
	if data := u.GetAddendum(); len(data) > 0 {
		a := nhi.Addendum{Data: data}
		if _, err := rand.Read(a.Salt[:]); err != nil {
			return nil, nil, fmt.Errorf("draw salt: %w", err)
		}
		kept, e.Addenda = append(kept, a), append(e.Addenda, nhi.AddendumDigest(a))
	}
	e.ID = gatewayID(tenant, t.Agent, u.GetId())
	if n := len(u.GetIntent()); n != 0 && n != len(nhi.Digest{}) {
		return nil, nil, fmt.Errorf("intent has %d bytes, want 32", n)
	}
	e.Gateway.Intent = usageIntent(u, e.Body, e.Account)
	if _, err := rand.Read(e.Nonce[:]); err != nil {
		return nil, nil, fmt.Errorf("draw nonce: %w", err)
	}
	payload, err := e.Encode()
	return payload, kept, err
}

// accountUsage makes the event one of usage that an account is charged for.
func accountUsage(e *nhi.Event, t *registry.Token, u *cretov1.Usage, happened bool) error {
	e.Kind, e.Account = kind.Usage, t.Account
	body := kind.UsageBody{Quantities: make([]verify.Quantity, 0, len(u.GetQuantities())), Happened: happened}
	for _, q := range u.GetQuantities() {
		body.Quantities = append(body.Quantities, verify.Quantity{Meter: q.GetMeter(), N: q.GetN()})
	}
	for name, value := range u.GetDims() { // Encode sorts
		body.Dims = append(body.Dims, kind.Dim{Name: name, Value: value})
	}
	var err error
	if e.Body, err = body.Encode(); err != nil {
		return cmp.Or(checkQuantities(u), err)
	}
	switch n := len(u.GetAccount()); {
	case n == len(nhi.ID{}):
		// Apply checks whether the account is below the token's.
		if e.Account = nhi.ID(u.GetAccount()); !t.Account.IsZero() && e.Account != t.Account && !t.HasSubaccounts() {
			return fmt.Errorf("the token can charge only account %s", t.Account)
		}
	case n != 0:
		return fmt.Errorf("account must be an ID, not a name: got %d bytes, want 16", n)
	}
	if e.Account.IsZero() { // the ledger would refuse it for good
		return errors.New("an account is required, in the usage event or in the token")
	}
	return nil
}

// checkQuantities names the quantity that cannot be encoded, which the encoder's error does not.
func checkQuantities(u *cretov1.Usage) error {
	seen := make(map[string]bool)
	for _, q := range u.GetQuantities() {
		switch name := q.GetMeter(); {
		case kind.CheckMeter(name) != nil:
			return fmt.Errorf("%q: %w", name, kind.CheckMeter(name))
		case seen[name]:
			return fmt.Errorf("duplicate meter %s", name)
		case q.GetN() > kind.MaxAmount:
			return fmt.Errorf("the quantity of %s must be below 2^63", name)
		}
		seen[q.GetMeter()] = true
	}
	return nil
}

// externalUsage makes the event one of usage by somebody whom another system has named. The name itself is kept beside the log.
func externalUsage(e *nhi.Event, t *registry.Token, u *cretov1.Usage, happened bool) ([]nhi.Addendum, error) {
	switch {
	case len(u.GetAccount()) > 0:
		return nil, errors.New("specify either an account or an external ID, not both")
	case !t.Covers(kind.ExternalUsage) || !t.Account.IsZero() && t.Account != e.Tenant:
		return nil, errors.New("the token does not allow usage.external on the tenant's root account, or subaccount.charge for a workload's own customers")
	}
	e.Kind, e.Account = kind.ExternalUsage, e.Tenant
	sort, text := kind.ExternalCustomer, u.GetExternalCustomer()
	if text == "" {
		sort, text = kind.ExternalSubscription, u.GetExternalSubscription()
	}
	body := kind.ExternalUsageBody{External: kind.External(e.Tenant, sort, text), Quantities: make(map[string]uint64), Dims: u.GetDims(), Happened: happened}
	for _, q := range u.GetQuantities() {
		if _, twice := body.Quantities[q.GetMeter()]; twice {
			return nil, fmt.Errorf("duplicate meter %s", q.GetMeter())
		}
		body.Quantities[q.GetMeter()] = q.GetN()
	}
	var err error
	if e.Body, err = body.Encode(); err != nil {
		return nil, cmp.Or(checkQuantities(u), err)
	}
	kept := nhi.Addendum{}
	if kept.Data, err = json.Marshal(map[string][]string{"external_ids": {text}}); err != nil { // as the command line writes and reads it
		return nil, err
	}
	if _, err := rand.Read(kept.Salt[:]); err != nil {
		return nil, fmt.Errorf("draw salt: %w", err)
	}
	e.Addenda = []nhi.Digest{nhi.AddendumDigest(kept)}
	return []nhi.Addendum{kept}, nil
}

// gatewayID is the id under which a caller's usage stands in the log. It outlives the token: after a rotation a retry is still one.
func gatewayID(tenant, agent nhi.ID, id string) [16]byte {
	h := sha256.New()
	h.Write([]byte("creto/gw/v1"))
	h.Write(tenant[:])
	h.Write(agent[:])
	h.Write([]byte(id))
	return [16]byte(h.Sum(nil)[:16])
}

// usageIntent is the digest of a caller's message, however it was encoded, and of the account that it charges: tokens for two accounts may
// be in the hands of two senders who number alike, and what the second one sends is no repetition of the first one's.
func usageIntent(u *cretov1.Usage, body []byte, account nhi.ID) nhi.Digest {
	sent := u.GetIntent()
	if len(sent) == 0 {
		own := sha256.Sum256(append(binary.BigEndian.AppendUint64(nil, uint64(u.GetTimeNs())), body...))
		sent = own[:]
	}
	return sha256.Sum256(append(account[:], sent...))
}

// sign signs payloads with this node's key, as few times as they fit under one signature.
func (g *gatewayService) sign(tenant nhi.ID, payloads [][]byte, addenda [][]nhi.Addendum) ([]edge.Submission, error) {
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

// ListTokens returns one page of a tenant's tokens.
func (g *gatewayService) ListTokens(ctx context.Context, req *cretov1.ListTokensRequest) (*cretov1.ListTokensResponse, error) {
	var after nhi.Digest
	if req.GetCursor() != "" {
		b, err := base64.RawURLEncoding.Strict().DecodeString(req.GetCursor())
		if err != nil || len(b) != len(after) {
			return nil, refuse(KindInvalid, "invalid cursor: use the one returned with the previous page")
		}
		after = nhi.Digest(b)
	}
	size := int(req.GetPageSize())
	if size == 0 {
		size = 100
	}
	list := registry.ListTokens
	if m, ok := viewerOf(ctx).(*owndata.Member); ok {
		list = m.ListTokens
	}
	resp := new(cretov1.ListTokensResponse)
	read := (&identityService{s: g.s}).read
	err := read(ctx, req.GetTenant(), nil, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ ledger.Tenant, v ledger.View, asOf uint64, info *cretov1.ReadInfo) error {
		resp.Read = info
		tokens := list(ledger.RegistryView(v), after, size, asOf)
		for _, t := range tokens {
			validity, err := authn.ValidityOf(ledger.RegistryView(v), t, asOf, max(info.GetTimeNs(), g.s.now()))
			if err != nil {
				return err
			}
			resp.Tokens = append(resp.Tokens, tokenMessage(t, validity))
		}
		if len(tokens) == size {
			resp.NextCursor = base64.RawURLEncoding.EncodeToString(tokens[size-1].ID[:])
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func tokenMessage(t *registry.Token, validity authn.Validity) *cretov1.Token {
	m := &cretov1.Token{
		Id: t.ID[:], Agent: t.Agent[:], Actions: t.Actions, UntilNs: t.Until, CreatedIndex: t.Created, EndedIndex: t.EndedBy,
		Status: validity.Status, EffectiveUntilNs: validity.Until, Reason: validity.Reason,
	}
	if !t.Link.IsZero() {
		m.LinkId = t.Link[:]
	}
	if !t.Account.IsZero() {
		m.Account = t.Account[:]
	}
	return m
}
