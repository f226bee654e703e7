package invoiceapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ListAllowances returns a customer's included units, with how many were used before a period.
func (s *service) ListAllowances(ctx context.Context, req *cretov1.ListAllowancesRequest) (*cretov1.ListAllowancesResponse, error) {
	progress, end := s.Scans.Begin(ctx, nhi.ID(req.GetTenant()), func(uint64, uint64) error { return nil })
	defer end()
	res := new(cretov1.ListAllowancesResponse)
	err := s.withSession(ctx, req.GetTenant(), progress, func(x *session) error { return x.listAllowances(ctx, req, res) })
	return res, toStatus(err)
}

// allowances works out the earlier use of one customer's allowances. It counts the earlier usage
// again, because some of it may have been reversed or may have no invoice yet.
type allowances struct {
	*session
	customer      nhi.ID
	currency      string
	loc           *time.Location
	subscriptions []nhi.ID
	plans         past               // has the versions of the subscriptions that count
	issued        []*cretov1.Invoice // not void, latest first
	reversedUntil int64
	ownTimeSince  *uint64             // see invoice.EventTime; nil if all usage counts at its commit time
	used          []invoice.Allowance // each allowance so far, with its Used

	payers invoicing.Client // has the trials that count
	// reassigned selects the origins whose usage counts as the invoices state it. It can be nil.
	reassigned func(invoice.Origin) bool
}

// ofLog returns the allowances of the log [from, to), and of its part before until, with their earlier use.
func (a *allowances) ofLog(ctx context.Context, from, until, to int64) (own, billed []invoice.Allowance, err error) {
	if a.view.Active() < level.Allowances {
		return nil, nil, nil
	}
	a.used = nil
	if own, err = a.between(ctx, from, min(to, a.info.GetTimeNs()+1)); err == nil && until > from {
		billed, err = a.between(ctx, from, until)
	}
	if err == nil && len(own)+len(billed) > 0 {
		err = a.countUntil(ctx, from)
	}
	return a.withUse(own), a.withUse(billed), err
}

// usage returns those of some sources that the customer pays for. doc is the invoice of their time, or nil.
func (a *allowances) usage(ctx context.Context, sources *invoice.Sources, doc *invoice.Invoice) ([]invoice.Source, error) {
	list := []invoice.Source{}
	asStated := func(o invoice.Origin) bool { return a.reassigned != nil && a.reassigned(o) }
	err := invoicing.EachPayer(ctx, a.payers, a.tenant.ID, sources, func(o invoice.Origin, s invoice.Source, payer nhi.ID) {
		if payer == a.customer && !asStated(o) {
			list = append(list, s)
		}
	})
	if doc == nil {
		return list, err
	}
	for _, s := range doc.Terms.Usage {
		if o, bad := s.Origin(); bad == nil && asStated(o) {
			list = append(list, s)
		}
	}
	return list, err
}

func (s *session) listAllowances(ctx context.Context, req *cretov1.ListAllowancesRequest, res *cretov1.ListAllowancesResponse) error {
	if res.Read = s.info; s.view.Active() < level.Allowances {
		return nil
	}
	a, err := s.newAllowances(ctx, nhi.ID(req.GetCustomer()))
	if err != nil {
		return err
	}
	a.reversedUntil = cmp.Or(req.GetReversedUntilNs(), req.GetToNs())
	last := slices.IndexFunc(a.issued, func(i *cretov1.Invoice) bool { return i.GetToNs() == req.GetToNs() })
	if last >= 0 && req.GetReversedUntilNs() != 0 {
		if err := a.rewind(a.issued[last], a.reversedUntil); err != nil {
			return err
		}
	}
	if last >= 0 {
		if res.AdjustByPeriods, err = a.adjustsByPeriods(a.issued[last]); err != nil {
			return err
		}
	}
	from, until := req.GetFromNs(), req.GetBilledUntilNs()
	list, err := a.between(ctx, from, min(req.GetToNs(), s.info.GetTimeNs()+1))
	if err == nil && len(list) > 0 {
		err = a.countUntil(ctx, from)
	}
	if err != nil {
		return err
	}
	// An earlier invoice can have applied allowances although a subscription change has left none.
	if res.Allowances = allowanceProtos(a.withUse(list)); until == 0 || len(a.subscriptions) == 0 {
		return nil
	}
	doc, err := a.documentUntil(until)
	switch {
	case err != nil:
		return err
	case doc != nil && req.GetContinuedWithFunds() && a.countsByPeriodsUnderFunds(doc, until):
		var then cretov1.ListAllowancesResponse
		err := s.listAllowances(ctx, &cretov1.ListAllowancesRequest{Customer: req.GetCustomer(), FromNs: from, ToNs: until, ReversedUntilNs: until}, &then)
		res.Billed, res.BilledStored = then.GetAllowances(), true
		return err
	case doc != nil:
		res.Billed, res.BilledStored = allowanceProtos(doc.Terms.Allowances), true
		if fee, ok := doc.Terms.Correction(); ok {
			res.BilledCorrection = fee.Amount
		}
	default:
		res.Billed = allowanceProtos(slices.DeleteFunc(list, func(x invoice.Allowance) bool { return x.From.UnixNano() >= until }))
	}
	return nil
}

