package report

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Limits of a spend report.
const (
	maxEvents = 2_000_000 // in the range, if the server cannot use rollups
	maxRows   = 100       // of each table
)

// Spend is the cost of a time range under the cost books or one selected book, in one currency.
type Spend struct {
	Range
	Period, By     string
	Books          []Option // in force during the range
	Book           string   // empty if there is none, or allCosts
	Currency       string
	Filters        []Filter
	Agent, Account nhi.ID // that the filters select, or zero

	Total      Amount
	Rounded    string          // as on an invoice
	Unresolved unresolved.Cost // the most that unresolved calls can add
	Usage      Usage
	Chart      *Chart // nil if there is no cost, or if Notes says why

	People, Agents, Teams, Models, Products, Delegations Table
	Reported                                             []string // money that programs reported in other currencies
	Unpriced                                             []string // quantities without a price, by meter
	Notes                                                []string
	Command                                              string          // prints the same total
	Reconciliation                                       *Reconciliation // the last one, or nil

	export    bool   // the tables have all rows
	statement []byte // set instead of the tables if the query asks for it
}

// Groupings returns the ways to divide the chart into series.
func (*Spend) Groupings() []Option {
	return []Option{{"model", "Model"}, {"team", "Team"}, {"agent", "Agent"}, {"product", "Product"}, {"repository", "Repository"}}
}

// Dimension returns what the rows of the table Models are.
func (s *Spend) Dimension() string {
	if s.By == "repository" {
		return s.By
	}
	return "model"
}

// limitRows asks only for the rows that the page, an exported table or the chart needs.
func (s *Spend) limitRows(req *cretov1.QueryCostRequest, table string) {
	req.TopAccounts, req.TopLinks = new(uint32), new(uint32)
	if !s.export && table != timeTable {
		*req.TopAccounts, *req.TopLinks = maxRows+1, maxRows+1
	}
	if s.export && table == "team" {
		req.TopAccounts = nil
	} else if s.By == "team" {
		*req.TopAccounts = maxRows + 1
	}
	if s.By == "agent" || s.export && slices.Contains([]string{"", "person", "agent", "delegation"}, table) {
		req.TopLinks = nil
	}
}

// Spend reads a report. The query has period, or from and to, and optionally by, book and the
// filters account, agent, link and model. With an InputError, the result still has the selections.
func (r *Reader) Spend(ctx context.Context, q url.Values) (*Spend, error) {
	s := &Spend{Period: q.Get("period"), By: cmp.Or(q.Get("by"), "model"), export: exporting(q)}
	if q.Get("from")+q.Get("to") == "" {
		s.Period = cmp.Or(s.Period, "30d")
	}
	books, now, err := r.books(ctx)
	if err != nil {
		return nil, err
	}
	if s.Range, err = parseRange(s.Period, q.Get("from"), q.Get("to"), now); err != nil {
		return s, err
	}
	if !slices.ContainsFunc(s.Groupings(), func(o Option) bool { return o.Value == s.By }) {
		return s, inputErrorf("Spend cannot be grouped by %q.", s.By)
	}
	req := &cretov1.QueryCostRequest{
		Tenant: r.tenant[:], FromTimeNs: s.From.UnixNano(), ToTimeNs: s.To.UnixNano(), GroupBy: []string{s.Dimension()},
	}
	if err := r.filter(ctx, s, q, req); err != nil {
		return s, err
	}
	if s.To.After(now) {
		req.ToTimeNs = 0
	}
	if err := s.chooseBook(books, q.Get("book"), now); err != nil {
		return s, err
	}
	if s.export && q.Get("table") == statementTable {
		return s, r.statement(ctx, s, req, q.Get("estimates") == "1")
	}
	if s.Reconciliation, err = r.lastReconciliation(ctx); status.Code(err) == codes.Unavailable { // it can be in the archive
		s.Notes = append(s.Notes, "The last reconciliation cannot be read now.")
	} else if err != nil {
		return nil, err
	}
	if s.Book == "" {
		return s, r.unpricedUsage(ctx, s, req)
	}
	req.BookId = s.bookID()
	s.limitRows(req, q.Get("table"))
	total, err := r.cost(ctx, req)
	if err != nil {
		return s, err
	}
	if err := r.fill(ctx, s, total); err != nil {
		return nil, err
	}
	calls, err := unresolved.List(ctx, r.conn, req)
	if err != nil {
		return nil, err
	}
	s.Unresolved = calls.Cost()
	if s.Total.Exact != "0" && (!s.export || q.Get("table") == timeTable) {
		err = r.chart(ctx, s, req, total)
	}
	return s, err
}

