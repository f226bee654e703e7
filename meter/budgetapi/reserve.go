package budgetapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const defaultTTL = 5 * time.Minute

// ExecutionHeader has a random ID that a client keeps while it resends one Reserve request. Without it, a
// node cannot tell a resent request from another caller's with the same idempotency key.
const ExecutionHeader = "creto-execution-id"

// Reserve takes a lease on the full amount for the caller's token.
func (s *service) Reserve(ctx context.Context, req *cretov1.ReserveRequest) (*cretov1.ReserveResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := s.spender(ctx, tenant, kind.Reserve)
	if err != nil {
		return nil, err
	}
	// The prefix lets a caller use one key for a reservation and for the usage of the same job.
	key := kind.Reserve + "\x00" + req.GetIdempotencyKey()
	var u unit
	if err := s.view(ctx, tenant, func(v ledger.View) (err error) {
		if u, err = reserveUnit(v, req); err != nil {
			return err
		}
		return s.checkNew(v, token, key, u.meter)
	}); err != nil {
		return nil, err
	}
	amount, err := u.parse(req.GetAmount())
	if err != nil {
		return nil, err
	}
	if amount == 0 {
		return nil, invalid(errors.New("amount must be more than zero"))
	}
	ttl := cmp.Or(time.Duration(req.GetTtlSeconds())*time.Second, defaultTTL)
	body, err := kind.ReserveBody{Meter: u.meter, Want: amount, Min: amount, TTL: int64(ttl)}.Encode()
	if err != nil {
		return nil, invalid(err)
	}
	account, err := s.accountOf(ctx, tenant, token, req.GetAccount())
	if err != nil {
		return nil, err
	}
	execution := strings.Join(metadata.ValueFromIncomingContext(ctx, ExecutionHeader), ",")
	r, err := s.Submit(ctx, tenant, token, Event{Key: key, Kind: kind.Reserve, Account: account, Body: body, Execution: execution})
	if err != nil {
		return nil, err
	}
	if err := resultError(r, kind.Reserve, u); err != nil {
		return nil, err
	}
	grant, err := kind.DecodeGrant(r.GetDetail())
	if err != nil {
		return nil, fmt.Errorf("decode grant %d: %w", r.GetIndex(), err)
	}
	resp := &cretov1.ReserveResponse{
		ReservationId: grant.Lease, Amount: u.format(grant.Granted), Currency: u.currency, Meter: u.meter, ExpiresAtNs: grant.Expires, Index: r.GetIndex(),
		GrantedAtNs: r.GetTimeNs(), Duplicate: r.GetState() == cretov1.Result_STATE_DUPLICATE, State: meter.LeaseOpen.String(),
	}
	if resp.Duplicate {
		lease, _, err := s.lease(ctx, tenant, token, grant.Lease, req.GetAmount())
		if err != nil {
			return nil, err
		}
		resp.State = lease.State.String()
	}
	return resp, nil
}

// checkNew refuses a new reservation without using up its key. A repeat passes, so that it gets its
// first result.
func (s *service) checkNew(v ledger.View, token *registry.Token, key, meterName string) error {
	refused := s.CheckMeter(v, token, meterName)
	if s.AwaitsRestore(v) { // with a new key, a job that was settled before the restore would be billed twice
		refused = failure(codes.PermissionDenied, verify.OutcomeDenied.String(), kind.Reserve+" refused: a kill switch stops all agents after a restore",
			"nothing was recorded; retry with the same idempotency key once a tenant admin has cleared the switch")
	}
	if refused == nil {
		return nil
	}
	if used, err := s.IsKeyUsed(v, token, key); err != nil || used {
		return err
	}
	return refused
}

// spender returns the caller's token if it allows an action and can also settle.
func (s *service) spender(ctx context.Context, tenant nhi.ID, action string) (*registry.Token, error) {
	token, err := s.Token(ctx, tenant)
	if err == nil && !(token.Covers(action) && token.Covers(kind.Close)) {
		return nil, failure(codes.PermissionDenied, "denied", "reservations require a token for quota.reserve and quota.close",
			"get a new token with creto agent renew, or with creto token create --kind quota.reserve --kind quota.close")
	}
	return token, err
}

// accountOf returns the account that a request names by its ID or by a customer's, or else the token's.
func (s *service) accountOf(ctx context.Context, tenant nhi.ID, token *registry.Token, text string) (nhi.ID, error) {
	customerID, ok := strings.CutPrefix(text, subaccount.Prefix)
	if !ok {
		account, err := parseAccount(token, text)
		return account, invalid(err)
	}
	account, err := s.CustomerAccount(ctx, tenant, token, customerID)
	if _, refused := errors.AsType[*subaccount.Error](err); refused {
		return account, invalid(err)
	}
	return account, err
}