func allowanceProtos(list []invoice.Allowance) (out []*cretov1.Allowance) {
	for _, a := range list {
		id, _ := nhi.ParseID(a.Subscription) // it is informative only
		out = append(out, &cretov1.Allowance{
			Subscription: id[:], Meter: a.Meter, FromNs: a.From.UnixNano(), ToNs: a.To.UnixNano(), Units: a.Units, Used: a.Used.String(),
		})
	}
	return out
}

func (s *session) newAllowances(ctx context.Context, who nhi.ID) (*allowances, error) {
	c, _, ok := customer.LookupCustomer(s.view, who, versions.Latest)
	if !ok {
		return nil, problem(invoicing.UnknownName, "customer %s does not exist", who)
	}
	a := &allowances{session: s, customer: who, currency: c.Currency, plans: pastSubscriptions(s.view, versions.Latest), payers: s.client}
	zone := cmp.Or(c.Zone, s.tenant.Zone)
	if a.loc, ok = s.Meter.Location(s.view, zone); !ok {
		return nil, problem(invoicing.Invalid, "the system log has no rules for time zone %s", zone)
	}
	subscriptions, err := s.client.subscriptionsOf(ctx, who)
	if err != nil {
		return nil, err
	}
	for _, sub := range subscriptions {
		a.subscriptions = append(a.subscriptions, nhi.ID(sub.GetId()))
	}
	issued, err := s.client.invoicesOf(ctx, who)
	a.issued = slices.DeleteFunc(slices.Clone(issued), func(i *cretov1.Invoice) bool { return i.GetState() == billing.Void.String() })
	slices.SortFunc(a.issued, func(x, y *cretov1.Invoice) int { return cmp.Compare(y.GetToNs(), x.GetToNs()) })
	return a, err
}

// between returns the allowances of sums and counts that overlap [from, to).
func (a *allowances) between(ctx context.Context, from, to int64) (list []invoice.Allowance, err error) {
	for _, x := range billing.AllowancesOf(a.plans, a.loc, a.subscriptions, from, to) {
		list = append(list, invoicing.AllowanceTerm(x))
	}
	if len(list) == 0 {
		return nil, nil
	}
	draft, err := a.newCounter(ctx, list, from, to)
	return slices.DeleteFunc(list, func(x invoice.Allowance) bool { return err != nil || !draft.Additive(x.Meter) }), err
}

// newCounter returns a draft that counts the meters of some allowances, without prices.
func (a *allowances) newCounter(ctx context.Context, list []invoice.Allowance, from, to int64) (*invoice.Draft, error) {
	book := new(price.Book)
	for _, x := range list {
		book.Charges = append(book.Charges, price.Charge{Meter: x.Meter})
	}
	meters, err := a.definitions(ctx, book, from, to)
	if err != nil {
		return nil, err
	}
	for i := range book.Charges { // without a unit, a draft refuses a meter whose scale has changed
		if j := slices.IndexFunc(meters, func(m aggregate.Meter) bool { return m.Name == book.Charges[i].Meter }); j >= 0 {
			book.Charges[i].Unit = meters[j].Unit
		}
	}
	draft := invoice.NewDraft(book)
	return draft, draft.Define(meters)
}

