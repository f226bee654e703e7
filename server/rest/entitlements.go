package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math/big"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// entitlementValue is OpenMeter's view of the quotas on one meter.
type entitlementValue struct {
	HasAccess bool        `json:"hasAccess"`
	Balance   json.Number `json:"balance"`
	Usage     json.Number `json:"usage,omitempty"` // a rate limit has neither usage nor overage
	Overage   json.Number `json:"overage,omitempty"`
}

// entitlement serves the value of one entitlement. The feature key is the name of a meter.
func (h *handler) entitlement(by *reader, r *http.Request, q query) (any, error) {
	at, err := q.time("time")
	if err != nil {
		return nil, err
	}
	feature := r.PathValue("feature")
	notFound := status.Errorf(codes.NotFound, "no entitlement %.64q: the subject's account has no quota on a meter of this name", feature)
	if kind.CheckMeter(feature) != nil {
		return nil, notFound
	}
	values, now, err := h.entitlements(by, r.PathValue("subject"), feature)
	if err != nil {
		return nil, err
	}
	if at != nil && at.Sub(now).Abs() > time.Minute {
		return nil, errors.New("only the current value of an entitlement is available; omit the time parameter")
	}
	if value, ok := values[feature]; ok {
		return value, nil
	}
	return nil, notFound
}

// customerAccess serves all of a customer's entitlements.
func (h *handler) customerAccess(by *reader, r *http.Request, _ query) (any, error) {
	values, _, err := h.entitlements(by, r.PathValue("subject"), "")
	return map[string]any{"entitlements": values}, err
}

// entitlements returns a subject's entitlements by meter, and the ledger time at which they apply.
// An empty meter selects all.
func (h *handler) entitlements(by *reader, subject, meter string) (map[string]entitlementValue, time.Time, error) {
	own, err := h.quotaAccounts(by, subject)
	if err != nil {
		return nil, time.Time{}, err
	}
	quotas, err := cretov1.NewMeterServiceClient(h.Conn).GetQuota(by.ctx, &cretov1.GetQuotaRequest{Tenant: by.tenant[:], Account: own[0], Meter: meter})
	if isNotFound(err) {
		err = errUnknownSubject(subject)
	}
	if err != nil {
		return nil, time.Time{}, err
	}
	counters := make(map[string][]*cretov1.Counter)
	for _, c := range quotas.GetCounters() {
		counters[c.GetMeter()] = append(counters[c.GetMeter()], c)
	}
	values := make(map[string]entitlementValue)
	for name := range counters {
		definition, err := cretov1.NewCatalogServiceClient(h.Conn).GetMeter(by.ctx, &cretov1.GetMeterRequest{Tenant: by.tenant[:], Name: name})
		if err != nil && !isNotFound(err) { // an undefined meter counts whole units
			return nil, time.Time{}, err
		}
		uses := make([]quotaUse, len(counters[name]))
		for i, c := range counters[name] {
			if uses[i], err = h.useOf(by, c, definition.GetMeter()); err != nil {
				return nil, time.Time{}, err
			}
		}
		if value, ok := entitlementOf(uses, own); ok {
			values[name] = value
		}
	}
	return values, time.Unix(0, quotas.GetRead().GetTimeNs()), nil
}

func errUnknownSubject(subject string) error {
	return status.Errorf(codes.NotFound, "%.64q is not a customer's external ID, a customer ID or an account ID", subject)
}

// quotaAccounts returns the account that a subject's usage is charged to, followed by its
// customer's account. The subject is an external customer ID, a customer ID or an account ID.
func (h *handler) quotaAccounts(by *reader, subject string) ([][]byte, error) {
	customers := cretov1.NewCustomerServiceClient(h.Conn)
	var accounts [][]byte
	id, notAnID := nhi.ParseID(subject)
	payer, err := customers.ResolvePayer(by.ctx, &cretov1.ResolvePayerRequest{
		Tenant: by.tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: subject},
	})
	switch {
	case err == nil:
		accounts, id = [][]byte{payer.GetAccount()}, nhi.ID(payer.GetCustomer())
	case !isNotFound(err):
		return nil, err
	case notAnID != nil:
		return nil, errUnknownSubject(subject)
	}
	customer, err := customers.GetCustomer(by.ctx, &cretov1.GetCustomerRequest{Tenant: by.tenant[:], Id: id[:]})
	if isNotFound(err) {
		return append(accounts, id[:]), nil
	}
	return append(accounts, customer.GetCustomer().GetAccount()), err
}

// quotaUse is one quota's current period, in the meter's unit.
type quotaUse struct {
	*cretov1.Counter
	usage, balance, overage price.Decimal
}