func parseAccount(token *registry.Token, text string) (nhi.ID, error) {
	if text == "" {
		if token.Account.IsZero() {
			return nhi.ID{}, errors.New("an account is required, in the request or in the token")
		}
		return token.Account, nil
	}
	account, err := nhi.ParseID(text)
	switch {
	case err != nil:
		return account, fmt.Errorf("account %q is not an ID; use the 26 letters and digits that the CLI prints", text)
	case !token.Account.IsZero() && account != token.Account && !token.HasSubaccounts(): // Apply checks those
		return account, fmt.Errorf("the token can charge only account %s", token.Account)
	}
	return account, nil
}

func reserveUnit(v ledger.View, req *cretov1.ReserveRequest) (unit, error) {
	if (req.GetMeter() == "") == (req.GetCurrency() == "") {
		return unit{}, invalid(errors.New("set either currency or meter"))
	}
	if req.GetCurrency() != "" {
		return moneyUnit(v, req.GetCurrency())
	}
	// Otherwise the amount of Settle could mean either money or billionths of it.
	if code, ok := catalog.Currency(v, req.GetMeter(), versions.Latest); ok {
		return unit{}, invalid(fmt.Errorf("meter %s counts money; set currency to %s instead", req.GetMeter(), code))
	}
	if err := kind.CheckMeter(req.GetMeter()); err != nil {
		return unit{}, invalid(err)
	}
	return quotaUnit(v, req.GetMeter(), req.GetAmount()), nil
}

const hintReserveAgain = "reserve again, with the same idempotency key if there was one, and settle that reservation"

// lease returns a reservation of the token's agent, and the unit of an amount of it.
func (s *service) lease(ctx context.Context, tenant nhi.ID, token *registry.Token, id uint64, amount string) (lease *meter.Lease, u unit, err error) {
	err = s.view(ctx, tenant, func(v ledger.View) error {
		var ok bool
		lease, ok = meter.LookupLease(v, id)
		if !ok || !lease.ByToken || lease.Holder != token.Agent || !token.Reaches(lease.Account, meter.Tree{View: v}) {
			unknown := fmt.Sprintf("reservation %d does not exist, or was not made with a token of this agent and account", id)
			if meter.LeaseMayBeLost(v, id) {
				return failure(codes.NotFound, "not_found", unknown, "if it was lost in a restore, "+hintReserveAgain)
			}
			return status.Error(codes.NotFound, unknown)
		}
		u = quotaUnit(v, lease.Meter, amount)
		u.currency, _ = catalog.Currency(v, lease.Meter, meter.LeaseIDs(v).Leaf(id))
		return nil
	})
	return lease, u, err
}

// Settle closes a reservation. The lease's row makes it idempotent. An event ID derived from the
// reservation would not: one refusal, such as during a suspension, would be replayed forever.
func (s *service) Settle(ctx context.Context, req *cretov1.SettleRequest) (*cretov1.SettleResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := s.spender(ctx, tenant, kind.Close)
	if err != nil {
		return nil, err
	}
	lease, u, err := s.lease(ctx, tenant, token, req.GetReservationId(), req.GetAmount())
	if err != nil {
		return nil, err
	}
	if at := req.GetGrantedAtNs(); at != 0 && at != lease.GrantedAt {
		return nil, failure(codes.NotFound, "not_found", fmt.Sprintf("reservation %d was granted at another time, so yours was lost in a restore", lease.ID), hintReserveAgain)
	}
	amount, err := u.parse(req.GetAmount())
	if err != nil {
		return nil, err
	}
	within := min(amount, lease.Granted)
	resp := &cretov1.SettleResponse{
		ReservationId: lease.ID, Spent: u.format(amount), Released: u.format(lease.Granted - within), Over: u.format(amount - within),
		Currency: u.currency, Meter: u.meter,
	}
	if !lease.State.Ended() {
		body, err := kind.CloseBody{Lease: lease.ID, Spent: amount}.Encode()
		if err != nil {
			return nil, invalid(err)
		}
		r, err := s.Submit(ctx, tenant, token, Event{Key: rand.Text(), Kind: kind.Close, Account: lease.Account, Body: body})
		if err != nil {
			return nil, err
		}
		if verify.OutcomeCode(r.GetOutcomeCode()) != verify.OutcomeClosed {
			return resp, resultError(r, kind.Close, u)
		}
		// A concurrent request closed it first.
		if lease, _, err = s.lease(ctx, tenant, token, lease.ID, req.GetAmount()); err != nil {
			return nil, err
		}
	}
	if spent := lease.Settled + lease.Over; spent != amount {
		return nil, conflict(fmt.Sprintf("reservation %d is already settled with %s", lease.ID, u.describe(spent)), "")
	}
	resp.Duplicate = true
	return resp, nil
}
