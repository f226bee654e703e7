package meter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/chaincost"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/billing/statement"
	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/gateway/guardrail/dim"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// spentView is what was spent. Amounts are exact in JSON; tables show at least six places.
type spentView struct {
	Amount     string          `json:"amount"`
	Rounded    string          `json:"rounded"`
	Currency   string          `json:"currency"`
	Exact      bool            `json:"exact"`
	Why        string          `json:"why,omitempty"`
	Book       string          `json:"book_sha256"`
	Problem    string          `json:"book_problem,omitempty"`
	Reversed   cmdenv.Count    `json:"reversed_later,omitempty"`
	Ceilings   []string        `json:"ceiling_charges,omitempty"`
	Unresolved unresolved.Cost `json:"unresolved,omitempty"` // the most that unresolved calls can add, by currency
	AsOf       asOf            `json:"as_of"`
	Products   []chargeCost    `json:"products"`
	Accounts   []accountCost   `json:"accounts"`
	Links      []linkCost      `json:"links"`
	Groups     []groupCost     `json:"groups,omitempty"`

	ByChain *chaincost.Table `json:"by_chain,omitempty"`
}

type groupCost struct {
	Dimensions map[string]string `json:"dimensions"`
	Amount     string            `json:"amount"`
	Unpriced   bool              `json:"unpriced,omitempty"`
}

func (v spentView) QuietID() string { return v.Rounded }

// asOf says which state an answer is of.
type asOf struct {
	Index cmdenv.Count   `json:"index"` // leaves that there were
	Time  cmdenv.Instant `json:"time"`
}

func asOfRead(r *cretov1.ReadInfo) asOf {
	return asOf{cmdenv.Count(r.GetTreeSize()), cmdenv.InstantNs(r.GetTimeNs())}
}

type chargeCost struct {
	Product string       `json:"product"`
	Meter   string       `json:"meter"`
	Charge  string       `json:"charge"`
	Units   string       `json:"units"`
	Events  cmdenv.Count `json:"events"`
	Amount  string       `json:"amount"`

	SalesOnly bool `json:"sales_only,omitempty" table:"-"`
}

func (r chargeCost) QuietID() string { return r.Charge }

// reported returns the row's units as money, if they are a cost that a program reported directly.
func (r chargeCost) reported() (amount string, ok bool) {
	currency, isMoney := money.Currency(r.Meter)
	units, err := strconv.ParseUint(r.Units, 10, 64)
	if r.Charge != "" && r.Charge != invoice.ReportedCharge || !isMoney || err != nil {
		return "", false
	}
	return money.Format(units, currency), true
}

type accountCost struct {
	Account string `json:"account" table:"account"` // drawn as a tree in tables
	Direct  string `json:"direct"`
	Total   string `json:"total"`
	Depth   uint32 `json:"depth" table:"-"`
	Parent  string `json:"parent,omitempty" table:"-"`
}

func (r accountCost) QuietID() string { return r.Account }

type linkCost struct {
	Who    string `json:"who" table:"identity"` // drawn as a tree in tables, the subject's id otherwise
	Direct string `json:"direct"`
	Total  string `json:"total"`
	Depth  uint32 `json:"depth" table:"-"`
	Issuer string `json:"issuer" table:"-"`
	Parent string `json:"parent,omitempty" table:"-"`
	Link   string `json:"link"`
}

func (r linkCost) QuietID() string { return r.Link }

const costIsNoBill = `Price tiers apply to the tenant's total usage in the range, as on an invoice without --customer.
A customer's invoice has its own tiers, included units and trials, so its amounts can differ;
see "creto invoice show --as csv".`

// gatewayDimensions are the dimensions that the inference gateway records. Many calls omit some.
var gatewayDimensions = []string{
	kind.DimProvider, kind.DimModel, kind.DimRequestedModel, kind.DimSession, kind.DimSubagent, kind.DimRepository,
	kind.DimServiceTier, kind.DimPromptAbove, kind.DimSpeed, kind.DimInferenceGeo, kind.DimSearchContext, genai.DimSearchTool,
	dim.Service, dim.Bedrock, dim.Unchecked(dim.Service), dim.Unchecked(dim.Bedrock),
}

// costOptions are what both commands ask by.
type costOptions struct{ book, from, to string }

func (o *costOptions) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.book, "book", "", "price book file, or the ID or hash of a stored book (default: the active costs)")
	f.StringVar(&o.from, "from", "", "start of the range, by commit time: RFC 3339, a date, a month, or a duration ago such as 24h")
	f.StringVar(&o.to, "to", "", "end of the range (exclusive), in the same formats as --from")
}