func (u quotaUse) isRate() bool { return u.GetMode() == kind.Throttle.String() }
func (u quotaUse) blocks() bool { return u.GetMode() == kind.Block.String() }

// inUnit adds up stored amounts, and converts them to the meter's unit.
func inUnit(scale uint32, amounts ...uint64) (total price.Decimal) {
	for _, n := range amounts {
		total = total.Add(price.BigInt(new(big.Int).SetUint64(n)))
	}
	return total.Mul(price.MustParse("1e-" + strconv.Itoa(int(scale))))
}

// countedUse returns the figures that a counter has added up.
func countedUse(c *cretov1.Counter, scale uint32) quotaUse {
	u := quotaUse{Counter: c, balance: inUnit(scale, c.GetRemaining())}
	u.usage = inUnit(scale, c.GetCharged(), c.GetExcess(), c.GetOver(), c.GetEarlier())
	u.overage = price.Shortfall(u.usage, inUnit(scale, c.GetLimit(), c.GetCarried()))
	if u.blocks() { // credits can have paid for the rest
		u.overage = price.Min(u.overage, inUnit(scale, c.GetOver()))
	}
	return u
}

// useOf returns a quota's figures. Counters only add, so the meter's query provides them for every
// other aggregation. meter is nil if it is undefined.
func (h *handler) useOf(by *reader, c *cretov1.Counter, meter *cretov1.Meter) (quotaUse, error) {
	u := countedUse(c, meter.GetScale())
	if meter == nil || meter.GetAggregation() == kind.Sum.String() || u.isRate() {
		return u, nil
	}
	from, err := h.windowStart(by, c)
	if err != nil {
		return u, err
	}
	rows, err := wholeMeter(by.ctx, cretov1.NewCatalogServiceClient(h.Conn), &cretov1.QueryMeterRequest{
		Tenant: by.tenant[:], Name: c.GetMeter(), Account: [][]byte{c.GetAccount()}, FromTimeNs: from, ExcludeImported: true,
	})
	if u.usage = price.Int(0); err == nil && len(rows) > 0 {
		u.usage, err = price.ParseAmount(rows[0].GetValue())
	}
	limit := inUnit(meter.GetScale(), c.GetLimit())
	for _, credit := range c.GetCredits() {
		limit = limit.Add(inUnit(meter.GetScale(), credit.GetAmount()))
	}
	u.balance, u.overage = price.Shortfall(limit, u.usage), price.Shortfall(u.usage, limit)
	return u, err
}

// windowStart returns the start of the time that a counter's quota limits.
func (h *handler) windowStart(by *reader, c *cretov1.Counter) (int64, error) {
	start := time.Unix(0, max(c.GetPeriodStartNs(), 0))
	if hours, err := strconv.Atoi(strings.TrimSuffix(c.GetPeriod(), "h")); err == nil {
		return start.Add(time.Duration(1-hours) * time.Hour).UnixNano(), nil
	}
	days, err := strconv.Atoi(strings.TrimSuffix(c.GetPeriod(), "d"))
	if err != nil { // not a rolling period
		return start.UnixNano(), nil
	}
	zone, err := h.zone(by, "")
	if err != nil {
		return 0, err
	}
	return start.In(zone).AddDate(0, 0, 1-days).UnixNano(), nil
}

// entitlementOf combines the quotas of one meter. The figures are those of the tightest quota on
// the subject's own accounts. A quota further up is shared with other subjects, so it only caps the
// balance, and it is no entitlement by itself.
func entitlementOf(quotas []quotaUse, own [][]byte) (v entitlementValue, ok bool) {
	rank := func(u quotaUse) int {
		switch {
		case u.blocks():
			return 0
		case u.isRate():
			return 2
		}
		return 1
	}
	owned := slices.DeleteFunc(slices.Clone(quotas), func(u quotaUse) bool {
		return !slices.ContainsFunc(own, func(account []byte) bool { return bytes.Equal(account, u.GetAccount()) })
	})
	if len(owned) == 0 {
		return v, false
	}
	tightest := slices.MinFunc(owned, func(a, b quotaUse) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), a.balance.Cmp(b.balance)) })
	v.HasAccess = true
	balance := tightest.balance
	for _, other := range quotas {
		if other.blocks() || other.isRate() {
			v.HasAccess = v.HasAccess && other.balance.Sign() > 0
		}
		if other.blocks() {
			balance = price.Min(balance, other.balance)
		}
	}
	v.Balance = json.Number(balance.String())
	if !tightest.isRate() {
		v.Usage, v.Overage = json.Number(tightest.usage.String()), json.Number(tightest.overage.String())
	}
	return v, true
}
