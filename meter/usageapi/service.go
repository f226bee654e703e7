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

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Service implements Record and GetDimensions of GatewayService. The caller is authorized before a method runs.
type Service struct {
	LedgerID nhi.Digest
	Now      func() int64 // the ledger's clock, in Unix nanoseconds
	// Token returns the caller's agent or service token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// CustomerAccount returns the account that a token charges for a customer, which it may create.
	CustomerAccount func(ctx context.Context, tenant nhi.ID, token *registry.Token, customerID string) (nhi.ID, error)
	// Splitter returns what separates the declared dimensions in one request under a link.
	Splitter func(ctx context.Context, tenant nhi.ID, link nhi.LinkID) *dimension.Splitter
	// View reads a tenant's state.
	View func(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) error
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
	meters, err := s.readMeters(ctx, tenant, req.GetUsage())
	if err != nil {
		return nil, err
	}
	imports, err := s.importsOf(ctx, tenant)
	if err != nil {
		return nil, err
	}
	replays, err := s.replaysOf(ctx, tenant, token.Agent)
	if err != nil {
		return nil, err
	}
	var payloads [][]byte
	var addenda [][]nhi.Addendum // by payload
	var places []int             // of payloads in the request
	out := make([]*cretov1.Result, len(req.GetUsage()))
	splitter := s.Splitter(ctx, tenant, token.Link)
	for i, u := range req.GetUsage() {
		var p []byte
		var a []nhi.Addendum
		u, err := s.withCustomerAccount(ctx, tenant, token, u)
		if _, refused := errors.AsType[*subaccount.Error](err); err != nil && !refused {
			return nil, err
		}
		if err == nil {
			err = meters.convert(u)
		}
		if err == nil {
			p, a, err = s.event(token, tenant, u, splitter, imports, replays)
		}
		if failed, ok := errors.AsType[readError](err); ok {
			return nil, failed.error
		}
		if replay, ok := errors.AsType[replayError](err); ok {
			out[i] = replay.result
			continue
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
		r.Reason = meters.reason(r)
		out[places[k]] = r
	}
	resp.Results = out
	return resp, nil
}

// withCustomerAccount returns usage that names its customer's account instead of the customer's ID.
// It leaves the usage of other tokens as it is.
func (s *Service) withCustomerAccount(ctx context.Context, tenant nhi.ID, token *registry.Token, u *cretov1.Usage) (*cretov1.Usage, error) {
	if token.HasSubaccounts() && u.GetExternalSubscription() != "" && len(u.GetAccount()) == 0 && token.Account != tenant {
		return s.withSubscriptionAccount(ctx, tenant, token, u)
	}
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
// that is this node's or that the tenant has declared, so a retry is the same event at any node and time.
func (s *Service) Event(t *registry.Token, tenant nhi.ID, u *cretov1.Usage, splitter *dimension.Splitter) ([]byte, []nhi.Addendum, error) {
	return s.event(t, tenant, u, splitter, nil, nil)
}

func (s *Service) event(t *registry.Token, tenant nhi.ID, u *cretov1.Usage, splitter *dimension.Splitter, imports importView, replays replayFinder) ([]byte, []nhi.Addendum, error) {
	e := &nhi.Event{V: 1, LedgerID: s.LedgerID, Tenant: tenant, Agent: t.Agent, Link: t.Link, ClientTime: u.GetTimeNs(), Gateway: &nhi.Gateway{Token: t.ID}}
	if e.ClientTime == 0 {
		e.ClientTime = s.Now()
	}
	// An event in somebody else's form says what has happened: to refuse it for a quota would lose it and prevent nothing. In the API's own form
	// usage is asked for.
	happened := isConverted(u)
	var encode encoder
	var externalID []byte
	var err error
	quantities, dims := quantitiesOf(u), dimsOf(u)
	if u.GetExternal() == nil {
		encode, err = accountUsage(e, t, u, quantities, happened)
	} else {
		encode, externalID, err = externalUsage(e, t, u, happened)
	}
	if err != nil {
		return nil, nil, err
	}
	if e.Body, err = encode(dims); err != nil {
		return nil, nil, cmp.Or(checkQuantities(u), err)
	}
	e.ID = edge.TokenEventID(tenant, t.Agent, u.GetId())
	if n := len(u.GetIntent()); n != 0 && n != len(nhi.Digest{}) {
		return nil, nil, fmt.Errorf("intent has %d bytes, want 32", n)
	}
	e.Gateway.Intent = usageIntent(u, e.Body, e.Account)
	if err := replays.check(e, u); err != nil {
		return nil, nil, err
	}
	logged, undeclared, err := splitter.Split(quantities, dims)
	if err != nil {
		return nil, nil, readError{err}
	}
	marker, err := imports.marker(e, u, logged)
	if err != nil {
		return nil, nil, readError{err}
	}
	if logged = append(logged, marker...); undeclared != nil || marker != nil {
		if e.Body, err = encode(logged); err != nil {
			return nil, nil, err
		}
	}
	var kept []nhi.Addendum
	for _, data := range [...][]byte{externalID, u.GetAddendum(), undeclared} {
		if len(data) == 0 {
			continue
		}
		a := nhi.Addendum{Data: data}
		if _, err := rand.Read(a.Salt[:]); err != nil {
			return nil, nil, fmt.Errorf("draw salt: %w", err)
		}
		kept, e.Addenda = append(kept, a), append(e.Addenda, nhi.AddendumDigest(a))
	}
	if _, err := rand.Read(e.Nonce[:]); err != nil {
		return nil, nil, fmt.Errorf("draw nonce: %w", err)
	}
	payload, err := e.Encode()
	return payload, kept, err
}

// readError means that the tenant's state could not be read, which is not the event's fault.
type readError struct{ error }

// encoder returns the body of an event with some dimensions.
type encoder func(dims []kind.Dim) ([]byte, error)

func quantitiesOf(u *cretov1.Usage) []verify.Quantity {
	quantities := make([]verify.Quantity, 0, len(u.GetQuantities()))
	for _, q := range u.GetQuantities() {
		quantities = append(quantities, verify.Quantity{Meter: q.GetMeter(), N: q.GetN()})
	}
	return quantities
}

func dimsOf(u *cretov1.Usage) []kind.Dim {
	dims := make([]kind.Dim, 0, len(u.GetDims()))
	for name, value := range u.GetDims() { // encoding sorts
		dims = append(dims, kind.Dim{Name: name, Value: value})
	}
	return dims
}

// accountUsage makes the event one of usage that an account is charged for.
func accountUsage(e *nhi.Event, t *registry.Token, u *cretov1.Usage, quantities []verify.Quantity, happened bool) (encoder, error) {
	e.Kind, e.Account = kind.Usage, t.Account
	switch n := len(u.GetAccount()); {
	case n == len(nhi.ID{}):
		// Apply checks whether the account is below the token's.
		if e.Account = nhi.ID(u.GetAccount()); !t.Account.IsZero() && e.Account != t.Account && !t.HasSubaccounts() {
			return nil, fmt.Errorf("the token can charge only account %s", t.Account)
		}
	case n != 0:
		return nil, fmt.Errorf("account must be an ID, not a name: got %d bytes, want 16", n)
	}
	if e.Account.IsZero() { // the ledger would refuse it for good
		return nil, errors.New("an account is required, in the usage event or in the token")
	}
	return func(dims []kind.Dim) ([]byte, error) {
		return kind.UsageBody{Quantities: quantities, Dims: dims, Happened: happened}.Encode()
	}, nil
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

// externalUsage makes the event one of usage by somebody whom another system has named. It also
// returns the addendum with that name.
func externalUsage(e *nhi.Event, t *registry.Token, u *cretov1.Usage, happened bool) (encoder, []byte, error) {
	switch {
	case len(u.GetAccount()) > 0:
		return nil, nil, errors.New("specify either an account or an external ID, not both")
	case !t.Covers(kind.ExternalUsage) || !t.Account.IsZero() && t.Account != e.Tenant:
		return nil, nil, errors.New("the token does not allow usage.external on the tenant's root account, or subaccount.charge for a workload's own customers")
	}
	e.Kind, e.Account = kind.ExternalUsage, e.Tenant
	sort, text := kind.ExternalCustomer, u.GetExternalCustomer()
	if text == "" {
		sort, text = kind.ExternalSubscription, u.GetExternalSubscription()
	}
	body := kind.ExternalUsageBody{External: kind.External(e.Tenant, sort, text), Quantities: make(map[string]uint64), Happened: happened}
	for _, q := range u.GetQuantities() {
		if _, twice := body.Quantities[q.GetMeter()]; twice {
			return nil, nil, fmt.Errorf("duplicate meter %s", q.GetMeter())
		}
		body.Quantities[q.GetMeter()] = q.GetN()
	}
	encode := func(dims []kind.Dim) ([]byte, error) {
		body.Dims = make(map[string]string, len(dims))
		for _, d := range dims {
			body.Dims[d.Name] = d.Value
		}
		return body.Encode()
	}
	name, err := json.Marshal(map[string][]string{"external_ids": {text}}) // as the command line writes and reads it
	return encode, name, err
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
