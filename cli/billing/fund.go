package billing

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// fundRow is a wallet or a contract in a list.
type fundRow struct {
	ID       string         `json:"id"`
	Customer string         `json:"customer" table:"customer"`
	Name     string         `json:"name"`
	Type     string         `json:"type"`
	State    string         `json:"state"`
	Balance  string         `json:"balance"`
	Currency string         `json:"currency"`
	Settled  cmdenv.Instant `json:"settled_until,omitzero"`
	Priority uint32         `json:"priority"`
	End      cmdenv.Instant `json:"end,omitzero"`
}

func (r fundRow) QuietID() string { return r.ID }

// fundView is one with all its terms.
type fundView struct {
	fundRow
	Spent       string         `json:"spent,omitempty"`
	Over        string         `json:"over,omitempty"`
	Unbilled    string         `json:"unbilled,omitempty"`
	Amount      string         `json:"amount"`
	Price       string         `json:"price,omitempty"`
	Meters      []string       `json:"meters,omitempty"`
	Fees        bool           `json:"fees,omitempty"`
	Start       cmdenv.Instant `json:"start,omitzero"`
	Months      uint32         `json:"renew_months,omitempty"`
	Zone        string         `json:"zone,omitempty"`
	Rollover    uint32         `json:"rollover_percent,omitempty"`
	RolloverMax string         `json:"rollover_max,omitempty"`
	TopUpBelow  string         `json:"top_up_below,omitempty"`
	TopUpTo     string         `json:"top_up_to,omitempty"`
	Overage     []string       `json:"overage,omitempty"`
	History     []fundEntry    `json:"history,omitempty"`
}

// fundEntry is a leaf that changed a fund.
type fundEntry struct {
	Index   cmdenv.Count   `json:"index"`
	Time    cmdenv.Instant `json:"time"`
	Kind    string         `json:"kind"`
	Note    string         `json:"note,omitempty"`
	Balance string         `json:"balance"`
}

// String is the entry in a table, with balances below each other.
func (e fundEntry) String() string {
	return strings.TrimRight(fmt.Sprintf("%s %10s  leaf %d, %s %s", e.Time, e.Balance, uint64(e.Index), e.Kind, e.Note), " ")
}

func fundOf(p *cretov1.Fund) fundView {
	some := func(n uint64) string {
		if n == 0 {
			return ""
		}
		return invoicing.FormatMoney(n, p.GetCurrency())
	}
	return fundView{
		fundRow: fundRow{
			ID: cmdenv.IDOf(p.GetId()), Customer: cmdenv.IDOf(p.GetCustomer()), Name: p.GetName(), Type: p.GetType(), State: p.GetState(),
			Balance: invoicing.FormatMoney(p.GetBalance(), p.GetCurrency()), Currency: p.GetCurrency(), Settled: cmdenv.InstantNs(p.GetSettledNs()), Priority: p.GetPriority(), End: cmdenv.InstantNs(p.GetEndNs()),
		},
		Spent: some(p.GetSpent()), Over: some(p.GetOver()), Unbilled: some(p.GetUnbilled()), Amount: some(p.GetAmount()), Price: some(p.GetPrice()),
		Meters: p.GetMeters(), Fees: p.GetFees(), Start: cmdenv.InstantNs(p.GetStartNs()), Months: p.GetMonths(), Zone: p.GetZone(),
		Rollover: p.GetRolloverPercent(), RolloverMax: some(p.GetRolloverMax()), TopUpBelow: some(p.GetTopUpBelow()), TopUpTo: some(p.GetTopUpTo()),
		Overage: cmdenv.Map(invoicing.FundTerms(p).Overage, func(t price.Tier) string {
			if t.UpTo == nil {
				return t.Price.String()
			}
			return t.UpTo.String() + "=" + t.Price.String()
		}),
	}
}

const (
	fundSigners = `Signed by a human with the billing role, by the tenant's authority (--as), or under a delegation
that explicitly allows the fund event's kind on the root account.`
	fundHelp = `A balance changes when an invoice is issued and is restored when that invoice is voided. To preview
this month's balance, run "creto invoice make --customer CUSTOMER --book FILE".

An empty balance does not block usage; use a quota for that.`
)

// exampleFund holds the names used in help examples.
var exampleFund = map[string]string{"wallet": "welcome", "contract": "commitment"}

// NewWalletCmd returns the "wallet" command group.
func NewWalletCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("wallet", "Manage prepaid credit", fundHelp,
		newWalletCreateCmd(env), newWalletTopUpCmd(env), newFundListCmd(env, "wallet"), newFundShowCmd(env, "wallet"),
		newFundCloseCmd(env, "wallet", "close", "Expire a wallet now; it still covers earlier usage"),
		newFundCloseCmd(env, "wallet", "cancel", "Cancel a wallet; nothing more is drawn or billed"))
}

// NewContractCmd returns the "contract" command group.
func NewContractCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("contract", "Manage spending commitments", fundHelp,
		newContractCreateCmd(env), newFundListCmd(env, "contract"), newFundShowCmd(env, "contract"),
		newFundCloseCmd(env, "contract", "close", "End a contract now; the current term's full commitment is due"),
		newFundCloseCmd(env, "contract", "cancel", "Cancel a contract; nothing more is drawn or billed"))
}

