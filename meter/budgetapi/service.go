// Package budgetapi implements BudgetService: budgets in money, and reservations for callers that
// have a token but no signing key.
package budgetapi

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Event is an event that the node signs for a token.
type Event struct {
	Key     string // idempotency key, scoped to the token's agent
	Kind    string
	Account nhi.ID
	Body    []byte
	// Execution, if it is set, identifies one call of a client, which may send it several times.
	Execution string
}

// Config names the service's dependencies. The caller is authorized before a method runs.
type Config struct {
	Reads meter.Reads
	Meter *meter.Meter
	// Token returns the caller's agent or service token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// Submit signs an event for a token and returns its result once it is committed. The event of the
	// same execution is no duplicate.
	Submit func(ctx context.Context, tenant nhi.ID, token *registry.Token, e Event) (*cretov1.Result, error)
	// IsKeyUsed reports whether the log has an event of the token's agent with an idempotency key.
	IsKeyUsed func(v ledger.View, token *registry.Token, key string) (bool, error)
	// AwaitsRestore reports whether the kill switch of a restore stops all agents.
	AwaitsRestore func(v ledger.View) bool
	// CheckMeter returns a status error if a token cannot reserve on a meter because it is unknown.
	CheckMeter func(v ledger.View, token *registry.Token, meter string) error
	// CheckPrices returns why a new budget on a meter could limit nothing, or nil.
	CheckPrices func(v ledger.View, now int64, meter string) error
	// ShareModels returns a [limits.Grant]'s function of that name. It is valid while the view is open.
	ShareModels func(v ledger.View, now int64) func(a, b string) bool
	// CustomerAccount returns the account of one of a token's customers, and creates it if the token may.
	CustomerAccount func(ctx context.Context, tenant nhi.ID, token *registry.Token, customerID string) (nhi.ID, error)
}

type service struct {
	cretov1.UnsafeBudgetServiceServer
	Config
}

// New returns the service.
func New(cfg Config) cretov1.BudgetServiceServer { return &service{Config: cfg} }