// read returns the book and the window.
func (o *costOptions) read(ctx context.Context, env *cmdenv.Env) (book *price.Book, from, to int64, err error) {
	if from, to, err = cmdenv.TimeRange(o.from, o.to); err != nil {
		return nil, 0, 0, err
	}
	if o.book == "" {
		book, err = activeBook(ctx, env)
	} else {
		book, err = env.LoadBookToPrice(ctx, o.book)
	}
	return book, from, to, err
}

func newUsageCostCmd(env *cmdenv.Env) *cobra.Command {
	var o costOptions
	var agent string
	var groupBy []string
	var stale, byChain bool
	c := &cobra.Command{
		Use: "cost", Short: "Show costs by product, account and delegation",
		Long: `Price usage with the same arithmetic as invoices. The total is broken down three ways: by
product, by account and by delegation chain. DIRECT is the cost of an account
or agent itself; TOTAL includes its descendants. --group-by shows the total by dimension instead.

The total includes money that programs reported or settled. A cost stays where its account was at
the time of use. The exit code is 9 if usage of models or of your own meters has no price.

--by-chain shows one row per delegation chain, with the cost of inference, sandboxes, messages and
other usage. A row excludes the agent's sub-agents, so the rows add up to the total.

--agent, --account and --link restrict the result to their share of the tenant's total.

Without --book, all stored books with costs apply, and each version prices the time in which it was
in force. A book's ID leaves out the meters that only other books price. A file or a hash prices the
whole range.

-o csv prints one table with exact amounts: a row for each delegation chain, or for each group of
--group-by. The rows add up to the total.

` + costIsNoBill,
		Annotations: map[string]string{cmdenv.WritesCSV: "true"},
		Example:     "  creto usage cost --agent bot --group-by model\n  creto usage cost --from 24h --group-by session,subagent\n  creto usage cost --by-chain\n  creto usage cost --book prices.yaml --from 2026-11-01\n  creto usage cost --account search -o json\n  creto usage cost --group-by model -o csv",
		Args:        cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			env.Settings.SayOwnOnly(env.Err, "your own agent's cost")
			if byChain && len(groupBy) > 0 {
				return exit.UsageError(errors.New("--by-chain cannot be combined with --group-by"))
			}
			req := &cretov1.QueryCostRequest{Consistency: cmdenv.Consistency(stale), GroupBy: groupBy}
			if req.FromTimeNs, req.ToTimeNs, err = cmdenv.TimeRange(o.from, o.to); err != nil {
				return err
			}
			var book *price.Book
			if cmdenv.IsBookID(o.book) {
				req.BookId = o.book
			} else if o.book != "" {
				if book, err = env.LoadBookToPrice(c.Context(), o.book); err != nil {
					return err
				}
				req.Book = bookText(book)
			}
			if agent != "" {
				id, err := env.ResolveIdentity(c.Context(), agent)
				if err != nil {
					return err
				}
				req.Agent = id[:]
			}
			filterCost(env, req)
			if len(groupBy) > 0 && (env.Settings.Output == "table" || env.Settings.Output == cmdenv.CSV) { // these show only groups
				req.TopAccounts, req.TopLinks = new(uint32), new(uint32)
			}
			var r *cretov1.QueryCostResponse
			var open unresolved.Cost
			err = env.LongCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte, progress func(done, total uint64)) (err error) {
				env.Settings.SayUnmeasured(ctx, env.Err, cl, tenant)
				req.Tenant = tenant
				if r, err = creto.Answer(ctx, cl, cretov1.NewCostServiceClient(cl).StreamCost, req, progress); err == nil {
					open = sayUnresolved(ctx, env, cl, req)
				}
				return err
			})
			if err != nil {
				return explainCostError(err, req)
			}
			env.SayRead(r.GetRead())
			if !r.GetExact() {
				env.Incomplete("%s", r.GetWhy())
			}
			if n := r.GetReversedLater(); n > 0 {
				env.Infof("excludes usage reversed after this range (reports: %d); the range's invoice and proof include it, and a later invoice adjusts it", n)
			}
			if r.GetBookProblem() != "" {
				env.Infof("warning: %s", r.GetBookProblem())
			}
			v := costOf(r, groupBy)
			v.Unresolved = open
			if byChain {
				if v.ByChain, err = chaincost.FromQuery(r); err != nil {
					return err
				}
			}
			if book != nil {
				v.Ceilings = book.Ceilings(cmdenv.Map(v.Products, func(p chargeCost) string { return p.Charge })...)
			}
			cmdenv.WarnCeilingIDs(env, v.Ceilings)
			unpriced := false
			var sold []string
			for _, p := range v.Products {
				switch amount, isMoney := p.reported(); {
				case p.Charge != "" || p.Units == "0":
				case isMoney:
					env.Incomplete("the total excludes %s that was reported in another currency; `creto usage statement` has it", amount)
				case p.SalesOnly:
					sold = append(sold, p.Meter)
				case !statement.NeedsPrice(p.Product):
					unpriced = true
					env.Infof("warning: the total excludes usage of %s without a price; if it has a cost, add a charge for it to the book", p.Meter)
				default:
					unpriced = true
					env.Incomplete("the total excludes usage of %s without a price; add a charge for it to the book, with the price 0 if it is free", p.Meter)
				}
			}
			saySalesOnly(env, sold)
			if books := r.GetBooks(); book == nil && len(books) > 0 && books[0].GetFromTimeNs() > req.FromTimeNs && unpriced {
				env.Infof("no book was in force before %s, so any earlier usage has no price", cmdenv.InstantNs(books[0].GetFromTimeNs()))
			}
			for _, name := range groupBy {
				if len(v.Groups) > 0 && !slices.Contains(gatewayDimensions, name) && !slices.ContainsFunc(v.Groups, func(g groupCost) bool { return g.Dimensions[name] != "" }) {
					env.Infof("%q is not a recorded dimension of this usage; omit --group-by to list accounts and agents", name)
				}
			}
			if env.Settings.Output == cmdenv.CSV && !env.Settings.Quiet {
				return writeCostCSV(env, r, groupBy)
			}
			return showSpent(env, v, groupBy)
		},
	}
	o.flags(c)
	c.Flags().StringVar(&agent, "agent", "", "include only the costs of this agent")
	c.Flags().StringSliceVar(&groupBy, "group-by", nil, "break the total down by this dimension, such as model, repository or session (repeatable)")
	c.Flags().BoolVar(&byChain, "by-chain", false, "show the cost of each delegation chain by product")
	cmdenv.StaleFlag(c, &stale)
	return c
}

