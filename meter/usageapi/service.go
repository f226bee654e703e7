// Package usageapi records usage for callers who have a token and no key.
package usageapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Service implements Record of GatewayService. The caller is authorized before a method runs.
type Service struct {
	LedgerID nhi.Digest
	Now      func() int64 // the ledger's clock, in Unix nanoseconds
	// Token returns the caller's agent or service token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// CustomerAccount returns the account that a token charges for a customer, which it may create.
	CustomerAccount func(ctx context.Context, tenant nhi.ID, token *registry.Token, customerID string) (nhi.ID, error)
	// Commit signs a token's encoded events with the node's key and submits them.
	Commit func(ctx context.Context, tenant nhi.ID, token *registry.Token, payloads [][]byte, addenda [][]nhi.Addendum) (*cretov1.SubmitResponse, error)
}

// Record commits one event for each usage of the request. An invalid one does not affect the others.
func (s *Service) Record(ctx context.Context, req *cretov1.RecordRequest) (*cretov1.SubmitResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := s.Token(ctx, tenant)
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
		u, err := s.withCustomerAccount(ctx, tenant, token, u)
		if _, refused := errors.AsType[*subaccount.Error](err); err != nil && !refused {
			return nil, err
		}
		if err == nil {
			p, a, err = s.Event(token, tenant, u)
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
	resp, err := s.Commit(ctx, tenant, token, payloads, addenda)
	if err != nil {
		return nil, err
	}
	for k, r := range resp.GetResults() {
		out[places[k]] = r
	}
	resp.Results = out
	return resp, nil
}

// withCustomerAccount returns usage that names its customer's account instead of the customer's ID.
// It leaves the usage of other tokens as it is.
func (s *Service) withCustomerAccount(ctx context.Context, tenant nhi.ID, token *registry.Token, u *cretov1.Usage) (*cretov1.Usage, error) {
	if !token.HasSubaccounts() || u.GetExternalCustomer() == "" || len(u.GetAccount()) > 0 {
		return u, nil
	}
	account, err := s.CustomerAccount(ctx, tenant, token, u.GetExternalCustomer())
	if err != nil {
		return nil, err
	}
	u = proto.CloneOf(u)
	u.Account = account[:]
	u.External = nil
	return u, nil
}

// Event is what a token's agent would sign, had it a key at hand. Its id and intent depend on what the caller sent and on nothing
// that is this node's, so the same through another node is the same event.
func (s *Service) Event(t *registry.Token, tenant nhi.ID, u *cretov1.Usage) ([]byte, []nhi.Addendum, error) {
	e := &nhi.Event{V: 1, LedgerID: s.LedgerID, Tenant: tenant, Agent: t.Agent, Link: t.Link, ClientTime: u.GetTimeNs(), Gateway: &nhi.Gateway{Token: t.ID}}
	if e.ClientTime == 0 {
		e.ClientTime = s.Now()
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
	e.ID = edge.TokenEventID(tenant, t.Agent, u.GetId())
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