// books returns the activated price books and the ledger's time.
func (r *Reader) books(ctx context.Context) (books []*cretov1.PriceBook, now time.Time, err error) {
	req := &cretov1.ListBooksRequest{Tenant: r.tenant[:], PageSize: 500}
	for res, err := range paging.Pages(ctx, cretov1.NewBillingServiceClient(r.conn).ListBooks, req) {
		if err != nil {
			return nil, time.Time{}, err
		}
		for _, b := range res.GetBooks() {
			if b.ActivatedIndex != nil {
				books = append(books, b)
			}
		}
		now = utc(res.GetRead().GetTimeNs())
	}
	return books, now, nil
}

// allCosts is the choice of all books with costs.
const allCosts = "*"

// bookID returns the ID that a query selects, or "" for all books with costs.
func (s *Spend) bookID() string {
	if s.Book == allCosts {
		return ""
	}
	return s.Book
}

// chooseBook lists the books in force and selects the wanted one. The default is all books with costs,
// or the first if their currencies differ.
func (s *Spend) chooseBook(books []*cretov1.PriceBook, want string, now time.Time) error {
	from, to := s.From.UnixNano(), min(s.To.UnixNano(), now.UnixNano()+1)
	var first string
	costs, currencies := make(map[string]bool), make(map[string]bool)
	for _, b := range books {
		if b.GetEffectiveNs() < to && (b.UntilNs == nil || b.GetUntilNs() > from) {
			about := b.GetCurrency()
			if b.GetSales() {
				about += ", selling prices"
			} else {
				costs[b.GetId()], currencies[about] = true, true
				first = min(cmp.Or(first, b.GetId()), b.GetId())
			}
			s.Books = append(s.Books, Option{b.GetId(), fmt.Sprintf("%s (%s)", b.GetId(), about)})
		}
	}
	slices.SortFunc(s.Books, func(a, b Option) int { return cmp.Compare(a.Value, b.Value) })
	s.Books = slices.CompactFunc(s.Books, func(a, b Option) bool { return a.Value == b.Value })
	if len(costs) > 1 && len(currencies) == 1 {
		first, s.Books = allCosts, slices.Insert(s.Books, 0, Option{allCosts, "All costs"})
	}
	if want != "" && !slices.ContainsFunc(s.Books, func(o Option) bool { return o.Value == want }) {
		return inputErrorf("The price book %q is not in force during this period.", want)
	}
	if len(s.Books) > 0 {
		s.Book = cmp.Or(want, first, s.Books[0].Value)
	}
	return nil
}

const errSlow = InputError("This period takes too long to price. The first report of a busy period is slow: reload to continue it, choose a shorter period, or run creto usage cost.")

// cost prices a range. It gives up as soon as the server reports that the range is too large.
func (r *Reader) cost(ctx context.Context, req *cretov1.QueryCostRequest) (*cretov1.QueryCostResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := cretov1.NewCostServiceClient(r.conn).StreamCost(ctx, req)
	if err != nil {
		return nil, err
	}
	for scanning := false; ; scanning = true {
		res, err := stream.Recv()
		if scanning && status.Code(err) == codes.DeadlineExceeded {
			return nil, errSlow
		}
		if err != nil || res.GetProgress() == nil {
			return res, err
		}
		if res.GetProgress().GetTotal() > maxEvents {
			return nil, inputErrorf("This period has more than %s events. Choose a shorter one, or run creto usage cost.",
				invoice.Grouped(strconv.Itoa(maxEvents)))
		}
	}
}

// unpricedUsage lists the usage of a range in which no price book is in force.
func (r *Reader) unpricedUsage(ctx context.Context, s *Spend, req *cretov1.QueryCostRequest) error {
	if len(req.GetLinkId())+len(req.GetGroupValues()) > 0 {
		return nil // QueryUsage knows neither a delegation's descendants nor models
	}
	res, err := cretov1.NewMeterServiceClient(r.conn).QueryUsage(ctx, &cretov1.QueryUsageRequest{
		Tenant: r.tenant[:], FromTimeNs: s.From.UnixNano(), ToTimeNs: s.To.UnixNano(), GroupBy: []string{"meter"},
		Account: req.GetAccount(), Agent: req.GetAgent(),
	})
	for _, row := range res.GetRows() {
		s.exclude(row.GetMeter(), strconv.FormatUint(row.GetSum(), 10))
	}
	return err
}