// bookText returns a book for a request. The canonical text lacks the kind, by which reported money counts.
func bookText(book *price.Book) string {
	text := string(book.Canonical())
	if book.Kind == price.Sales {
		return `{"kind":"sales",` + text[1:]
	}
	return text
}

// saySalesOnly names the meters that a report omits because they have no cost.
func saySalesOnly(env *cmdenv.Env, meters []string) {
	if len(meters) > 0 {
		env.Infof("usage of %s has only selling prices, which are not costs; --book selects them", strings.Join(meters, ", "))
	}
}

// sayUnresolved prints and returns the most that unresolved calls can add to the result of a query.
func sayUnresolved(ctx context.Context, env *cmdenv.Env, cl *creto.Client, req *cretov1.QueryCostRequest) unresolved.Cost {
	calls, err := unresolved.List(ctx, cl, req)
	cost := calls.Cost()
	if err != nil {
		env.Incomplete("cannot check for unresolved calls, which the cost excludes: %v", err)
	} else if len(cost) > 0 {
		env.Infof("warning: the cost is that of settled calls, %s; `creto inference calls --unresolved` lists the calls", cost.Phrase())
	}
	return cost
}

// filterCost applies --account and --link to a request.
func filterCost(env *cmdenv.Env, req *cretov1.QueryCostRequest) {
	if !env.Settings.Account.IsZero() {
		req.Account = env.Settings.Account[:]
	}
	if !env.Settings.Link.IsZero() {
		req.LinkId = env.Settings.Link[:]
	}
}

// explainCostError turns the lack of a usable stored book into a usage error.
func explainCostError(err error, req *cretov1.QueryCostRequest) error {
	if s := status.Convert(err); req.GetBook() == "" && s.Code() == codes.FailedPrecondition && strings.Contains(s.Message(), "price book") {
		return exit.UsageError(errors.New(s.Message()), "pass a file or an ID with --book; `creto price import` creates a file")
	}
	return err
}