// GetBudget returns the budgets of an account path and a delegation chain.
func (s *service) GetBudget(ctx context.Context, req *cretov1.GetBudgetRequest) (*cretov1.GetBudgetResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	account, link := tenant, nhi.LinkID{}
	if n := copy(account[:], req.GetAccount()); n != 0 && n != len(account) {
		return nil, invalid(errors.New("account must be an ID, not a name"))
	}
	if n := copy(link[:], req.GetLinkId()); n != 0 && n != len(link) {
		return nil, invalid(fmt.Errorf("link_id has %d bytes, want %d", n, len(link)))
	}
	resp := &cretov1.GetBudgetResponse{Account: account.String(), LinkId: text(link)}
	err := s.Reads.View(ctx, tenant, req.GetConsistency(), func(v ledger.View, info *cretov1.ReadInfo) error {
		counters, err := s.Meter.QueryQuota(v, account, "", link, info.GetTimeNs())
		for i := range counters {
			if code, ok := catalog.Currency(v, counters[i].Meter, versions.Latest); ok && !counters[i].OnlyDefault() {
				resp.Budgets = append(resp.Budgets, budgetOf(&counters[i], code))
			}
		}
		resp.Read = info
		return err
	})
	if errors.Is(err, meter.ErrNoAccount) || errors.Is(err, meter.ErrNoLink) {
		return nil, status.Error(codes.NotFound, errors.Unwrap(err).Error())
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func budgetOf(c *meter.Counter, currency string) *cretov1.Budget {
	format := unit{currency: currency}.format
	p := c.Proto()
	return &cretov1.Budget{
		Account: text(c.Account), LinkId: text(c.Link), Currency: currency, Period: p.GetPeriod(), Mode: p.GetMode(),
		Limit: format(c.Limit), BaseLimit: format(c.Quota.Limit), Spent: format(c.Spent()), Held: format(c.Open),
		Remaining: format(c.Remaining), ResetsAtNs: p.GetResetsAtNs(), Thresholds: p.GetThresholds(), Model: kind.BudgetPattern(c.Meter),
	}
}

// text returns an ID as the CLI prints it, or "" for the zero ID.
func text(id interface {
	IsZero() bool
	String() string
}) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

// SetBudget creates a budget, or changes what the request states.
func (s *service) SetBudget(ctx context.Context, req *cretov1.SetBudgetRequest) (*cretov1.SetBudgetResponse, error) {
	q := kind.QuotaBody{Anchor: uint8(req.GetAnchor()), Reason: req.GetReason()}
	var err error
	if q.Limit, err = money.ParseUnits(req.GetLimit()); err != nil {
		return nil, invalid(fmt.Errorf("limit: %w", err))
	}
	if name := req.GetMode(); name != "" {
		var ok bool
		if q.Mode, ok = kind.ParseMode(name); !ok {
			return nil, invalid(fmt.Errorf("mode %q is not block, overage, notify, observe or throttle", name))
		}
	}
	for _, percent := range slices.Compact(slices.Sorted(slices.Values(req.GetThresholds()))) {
		q.Thresholds = append(q.Thresholds, uint16(percent))
	}
	index, old, err := s.change(ctx, req, &q)
	if err != nil {
		return nil, err
	}
	now, err := s.GetBudget(ctx, &cretov1.GetBudgetRequest{Tenant: req.GetTenant(), Account: req.GetAccount()})
	if err != nil {
		return nil, err
	}
	resp := &cretov1.SetBudgetResponse{Index: index}
	for _, b := range now.GetBudgets() {
		name, _ := kind.BudgetMeter(b.GetCurrency(), b.GetModel()) // budgetOf wrote both
		if b.GetAccount() == now.GetAccount() && name == q.Meter && b.GetPeriod() == q.Period.Span(q.Last) {
			resp.Budget = b
		}
	}
	if hasRaises := resp.GetBudget().GetLimit() != resp.GetBudget().GetBaseLimit(); !hasRaises {
		resp.Warnings = limits.EndedRaises(old, limits.MoneyMeter(q.Meter))
	}
	if grant := limits.GrantOf(&q, old); grant.By > 0 {
		path, err := s.counters(ctx, nhi.ID(req.GetTenant()), q.Account, "")
		if err != nil {
			return nil, err
		}
		if err := s.Reads.View(ctx, nhi.ID(req.GetTenant()), cretov1.Consistency_CONSISTENCY_STALE, func(v ledger.View, info *cretov1.ReadInfo) error {
			grant.ShareModels = s.ShareModels(v, info.GetTimeNs())
			resp.Warnings = append(resp.Warnings, grant.Obstacles(path, limits.MoneyMeter(q.Meter), nhi.ID.String)...)
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// DeleteBudget removes a budget.
func (s *service) DeleteBudget(ctx context.Context, req *cretov1.DeleteBudgetRequest) (*cretov1.DeleteBudgetResponse, error) {
	index, _, err := s.change(ctx, req, &kind.QuotaBody{Mode: kind.Remove})
	if err != nil {
		return nil, err
	}
	return &cretov1.DeleteBudgetResponse{Index: index}, nil
}

// budgetKey is a request that identifies one budget.
type budgetKey interface {
	GetTenant() []byte
	GetAccount() []byte
	GetCurrency() string
	GetPeriod() string
	GetModel() string
}

// change completes a quota.set with the budget that req identifies, and commits it. old is
// the counter of the budget that it replaces, or nil.
func (s *service) change(ctx context.Context, req budgetKey, q *kind.QuotaBody) (index uint64, old *cretov1.Counter, err error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := s.Token(ctx, tenant)
	if err != nil {
		return 0, nil, err
	}
	// A wildcard does not count, so that tokens made before this method existed gain no authority.
	if !slices.Contains(token.Actions, kind.Set) {
		return 0, nil, failure(codes.PermissionDenied, "denied", "changing a budget requires a service token for quota.set",
			"create one with creto token create --agent SERVICE --under LINK --kind quota.set")
	}
	if q.Period, q.Last, err = money.ParsePeriod(req.GetPeriod()); err != nil {
		return 0, nil, invalid(err)
	}
	var u unit
	if err := s.view(ctx, tenant, func(v ledger.View) (err error) {
		if u, err = moneyUnit(v, req.GetCurrency()); err != nil || req.GetModel() == "" {
			return err
		}
		if v.Active() < level.ModelBudgets {
			return conflict("model budgets need feature level 9", "finish the cluster's upgrade")
		}
		u.meter, err = kind.BudgetMeter(u.currency, req.GetModel())
		return invalid(err)
	}); err != nil {
		return 0, nil, err
	}
	q.Account, q.Meter = nhi.ID(req.GetAccount()), u.meter
	path, err := s.counters(ctx, tenant, q.Account, q.Meter)
	if err != nil {
		return 0, nil, err
	}
	old = limits.Of(q.Account, &cretov1.GetQuotaResponse{Counters: path}).Find(q)
	if q.Mode != kind.Remove {
		if len(path) == 0 {
			if err := s.checkPrices(ctx, tenant, q.Meter); err != nil {
				return 0, nil, err
			}
		}
		*q = limits.KeepOptions(*q, old)
	}
	body, err := q.Encode()
	if err != nil {
		return 0, nil, invalid(err)
	}
	r, err := s.Submit(ctx, tenant, token, Event{Key: rand.Text(), Kind: kind.Set, Account: q.Account, Body: body})
	if err != nil {
		return 0, nil, err
	}
	return r.GetIndex(), old, resultError(r, kind.Set, u)
}

// counters returns the counters of an account and of those above it, for one meter or for all.
func (s *service) counters(ctx context.Context, tenant, account nhi.ID, name string) (path []*cretov1.Counter, _ error) {
	err := s.Reads.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, info *cretov1.ReadInfo) error {
		counters, err := s.Meter.QueryQuota(v, account, name, nhi.LinkID{}, info.GetTimeNs())
		for i := range counters {
			path = append(path, counters[i].Proto())
		}
		return err
	})
	if errors.Is(err, meter.ErrNoAccount) { // the ledger refuses the change, without revealing why
		return nil, nil
	}
	return path, err
}

// checkPrices refuses a new budget that could limit nothing.
func (s *service) checkPrices(ctx context.Context, tenant nhi.ID, name string) error {
	return s.Reads.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, info *cretov1.ReadInfo) error {
		return invalid(s.CheckPrices(v, info.GetTimeNs(), name))
	})
}

// view reads the current state for a write.
func (s *service) view(ctx context.Context, tenant nhi.ID, fn func(ledger.View) error) error {
	return s.Reads.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, _ *cretov1.ReadInfo) error {
		return fn(v)
	})
}