// exclude records a quantity that the total does not include.
func (s *Spend) exclude(meter, units string) {
	currency, isMoney := money.Currency(meter)
	switch n, err := strconv.ParseUint(units, 10, 64); {
	case units == "0":
	case isMoney && err == nil:
		s.Reported = append(s.Reported, invoice.Grouped(money.Number(n, currency))+" "+currency)
	case meter == "memory_gib_seconds" && err == nil:
		s.Unpriced = append(s.Unpriced, memoryText(n)+" of memory")
	default:
		s.Unpriced = append(s.Unpriced, invoice.Grouped(units)+" "+timeline.MeterWords(meter))
	}
}

// fill sets the totals, the tables and the notes.
func (r *Reader) fill(ctx context.Context, s *Spend, res *cretov1.QueryCostResponse) error {
	var d decimals
	total := d.parse(res.GetAmount())
	s.Currency, s.Rounded = res.GetCurrency(), invoice.Grouped(res.GetRounded())
	s.Total = NewAmount(total, s.Currency)
	s.Usage = usageOf(res.GetModelUsage(), &d)
	b := &breakdowns{Reader: r, spend: s, total: total, decimals: &d}
	products := slices.SortedStableFunc(slices.Values(res.GetProducts()), func(a, b *cretov1.ProductCost) int {
		return d.parse(b.GetAmount()).Cmp(d.parse(a.GetAmount()))
	})
	var ceilings, sold []string
	for _, p := range products {
		product, priced := b.row(productName(p), d.parse(p.GetAmount()), Usage{}), false
		for _, c := range p.GetCharges() {
			before := len(s.Unpriced)
			if c.GetSalesOnly() {
				sold = append(sold, timeline.MeterWords(c.GetMeter()))
			} else if c.GetCharge() == "" {
				s.exclude(c.GetMeter(), c.GetUnits())
			} else if priced = true; c.GetCeiling() {
				ceilings = append(ceilings, c.GetCharge())
			}
			product.Unpriced = product.Unpriced || len(s.Unpriced) > before
		}
		if priced || product.Unpriced {
			s.Products.Rows = append(s.Products.Rows, product)
		}
	}
	b.models(res.GetGroups())
	b.teams(ctx, res.GetAccounts())
	b.people(ctx, res.GetLinks())
	b.agents(ctx, res.GetLinks())
	b.delegations(ctx, res.GetLinks())
	s.addNotes(res, ceilings)
	if len(sold) > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("Usage of %s has only selling prices, which are not costs.", strings.Join(sold, ", ")))
	}
	s.Command = fmt.Sprintf("creto usage cost --from %s --to %s", cliTime(s.From), cliTime(s.To))
	if len(s.Books) > 1 && s.Book != allCosts {
		s.Command += " --book '" + strings.ReplaceAll(s.Book, "'", `'\''`) + "'"
	}
	for _, f := range s.Filters {
		s.Command += " " + f.flag
	}
	return d.err
}

func (s *Spend) addNotes(res *cretov1.QueryCostResponse, ceilings []string) {
	note := func(format string, args ...any) { s.Notes = append(s.Notes, fmt.Sprintf(format, args...)) }
	if !res.GetExact() {
		note("The cost is incomplete: %s.", res.GetWhy())
	}
	if n := res.GetReversedLater(); n > 0 {
		note("The total excludes usage that was reversed after this period (reports: %d). The period's invoice includes it, and a later invoice adjusts it.", n)
	}
	if res.GetRestated() && s.HasStatement() {
		note("The statement can have another total. This page counts reversals and backdated prices on the day of the usage, and statements on the day of the correction.")
	}
	if slices.ContainsFunc(ceilings, price.IsEstimate) {
		note("The cost is estimated: a model that the price book does not list has its family's fallback price. Add the real price with creto price add-model.")
	}
	if ceilings = slices.DeleteFunc(ceilings, price.IsEstimate); len(ceilings) > 0 {
		note("Some usage has no price of its own and is charged at a ceiling: %s.", strings.Join(ceilings, ", "))
	}
	if books := res.GetBooks(); len(s.Unpriced) > 0 && len(books) > 0 && books[0].GetFromTimeNs() > s.From.UnixNano() {
		note("Usage before %s UTC has no price, because no price book was in force.", utc(books[0].GetFromTimeNs()).Format("Jan 2, 2006 15:04"))
	}
}

const (
	noTeam       = "No team"
	noDelegation = "No delegation"
)

func groupName(g *cretov1.GroupCost, dimension string) string {
	return cmp.Or(strings.Join(g.GetValues(), ""), "No "+dimension)
}

func productName(p *cretov1.ProductCost) string {
	name := cmp.Or(p.GetProduct(), "metering")
	return strings.ToUpper(name[:1]) + name[1:]
}

func cliTime(t time.Time) string { return strings.TrimSuffix(t.Format(time.RFC3339), "T00:00:00Z") }