func costOf(r *cretov1.QueryCostResponse, groupBy []string) spentView {
	v := spentView{
		Amount: r.GetAmount(), Rounded: r.GetRounded(), Currency: r.GetCurrency(), Exact: r.GetExact(), Why: r.GetWhy(), Book: cmdenv.HashOf(r.GetBookSha256()), Problem: r.GetBookProblem(),
		AsOf: asOfRead(r.GetRead()), Reversed: cmdenv.Count(r.GetReversedLater()), Products: []chargeCost{},
		Accounts: cmdenv.Map(r.GetAccounts(), func(p *cretov1.AccountCost) accountCost {
			return accountCost{cmdenv.IDOf(p.GetAccount()), p.GetDirect(), p.GetTotal(), p.GetDepth(), cmdenv.IDOf(p.GetParent())}
		}),
		Links: cmdenv.Map(r.GetLinks(), func(p *cretov1.LinkCost) linkCost {
			return linkCost{cmdenv.IDOf(p.GetSubject()), p.GetDirect(), p.GetTotal(), p.GetDepth(), cmdenv.IDOf(p.GetIssuer()), cmdenv.HashOf(p.GetParent()), cmdenv.HashOf(p.GetLinkId())}
		}),
	}
	for _, p := range r.GetProducts() {
		for _, c := range p.GetCharges() {
			v.Products = append(v.Products, chargeCost{p.GetProduct(), c.GetMeter(), c.GetCharge(), c.GetUnits(), cmdenv.Count(c.GetEvents()), c.GetAmount(), c.GetSalesOnly()})
			if c.GetCeiling() {
				v.Ceilings = append(v.Ceilings, c.GetCharge())
			}
		}
	}
	for _, g := range r.GetGroups() {
		dims := make(map[string]string, len(groupBy))
		for i, value := range g.GetValues()[:min(len(groupBy), len(g.GetValues()))] {
			dims[groupBy[i]] = value
		}
		v.Groups = append(v.Groups, groupCost{dims, g.GetAmount(), g.GetUnpriced()})
	}
	return v
}

// showSpent prints an answer; in a table, as three lists and their sum.
func showSpent(env *cmdenv.Env, v spentView, groupBy []string) error {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return env.PrintObject(v)
	}
	if v.ByChain != nil {
		lines := v.ByChain.NamedLines(func(id string) string { return cmdenv.Visible(env.Label(names.Identity, id)) })
		_, err := fmt.Fprintln(env.Stdout(), strings.Join(lines, "\n"))
		return err
	}
	if len(groupBy) > 0 {
		return errors.Join(showGroups(env, v.Groups, groupBy), showTotal(env, v))
	}
	for i := range v.Products {
		p := &v.Products[i]
		if amount, ok := p.reported(); ok {
			p.Units = amount
		} else if n, err := strconv.ParseUint(p.Units, 10, 64); err == nil && p.Charge == "" && env.HasUnit(p.Meter) {
			p.Units = env.Quantity(p.Meter, n) // a charge's units are those of its price
		}
		if p.SalesOnly {
			p.Charge, p.Amount = "(selling price only)", "-"
		} else if p.Amount = chaincost.FormatAmount(p.Amount); p.Charge == "" {
			p.Charge, p.Amount = "(no price)", "-"
		}
	}
	for i := range v.Accounts {
		x := &v.Accounts[i]
		x.Account, x.Direct, x.Total = branch(x.Depth, x.Account), chaincost.FormatAmount(x.Direct), chaincost.FormatAmount(x.Total)
	}
	for i := range v.Links {
		l := &v.Links[i]
		if l.Link == "" {
			l.Who = "(no delegation)"
		}
		l.Who, l.Direct, l.Total = branch(l.Depth, l.Who), chaincost.FormatAmount(l.Direct), chaincost.FormatAmount(l.Total)
	}
	err := cmdenv.PrintList(env, v.Products)
	fmt.Fprintln(env.Stdout())
	err = errors.Join(err, cmdenv.PrintList(env, v.Accounts))
	fmt.Fprintln(env.Stdout())
	err = errors.Join(err, cmdenv.PrintList(env, v.Links))
	return errors.Join(err, showTotal(env, v))
}

