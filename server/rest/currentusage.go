package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// lagoUsage is a customer's usage in the current period, in Lago's format.
type lagoUsage struct {
	From        string            `json:"from_datetime"`
	To          string            `json:"to_datetime"` // the period's last second
	IssuingDate string            `json:"issuing_date"`
	InvoiceID   *string           `json:"lago_invoice_id"`
	Currency    string            `json:"currency"`
	Amount      json.Number       `json:"amount_cents"`
	Taxes       int               `json:"taxes_amount_cents"` // taxes are given when an invoice is issued
	Total       json.Number       `json:"total_amount_cents"`
	Charges     []lagoChargeUsage `json:"charges_usage"`
}

type lagoChargeUsage struct {
	Units      string      `json:"units"`
	TotalUnits string      `json:"total_aggregated_units"`
	Events     uint64      `json:"events_count"`
	Amount     json.Number `json:"amount_cents"`
	Currency   string      `json:"amount_currency"`
	Charge     struct {
		LagoID string `json:"lago_id"`
		Model  string `json:"charge_model"`
		Name   string `json:"invoice_display_name"`
	} `json:"charge"`
	Metric struct {
		LagoID      string `json:"lago_id"`
		Name        string `json:"name"`
		Code        string `json:"code"`
		Aggregation string `json:"aggregation_type"`
	} `json:"billable_metric"`
	Filters [0]struct{} `json:"filters"`
	Groups  [0]struct{} `json:"grouped_usage"`
}

var (
	errNoSubscription = &lagoError{Status: http.StatusMethodNotAllowed, Title: "Method Not Allowed", Code: "no_active_subscription"}
	errCorruptPreview = status.Error(codes.Internal, "cannot decode the invoice preview")
)

// lagoCurrentUsage returns the usage charges of a customer's invoice preview.
func (h *handler) lagoCurrentUsage(by *reader, r *http.Request, q query) (any, error) {
	customer, err := h.subscriber(by, r.PathValue("external_customer_id"), q.get("external_subscription_id"))
	if err != nil {
		return nil, err
	}
	preview, err := cretov1.NewInvoiceServiceClient(h.Conn).PreviewInvoice(by.ctx, &cretov1.InvoiceRequest{
		Tenant: by.tenant[:], Customer: customer, Options: &cretov1.InvoiceOptions{StateAllowances: true},
	})
	if code := status.Code(err); code == codes.FailedPrecondition || code == codes.InvalidArgument || code == codes.NotFound {
		return nil, unprocessable(ingest.FieldErrors{"base": {status.Convert(err).Message()}})
	} else if err != nil {
		return nil, err
	}
	inv, err := invoicing.Parse([]byte(preview.GetDocument()))
	if err != nil {
		return nil, errCorruptPreview
	}
	from, err := time.Parse(time.RFC3339Nano, inv.From)
	if err != nil {
		return nil, errCorruptPreview
	}
	load := func(ref invoice.BookRef) (*price.Book, error) {
		hash, err := invoicing.BookHash(ref)
		if err != nil {
			return nil, errCorruptPreview
		}
		return pricebook.FetchBook(by.ctx, h.Conn, by.tenant, hash)
	}
	book, err := load(inv.Book)
	if err == nil {
		err = inv.Terms.LoadBooks(load)
	}
	if err != nil {
		return nil, err
	}
	meters := make(map[string]*cretov1.Meter)
	for _, item := range inv.Items {
		if _, known := meters[item.Meter]; !known {
			resp, err := cretov1.NewCatalogServiceClient(h.Conn).GetMeter(by.ctx, &cretov1.GetMeterRequest{Tenant: by.tenant[:], Name: item.Meter})
			if err != nil && !isNotFound(err) { // an undefined meter sums whole units
				return nil, err
			}
			meters[item.Meter] = resp.GetMeter()
		}
	}
	usage, err := lagoUsageOf(inv, book, meters)
	if err != nil {
		return nil, err
	}
	zone, err := h.billingZone(by, customer)
	if err != nil {
		return nil, err
	}
	_, end := invoice.Month(from.In(zone))
	usage.From, usage.To = from.UTC().Format(time.RFC3339), end.Add(-time.Second).UTC().Format(time.RFC3339)
	usage.IssuingDate = end.In(zone).Format(time.DateOnly)
	return map[string]any{"customer_usage": usage}, nil
}