// newPricedCounter returns a draft with the meters of the books of some terms.
func (a *allowances) newPricedCounter(ctx context.Context, book *price.Book, t *invoice.Terms, p part) (*invoice.Draft, error) {
	all := invoice.AllCharges(book, t)
	meters, err := a.definitions(ctx, all, p.from, p.to)
	if err != nil {
		return nil, err
	}
	draft := invoice.NewDraft(all)
	return draft, draft.Define(meters)
}

// definitions returns what the tenant has defined a book's meters to be in [from, to).
func (s *session) definitions(ctx context.Context, book *price.Book, from, to int64) (meters []aggregate.Meter, err error) {
	for names := range slices.Chunk(invoice.Meters(book), catalog.MaxNames) {
		r, err := cretov1.NewCatalogServiceClient(s.client).ListDefinitions(ctx, &cretov1.ListDefinitionsRequest{
			Tenant: s.tenant.ID[:], Names: names, FromTimeNs: from, ToTimeNs: to,
		})
		if err != nil {
			return nil, err
		}
		for _, d := range r.GetDefinitions() {
			meters = append(meters, catalog.DefinitionFrom(d))
		}
	}
	return meters, nil
}

// withUse sets what the time that was counted has used of each allowance.
func (a *allowances) withUse(list []invoice.Allowance) []invoice.Allowance {
	for i := range list {
		list[i].Used = price.Decimal{}
		if j := slices.IndexFunc(a.used, list[i].SamePeriod); j >= 0 {
			list[i].Used = a.used[j].Used
		}
	}
	return list
}

func (a *allowances) addUse(x invoice.Allowance, n price.Decimal) {
	i := slices.IndexFunc(a.used, x.SamePeriod)
	if i < 0 {
		x.Used = price.Decimal{}
		i, a.used = len(a.used), append(a.used, x)
	}
	a.used[i].Used = a.used[i].Used.Add(n)
}

// documentUntil returns the issued invoice that ends at a time, or nil if none is stored.
func (a *allowances) documentUntil(to int64) (*invoice.Invoice, error) {
	if i := slices.IndexFunc(a.issued, func(i *cretov1.Invoice) bool { return i.GetToNs() == to }); i >= 0 {
		return a.document(a.issued[i])
	}
	return nil, nil
}

// followsPeriods reports whether an invoice has the amount that the subscription's periods give,
// whatever it states.
func (a *allowances) followsPeriods(record *cretov1.Invoice) bool {
	row, _, ok := billing.LookupInvoice(a.view, record.GetNumber())
	return ok && row.FollowsPeriods
}

// countsByPeriodsUnderFunds reports whether an invoice with a wallet or contract subtracts the one
// before it by the subscription's periods, although that states calendar months. Otherwise amounts
// would move between the two, and a fund may cover only one of them, or no fees.
func (a *allowances) countsByPeriodsUnderFunds(doc *invoice.Invoice, to int64) bool {
	return len(doc.Terms.Allowances) == 0 &&
		slices.ContainsFunc(a.issued, func(i *cretov1.Invoice) bool { return i.GetToNs() == to && a.followsPeriods(i) })
}

// adjustsByPeriods reports whether an invoice's adjustments apply the subscription's periods, whatever
// it states. One that is continued must be adjusted as the next invoice has subtracted it.
func (a *allowances) adjustsByPeriods(record *cretov1.Invoice) (bool, error) {
	if !invoicing.IsContinued(record, a.issued, a.loc) {
		return a.followsPeriods(record), nil
	}
	i := slices.IndexFunc(a.issued, func(i *cretov1.Invoice) bool { return i.GetFromNs() == record.GetToNs() })
	if i < 0 {
		return false, nil
	}
	next, err := a.document(a.issued[i])
	if err != nil || next == nil || len(next.Terms.Funds) == 0 {
		return false, err
	}
	doc, err := a.document(record)
	return doc != nil && a.countsByPeriodsUnderFunds(doc, record.GetToNs()), err
}

// part is a time with one set of allowances: the log of an issued invoice, or a gap between two.
type part struct {
	from, to int64
	issued   *invoice.Invoice
	// byPeriods means that the subscription's periods count, whatever the invoice states.
	byPeriods bool
}