// changeFund signs an event about a fund, and shows what has become of that.
func changeFund(ctx context.Context, env *cmdenv.Env, w *signing.Actor, name string, id nhi.ID, b interface{ Encode() ([]byte, error) }) error {
	body, err := b.Encode()
	if err != nil {
		return exit.UsageError(err)
	}
	tenant := w.Tenant()
	done, err := w.Do(ctx, name, body, creto.WithAccount(tenant))
	if err != nil {
		return err
	}
	r, err := cretov1.NewBillingServiceClient(w.Client).GetFund(ctx, &cretov1.GetFundRequest{Tenant: tenant[:], Id: id[:], Index: &done.Index})
	if err != nil { // to fail now would have somebody grant the credit twice
		env.Infof("the change was recorded at leaf %d, but reading the balance failed: %s", done.Index, cmdenv.Explain(err).Text())
		return env.PrintObject(fundRow{ID: id.String()})
	}
	return env.PrintObject(fundOf(r.GetFund()))
}

func newWalletTopUpCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.TopUpBody
	var price string
	c := &cobra.Command{
		Use: "top-up WALLET AMOUNT", Short: "Add credit to a wallet", Long: "Add credit to a wallet. Without --price nothing is billed for it.\n\n" + fundSigners,
		Example: "  creto wallet top-up welcome 200 --price 180 --reason 'order 4711'", Args: cmdenv.ExactArgs("WALLET", "AMOUNT"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if b.Fund, err = resolveFund(c.Context(), env, "wallet", args[0]); err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				tenant := w.Tenant()
				r, err := cretov1.NewBillingServiceClient(w.Client).GetFund(ctx, &cretov1.GetFundRequest{Tenant: tenant[:], Id: b.Fund[:]})
				if err != nil {
					return err
				}
				m := moneyReader{currency: r.GetFund().GetCurrency()}
				if b.Amount, b.Price = m.read("amount", args[1]), m.read("--price", price); m.err != nil {
					return exit.UsageError(m.err)
				}
				return changeFund(ctx, env, w, kind.FundTopUp, b.Fund, b)
			})
		},
	}
	c.Flags().StringVar(&price, "price", "", "amount to bill for the credit on the next invoice")
	c.Flags().StringVar(&b.Reason, "reason", "", "reason; stored permanently, so omit personal data")
	return c
}

func newFundCloseCmd(env *cmdenv.Env, what, verb, short string) *cobra.Command {
	b, arg := kind.FundCloseBody{Cancel: verb == "cancel"}, strings.ToUpper(what)
	c := &cobra.Command{
		Use: verb + " " + arg, Short: short, Long: short + ".\n\n" + fundSigners,
		Example: fmt.Sprintf("  creto %s %s %s --reason 'as agreed on 2 March'", what, verb, exampleFund[what]), Args: cmdenv.ExactArgs(arg),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if b.Fund, err = resolveFund(c.Context(), env, what, args[0]); err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error {
				return changeFund(ctx, env, w, kind.FundClose, b.Fund, b)
			})
		},
	}
	c.Flags().StringVar(&b.Reason, "reason", "", "reason; stored permanently, so omit personal data")
	return c
}

func newFundListCmd(env *cmdenv.Env, what string) *cobra.Command {
	var limit uint32
	var of string
	c := &cobra.Command{
		Use: "list", Short: "List " + what + "s with their balances", Example: "  creto " + what + " list --customer Acme", Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var customer []byte
			if of != "" {
				id, err := resolveCustomer(c.Context(), env, of)
				if err != nil {
					return err
				}
				customer = id[:]
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) (rows []fundRow, next string, err error) {
					r, err := cretov1.NewBillingServiceClient(cl).ListFunds(ctx, &cretov1.ListFundsRequest{Tenant: tenant, Customer: customer, PageSize: size, Cursor: cursor})
					for _, f := range r.GetFunds() {
						if (f.GetType() == kind.Wallet.String()) == (what == "wallet") {
							rows = append(rows, fundOf(f).fundRow)
						}
					}
					return rows, r.GetNextCursor(), err
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	c.Flags().StringVar(&of, "customer", "", "filter by customer name or ID")
	return c
}

func newFundShowCmd(env *cmdenv.Env, what string) *cobra.Command {
	var at string
	arg := strings.ToUpper(what)
	c := &cobra.Command{
		Use: "show " + arg, Short: "Show a " + what + "'s terms, balance and last 100 changes",
		Example: "  creto " + what + " show " + exampleFund[what] + " -o json", Args: cmdenv.ExactArgs(arg),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveFund(c.Context(), env, what, args[0])
			if err != nil {
				return err
			}
			req := &cretov1.GetFundRequest{Id: id[:]}
			if req.Index, err = cmdenv.ParseAt(at); err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				req.Tenant = tenant
				r, err := cretov1.NewBillingServiceClient(cl).GetFund(ctx, req)
				if err != nil {
					return err
				}
				v := fundOf(r.GetFund())
				v.History = cmdenv.Map(r.GetHistory(), func(e *cretov1.FundEntry) fundEntry {
					return fundEntry{cmdenv.Count(e.GetIndex()), cmdenv.InstantNs(e.GetTimeNs()), e.GetKind(), e.GetNote(), invoicing.FormatMoney(e.GetBalance(), v.Currency)}
				})
				env.SayRead(r.GetRead())
				return env.PrintObject(v)
			})
		},
	}
	c.Flags().StringVar(&at, "at", "", "show the state at this leaf index (default: latest)")
	return c
}
