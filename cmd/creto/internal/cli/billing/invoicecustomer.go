package billing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// maxSources is how many sources of usage the ledger is asked about at once.
const maxSources = 1000

// termsOf asks the ledger what a customer pays for in a log's period. The log is read once more for it: only it says whose usage there is.
func termsOf(ctx context.Context, env *cmdenv.Env, o *invoiceOptions, book *price.Book, meters []aggregate.Meter) (*invoice.Terms, error) {
	customer, err := cmdenv.ParseID("--customer", o.customer)
	if err != nil {
		return nil, err
	}
	h, err := cmdenv.ReadLogHeader(o.log)
	if err != nil {
		return nil, err
	}
	trust, err := env.ReadTrustFile([]string{o.log})
	if err != nil {
		return nil, err
	}
	draft := invoice.NewDraft(book)
	if err := draft.Define(meters); err != nil {
		return nil, cmdenv.LocalError(err)
	}
	used := draft.Sources()
	if _, err := env.VerifyFile(o.log, trust.Trust, verify.Options{Now: time.Now(), Visit: func(leaf *verify.Leaf, _, payload []byte) error {
		return used.Add(leaf, payload)
	}}); err != nil {
		return nil, err
	}
	t := &invoice.Terms{Customer: customer.String(), Usage: []invoice.Source{}, Interim: o.interim}
	return t, env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		r, err := cretov1.NewCustomerServiceClient(cl).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: h.Tenant[:], Id: customer[:]})
		if err != nil {
			return err
		}
		if c := r.GetCustomer().GetCurrency(); c != book.Currency {
			return cmdenv.LocalError(fmt.Errorf("the customer pays in %s, and the price book is in %s", c, book.Currency))
		}
		if o.details.Buyer == "" {
			p, err := cmdenv.PersonalOf(ctx, cl, h.Tenant[:], r.GetCustomer().GetSinceIndex())
			if err != nil {
				return err
			}
			o.details.Buyer = p.Buyer()
		}
		nobody, err := addSources(ctx, cl, h.Tenant, customer, used, t)
		if err != nil {
			return err
		}
		if nobody > 0 {
			env.Infof("caution: nobody is known to pay for the usage of %d accounts, external ids or leases: `creto customer unassigned`, `creto customer payer`", nobody)
		}
		loc, err := billingZone(ctx, cl, h.Tenant, r.GetCustomer().GetZone())
		if err != nil {
			return err
		}
		if err := checkMonth(env, o, time.Unix(0, cmp.Or(h.From, used.Began, h.To)).In(loc), time.Unix(0, h.To)); err != nil {
			return err
		}
		issued, err := issuedTo(ctx, cl, h.Tenant, customer)
		if err != nil {
			return err
		}
		last, err := billedUntil(issued, h.From, h.To, loc)
		if err != nil {
			return err
		}
		until := last.GetToNs()
		if last != nil {
			t.Billed = &invoice.Billed{From: rfc3339(h.From), To: rfc3339(until), Interim: last.GetInterim()}
		}
		if t.Funds, err = fundsOf(ctx, cl, h.Tenant[:], customer[:], &cretov1.OpenFunds{ToNs: h.To}); err != nil {
			return err
		}
		hash := book.Hash()
		return addFees(ctx, env, cl, h, customer, until, hash[:], book.Currency, t)
	})
}

// addSources keeps the sources that the customer pays for, and counts those that nobody does. One that has changed hands is asked about again, for the time before.
func addSources(ctx context.Context, cl *creto.Client, tenant, customer nhi.ID, used *invoice.Sources, t *invoice.Terms) (nobody int, err error) {
	ends := make(map[invoice.Origin]uint64) // from where on it is known who pays
	question := func(o invoice.Origin) *cretov1.UsageSource {
		last := cmp.Or(ends[o], used.Last[o]+1) - 1
		switch {
		case o.External != nhi.Digest{}:
			return &cretov1.UsageSource{ExternalId: o.External[:], LastIndex: last}
		case o.Lease != 0:
			return &cretov1.UsageSource{LeaseId: o.Lease, LastIndex: last}
		}
		return &cretov1.UsageSource{Account: o.Account[:], LastIndex: last}
	}
	for from := slices.SortedFunc(maps.Keys(used.Last), invoice.Origin.Compare); len(from) > 0; {
		these := from[:min(len(from), maxSources)]
		some := cmdenv.Map(these, question)
		from = from[len(these):]
		r, err := cretov1.NewBillingServiceClient(cl).ListPayers(ctx, &cretov1.ListPayersRequest{Tenant: tenant[:], EndIndex: used.End, Sources: some})
		if err != nil {
			return 0, err
		}
		if len(r.GetPayers()) != len(some) {
			return 0, errors.New("the server does not say who pays for everything that it was asked about")
		}
		for i, p := range r.GetPayers() {
			o, s := these[i], invoice.SourceOf(these[i])
			if p.GetSinceIndex() > some[i].GetLastIndex() {
				return 0, errors.New("the server says who pays for another time than it was asked about")
			}
			if s.End = ends[o]; p.GetSinceIndex() > used.First[o] {
				s.First, ends[o], from = p.GetSinceIndex(), p.GetSinceIndex(), append(from, o)
			}
			if len(p.GetCustomer()) == 0 && s.End == 0 {
				nobody++
			}
			if !bytes.Equal(p.GetCustomer(), customer[:]) {
				continue
			}
			s.At = cmdenv.IDOf(p.GetAccount())
			if p.GetFromNs() != 0 {
				s.Trial, s.From = rfc3339(p.GetTrialNs()), rfc3339(p.GetFromNs())
			}
			t.Usage = append(t.Usage, s)
		}
	}
	return nobody, nil
}