// allowancesStart returns the start of the allowances that began before a time and reach beyond it.
func (a *allowances) allowancesStart(at int64) int64 {
	// What reaches one subscription's allowance depends on what the one before had left.
	for range a.subscriptions {
		for _, x := range billing.AllowancesOf(a.plans, a.loc, a.subscriptions, at, at+1) {
			if !x.Unlimited {
				at = min(at, x.From)
			}
		}
	}
	return at
}

// countUntil counts the use of the allowances that began before a time and reach beyond it.
func (a *allowances) countUntil(ctx context.Context, end int64) error {
	start := a.allowancesStart(end)
	var parts []part
	for _, record := range a.issued {
		if record.GetToNs() > end || record.GetToNs() <= start {
			continue
		}
		doc, err := a.document(record)
		if err != nil {
			return err
		}
		if doc == nil {
			continue
		}
		if !a.followsPeriods(record) {
			if doc, err = a.asSettled(record, doc); err != nil {
				return err
			}
		}
		log, _, err := invoicing.Inputs(doc)
		if err != nil {
			return err
		}
		parts, end = append(parts, part{from: log.To, to: end}, part{log.From, log.To, doc, a.followsPeriods(record)}), log.From
	}
	for _, p := range slices.Backward(append(parts, part{from: start, to: end})) {
		if p.from >= p.to {
			continue
		}
		if err := a.count(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// count adds what a part has used.
func (a *allowances) count(ctx context.Context, p part) error {
	current, err := a.between(ctx, p.from, p.to)
	if err != nil || len(current) == 0 {
		return err
	}
	list := current
	if p.issued != nil && !p.byPeriods {
		list = appliedBy(p, current)
	}
	list, err = a.cover(ctx, p, a.withUse(list))
	if e, ok := errors.AsType[*invoicing.Error](err); ok && e.Code == invoicing.Pruned && p.issued != nil {
		// The invoice has the figures, and pruned usage can no longer be reversed.
		list, err = appliedBy(p, current), nil
		for _, x := range p.issued.Terms.Allowances {
			a.used = slices.DeleteFunc(a.used, x.SamePeriod)
			a.addUse(x, x.Used)
		}
	}
	for _, x := range list {
		if x.Subscription != "" {
			a.addUse(x, x.Covered)
			continue
		}
		// What the periods that ended on the invoice did not cover belonged to those that continued.
		ended, err := a.coveredByEnded(ctx, p, current, x.Meter)
		if err != nil {
			return err
		}
		rest := price.Shortfall(x.Covered, ended)
		for _, c := range a.withUse(slices.Clone(current)) {
			if c.Meter == x.Meter && c.Units != invoice.Unlimited && x.Units != invoice.Unlimited && c.To.UnixNano() >= p.to {
				n := price.Min(rest, price.Shortfall(price.MustParse(c.Units), c.Used))
				a.addUse(c, n)
				rest = rest.Sub(n)
			}
		}
	}
	return err
}

// coveredByEnded returns how much of a meter's usage in a part is covered by the allowances that end
// within it. Pruned usage counts as not covered by them.
func (a *allowances) coveredByEnded(ctx context.Context, p part, current []invoice.Allowance, meter string) (sum price.Decimal, err error) {
	hasEnded := func(x invoice.Allowance) bool { return x.To.UnixNano() < p.to }
	list := slices.DeleteFunc(a.withUse(slices.Clone(current)), func(x invoice.Allowance) bool { return x.Meter != meter })
	if !slices.ContainsFunc(list, hasEnded) {
		return sum, nil
	}
	for i := range list {
		if hasEnded(list[i]) && err == nil {
			list[i].Used, err = a.coveredBefore(ctx, list[i], p.from)
		}
	}
	if err == nil {
		list, err = a.cover(ctx, p, list)
	}
	if e, ok := errors.AsType[*invoicing.Error](err); ok && e.Code == invoicing.Pruned {
		return sum, nil
	}
	for _, x := range list {
		if hasEnded(x) {
			sum = sum.Add(x.Covered)
		}
	}
	return sum, err
}

// coveredBefore returns what an allowance covers of the usage before a time, whatever was invoiced.
func (a *allowances) coveredBefore(ctx context.Context, x invoice.Allowance, end int64) (covered price.Decimal, err error) {
	if x.From.UnixNano() >= end {
		return covered, nil
	}
	x.Used = price.Decimal{}
	list, err := a.cover(ctx, part{from: x.From.UnixNano(), to: end}, []invoice.Allowance{x})
	for _, x := range list {
		covered = covered.Add(x.Covered)
	}
	return covered, err
}

// appliedBy returns the allowances of a part's invoice. Its included units become allowances without
// a subscription, which cover the whole part.
func appliedBy(p part, current []invoice.Allowance) []invoice.Allowance {
	list := slices.Clone(p.issued.Terms.Allowances)
	for _, included := range p.issued.Terms.Included {
		if !slices.ContainsFunc(current, func(x invoice.Allowance) bool { return x.Meter == included.Meter }) {
			continue
		}
		x := invoice.Allowance{Meter: included.Meter, From: time.Unix(0, p.from), To: time.Unix(0, p.to), Units: included.Units}
		for _, item := range p.issued.Items {
			if n, err := price.ParseAmount(item.Included); err == nil && item.Meter == x.Meter {
				x.Covered = x.Covered.Add(atScale(p.issued, item, n))
			}
		}
		list = append(list, x)
	}
	return list
}

// atScale converts an item's units to its meter's stored integers.
func atScale(inv *invoice.Invoice, item invoice.Item, units price.Decimal) price.Decimal {
	if item.Unit == "" {
		return units
	}
	var scale uint8
	if i := slices.IndexFunc(inv.Meters, func(m aggregate.Meter) bool { return m.Name == item.Meter }); i >= 0 {
		scale = inv.Meters[i].Scale
	} else if i := slices.IndexFunc(kind.Standard(), func(m kind.MeterBody) bool { return m.Name == item.Meter }); i >= 0 {
		scale = kind.Standard()[i].Scale
	}
	for range scale {
		units = units.Mul(price.Int(10))
	}
	return units
}

// cover returns allowances with what they cover of the customer's usage in a part.
func (a *allowances) cover(ctx context.Context, p part, list []invoice.Allowance) ([]invoice.Allowance, error) {
	if len(list) == 0 {
		return nil, nil
	}
	span, err := a.span(ctx, p.from, p.to)
	if err != nil {
		return nil, err
	}
	if span.lost.exists() && p.issued != nil { // the caller uses the invoice's figures
		return nil, problem(invoicing.Pruned, "the archive has lost events %s", span.lost)
	}
	a.missed.add(span.lost)
	if err := a.assign(ctx, span); err != nil {
		return nil, err
	}
	draft, err := a.newCounter(ctx, list, p.from, p.to)
	if err != nil {
		return nil, err
	}
	terms, sources := &invoice.Terms{Allowances: list}, span.newSources()
	book, prices, err := a.overlappingPrices(ctx, p.from, p.to)
	if book != nil {
		terms.Prices = prices
		draft, err = a.newPricedCounter(ctx, book, terms, p)
	}
	if err != nil {
		return nil, err
	}
	span.addSources(sources, span.origins[a.customer], draft.Concerns)
	terms.EventTime = a.eventTime(p.from, p.to, sources)
	terms.Usage, err = a.usage(ctx, sources, p.issued)
	for _, name := range []string{kind.Reverse, ledger.KindVoid} {
		err = cmp.Or(err, a.client.EachAccepted(ctx, a.tenant.ID, name, span.first, a.info.GetTreeSize(), func(leaf *verify.Leaf, _ []byte) error {
			target, ok := invoice.TakenBack(leaf)
			if !ok || target < span.first || target > sources.End {
				return nil
			}
			at, err := a.originalTime(leaf)
			if at < max(a.reversedUntil, p.to) {
				terms.Without = append(terms.Without, target)
			}
			return err
		}))
	}
	if err = cmp.Or(err, a.placeAccounts(ctx, a.customer, terms), draft.Bill(terms)); err != nil {
		return nil, err
	}
	r, err := span.reader(terms, draft.Concerns)
	if err != nil {
		return nil, err
	}
	r.visit = func(leaf *verify.Leaf, _, payload []byte) error { return draft.Add(leaf, payload) }
	if err := a.walk(ctx, []*reader{r}); err != nil || r.err == nil {
		return draft.Allowances(), err
	}
	return nil, problem(invoicing.Invalid, "count the earlier use of included units: %w", r.err)
}