// showGroups prints a table with one column for each dimension.
func showGroups(env *cmdenv.Env, groups []groupCost, groupBy []string) error {
	w := tabwriter.NewWriter(env.Stdout(), 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%s\tAMOUNT\n", strings.ToUpper(strings.Join(groupBy, "\t")))
	for _, g := range groups {
		for _, name := range groupBy {
			fmt.Fprintf(w, "%s\t", cmdenv.Visible(cmp.Or(g.Dimensions[name], "(none)")))
		}
		amount := chaincost.FormatAmount(g.Amount)
		if g.Unpriced {
			amount += " (excludes usage without a price)"
		}
		fmt.Fprintln(w, amount)
	}
	return w.Flush()
}

// showTotal prints the rounded total, after the precise one if rounding changes it.
func showTotal(env *cmdenv.Env, v spentView) error {
	total := v.Rounded + " " + v.Currency
	if chaincost.FormatAmount(v.Amount) != chaincost.FormatAmount(v.Rounded) {
		total = fmt.Sprintf("%s %s, rounded to %s", chaincost.FormatAmount(v.Amount), v.Currency, total)
	}
	_, err := fmt.Fprintf(env.Stdout(), "\n%s\n", total)
	return err
}

// branch draws a node of a tree.
func branch(depth uint32, name string) string {
	if depth == 0 {
		return name
	}
	return strings.Repeat("  ", int(depth)-1) + "└ " + name
}

// proofView is a file that proves a figure.
type proofView struct {
	File  string       `json:"file"`
	Bytes cmdenv.Count `json:"bytes"`
}

func (v proofView) QuietID() string { return v.File }

func newUsageProveCmd(env *cmdenv.Env) *cobra.Command {
	var o costOptions
	var meter, out string
	var byChain bool
	c := &cobra.Command{
		Use: "prove", Short: "Download a proof of a cost",
		Long: `Download a proof of one total from "creto usage cost": that of --account or --link with its
descendants, or else the whole tenant's. --meter restricts it to one meter.

With --by-chain, "creto verify" also prints the table of "creto usage cost --by-chain". Without
it, a proof for --link excludes sandbox runs, because their log entries name the sandbox node and
no delegation.

"creto verify" checks offline that the proof's log is complete and that the total follows from
the log and the included price book. The file contains every event in the range, so share it
only with people who may read them all.

` + costIsNoBill,
		Example: "  creto usage prove --book prices.yaml --account search --meter llm_tokens_input --from 2026-11-01 --to 2026-12-01 --out team.creto-cost\n" +
			"  creto verify team.creto-cost --trust trust.txt\n" +
			"  creto usage prove --by-chain --out chains.creto-cost",
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if out == "" {
				return exit.UsageError(errors.New("--out is required"), "example: --out team.creto-cost")
			}
			req := &cretov1.GetCostProofRequest{Meter: meter, ByChain: byChain}
			book, from, to, err := o.read(c.Context(), env)
			if err != nil {
				return err
			}
			req.Book, req.FromTimeNs, req.ToTimeNs = bookText(book), from, to
			t, err := env.Tenant()
			if err != nil {
				return err
			}
			req.Tenant = t[:]
			switch {
			case !env.Settings.Link.IsZero():
				req.LinkId = env.Settings.Link[:]
			case !env.Settings.Account.IsZero():
				req.Account = env.Settings.Account[:]
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				n, err := fetchFile(ctx, env, out, func(ctx context.Context, progress func(done, total uint64)) (io.Reader, error) {
					return cl.CostProof(ctx, req, progress)
				})
				if err != nil {
					return err
				}
				return env.PrintObject(proofView{out, cmdenv.Count(n)})
			})
		},
	}
	o.flags(c)
	c.Flags().StringVar(&meter, "meter", "", "only this meter")
	c.Flags().BoolVar(&byChain, "by-chain", false, "also prove the cost of each delegation chain by product")
	c.Flags().StringVar(&out, "out", "", "output file; must not exist")
	return c
}

// activeBook returns the tenant's only price book that is in force now.
func activeBook(ctx context.Context, env *cmdenv.Env) (book *price.Book, err error) {
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		hash, err := invoicing.OnlyActiveBook(ctx, cl, nhi.ID(tenant))
		if err == nil {
			book, err = pricebook.FetchBook(ctx, cl, nhi.ID(tenant), hash)
		}
		return err
	})
	if cmdenv.IsBookUnavailable(err) {
		return nil, exit.UsageError(err, "pass a file or an ID with --book; `creto price import` creates a file")
	}
	return book, err
}

// fetchFile downloads a stream to a new file with a progress bar, and returns its size.
func fetchFile(ctx context.Context, env *cmdenv.Env, out string, open func(ctx context.Context, progress func(done, total uint64)) (io.Reader, error)) (int64, error) {
	p := env.Progress("exporting", "leaves")
	defer p.Done()
	return evidence.Download(ctx, out, func(ctx context.Context) (io.Reader, error) { return open(ctx, p.Set) })
}