// addFees adds what the customer's subscriptions cost, and what they include. If earlier invoices have billed the log's time until some moment,
// only the fees since then are due, and what was included until then is noted.
func addFees(ctx context.Context, env *cmdenv.Env, cl *creto.Client, h *verify.CompletenessHeader, customer nhi.ID, until int64, book []byte, currency string, t *invoice.Terms) error {
	included, before := make(map[string]uint64), make(map[string]uint64)
	ask := func(subscription []byte, from, to int64) (*cretov1.ListFeesResponse, error) {
		return cretov1.NewBillingServiceClient(cl).ListFees(ctx, &cretov1.ListFeesRequest{Tenant: h.Tenant[:], Subscription: subscription, FromNs: from, ToNs: to})
	}
	for cursor := ""; ; {
		l, err := cretov1.NewCustomerServiceClient(cl).ListSubscriptions(ctx, &cretov1.ListSubscriptionsRequest{Tenant: h.Tenant[:], Customer: customer[:], Cursor: cursor})
		if err != nil {
			return err
		}
		for _, s := range l.GetSubscriptions() {
			r, err := ask(s.GetId(), h.From, h.To)
			if err != nil {
				return err
			}
			t.Subscribed = t.Subscribed || len(r.GetBook()) > 0
			if b := r.GetBook(); len(b) > 0 && !bytes.Equal(b, book) {
				env.Infof("caution: the plan %s names another price book, %x", s.GetPlan(), b)
			}
			for _, q := range r.GetIncluded() {
				included[q.GetMeter()] += q.GetN()
			}
			if until != 0 {
				was, err := ask(s.GetId(), h.From, until)
				if err != nil {
					return err
				}
				t.Billed.Subscribed = t.Billed.Subscribed || len(was.GetBook()) > 0
				for _, q := range was.GetIncluded() {
					before[q.GetMeter()] += q.GetN()
				}
				if r, err = ask(s.GetId(), until, h.To); err != nil {
					return err
				}
			}
			for _, f := range r.GetFees() {
				name, whole := f.GetName(), money(f.GetAmount(), currency)
				if f.GetRefund() {
					name, whole = name+", unused days", "-"+whole
				}
				t.Fees = append(t.Fees, invoice.Fee{
					Subscription: cmdenv.IDOf(s.GetId()), Plan: f.GetPlan(), Name: name, Price: whole, Days: int(f.GetDays()), Of: int(f.GetOfDays()),
					From: rfc3339(f.GetFromNs()), To: rfc3339(f.GetToNs()),
				})
			}
		}
		if cursor = l.GetNextCursor(); cursor == "" {
			break
		}
	}
	t.Included = includedOf(included)
	if until != 0 {
		t.Billed.Included = includedOf(before)
	}
	return nil
}

func includedOf(units map[string]uint64) (list []invoice.Included) {
	for _, meter := range slices.SortedFunc(maps.Keys(units), cmp.Compare) {
		list = append(list, invoice.Included{Meter: meter, Units: fmt.Sprint(units[meter])})
	}
	return list
}

func rfc3339(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }

// parseDiscounts reads NAME=PERCENT% and NAME=AMOUNT.
func parseDiscounts(list []string) (out []invoice.Discount, err error) {
	for _, text := range list {
		i := strings.LastIndexByte(text, '=')
		number, percent := strings.CutSuffix(text[i+1:], "%")
		d, err := price.Parse(number)
		switch {
		case i <= 0 || err != nil || d.Sign() <= 0 || percent && price.Int(100).Less(d):
			return nil, cmdenv.UsageError(fmt.Errorf("--discount %q is not NAME=PERCENT%% or NAME=AMOUNT, above zero", text))
		case percent:
			out = append(out, invoice.Discount{Name: text[:i], Percent: d})
		default:
			out = append(out, invoice.Discount{Name: text[:i], Amount: d})
		}
	}
	return out, nil
}