// subscriber returns the ID of a customer whose only running subscription has the given external ID.
func (h *handler) subscriber(by *reader, externalCustomer, externalSubscription string) ([]byte, error) {
	customers := cretov1.NewCustomerServiceClient(h.Conn)
	payer, err := customers.ResolvePayer(by.ctx, &cretov1.ResolvePayerRequest{
		Tenant: by.tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: externalCustomer},
	})
	if isNotFound(err) {
		return nil, lagoNotFound("customer")
	} else if err != nil {
		return nil, err
	}
	if externalSubscription == "" {
		return nil, unprocessable(ingest.FieldErrors{"external_subscription_id": {"value_is_mandatory"}})
	}
	named, err := customers.ResolvePayer(by.ctx, &cretov1.ResolvePayerRequest{
		Tenant: by.tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalSubscriptionId{ExternalSubscriptionId: externalSubscription},
	})
	if err != nil && !isNotFound(err) {
		return nil, err
	}
	var running []string
	req := &cretov1.ListSubscriptionsRequest{Tenant: by.tenant[:], Customer: payer.GetCustomer(), PageSize: maxPageSize}
	for s, err := range paging.Items(by.ctx, customers.ListSubscriptions, req, (*cretov1.ListSubscriptionsResponse).GetSubscriptions) {
		if err != nil {
			return nil, err
		}
		if s.GetStanding() == "active" || s.GetStanding() == "paused" {
			running = append(running, string(s.GetId()))
		}
	}
	switch {
	case !slices.Contains(running, string(named.GetSubscription())):
		return nil, errNoSubscription
	case len(running) > 1:
		return nil, unprocessable(ingest.FieldErrors{"external_subscription_id": {
			"the customer has several subscriptions, whose usage is priced together; preview its invoice instead",
		}})
	}
	return payer.GetCustomer(), nil
}

// billingZone returns the time zone of a customer's billing periods.
func (h *handler) billingZone(by *reader, id []byte) (*time.Location, error) {
	customer, err := cretov1.NewCustomerServiceClient(h.Conn).GetCustomer(by.ctx, &cretov1.GetCustomerRequest{Tenant: by.tenant[:], Id: id})
	if err != nil {
		return nil, err
	}
	return h.zone(by, customer.GetCustomer().GetZone())
}

// zone loads a time zone, or the tenant's if name is empty.
func (h *handler) zone(by *reader, name string) (*time.Location, error) {
	tenant, err := cretov1.NewIdentityServiceClient(h.Conn).GetTenant(by.ctx, &cretov1.GetTenantRequest{Tenant: by.tenant[:]})
	if err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation(cmp.Or(name, tenant.GetZone()))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "load the time zone: %v", err)
	}
	return zone, nil
}

// lagoUsageOf converts an invoice's usage charges. meters has nil for an undefined meter.
func lagoUsageOf(inv *invoice.Invoice, book *price.Book, meters map[string]*cretov1.Meter) (*lagoUsage, error) {
	books := map[string]*price.Book{"": book} // by Item.Book
	if inv.Terms != nil {
		for _, p := range inv.Terms.Prices {
			books[p.Book.SHA256] = p.Content
		}
	}
	charges, priced := make(map[[2]string]*price.Charge), make(map[string]bool)
	for hash, b := range books {
		for i := range b.Charges {
			c := &b.Charges[i]
			charges[[2]string{hash, c.ID}], priced[c.Meter] = c, true
		}
	}
	for _, u := range inv.Unpriced {
		if priced[u.Meter] { // as in Lago, a meter without any charge costs nothing
			return nil, unprocessable(ingest.FieldErrors{"base": {fmt.Sprintf("no charge in price book %q matches some usage of meter %s", book.ID, u.Meter)}})
		}
	}
	cents := func(amount price.Decimal) json.Number {
		return json.Number(book.Round(amount).QuoRound(price.Major(1, inv.Currency), 0, price.HalfUp).String())
	}
	usage := &lagoUsage{Currency: inv.Currency, Charges: []lagoChargeUsage{}}
	var total price.Decimal
	for _, item := range inv.Items {
		amount, amountErr := price.ParseAmount(item.Amount)
		units, unitsErr := price.ParseAmount(item.Units)
		charge := charges[[2]string{item.Book, item.Charge}]
		if cmp.Or(amountErr, unitsErr) != nil || charge == nil {
			return nil, errCorruptPreview
		}
		meter := meters[item.Meter]
		if item.Unit == "" { // the charge counts stored integers, but Lago shows the meter's unit
			units = units.Mul(price.MustParse("1e-" + strconv.Itoa(int(meter.GetScale()))))
		}
		c := lagoChargeUsage{Units: units.String(), TotalUnits: units.String(), Events: item.Events, Amount: cents(amount), Currency: inv.Currency}
		c.Charge.LagoID, c.Charge.Model, c.Charge.Name = lagoID("charge", item.Charge), lagoChargeModel(charge), item.Charge
		c.Metric.LagoID, c.Metric.Name, c.Metric.Code = lagoID("meter", item.Meter), item.Meter, item.Meter
		c.Metric.Aggregation = lagoAggregation(cmp.Or(meter.GetAggregation(), kind.Sum.String()))
		usage.Charges, total = append(usage.Charges, c), total.Add(amount)
	}
	usage.Amount, usage.Total = cents(total), cents(total)
	return usage, nil
}

// lagoChargeModel returns the Lago charge model that is closest to a charge.
func lagoChargeModel(c *price.Charge) string {
	percent := slices.ContainsFunc(c.Tiers, func(t price.Tier) bool { return t.Percent != nil })
	switch {
	case c.Mode == price.Volume:
		return "volume"
	case len(c.Tiers) > 1 && percent:
		return "graduated_percentage"
	case len(c.Tiers) > 1:
		return "graduated"
	case percent:
		return "percentage"
	case len(c.Tiers) == 1 && c.Tiers[0].Packages != "":
		return "package"
	}
	return "standard"
}
