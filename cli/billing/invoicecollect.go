package billing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// collectRow is the result of collecting one invoice. JSON names are a contract.
type collectRow struct {
	Number   string `json:"number"`
	State    string `json:"state"`
	Payment  string `json:"payment"`
	Amount   string `json:"payment_amount"`
	Currency string `json:"currency"`
	Intent   string `json:"payment_intent"`
	Error    string `json:"error,omitempty" table:"-"`
}

func (r collectRow) QuietID() string { return r.Number }

func addWaitFlag(c *cobra.Command, wait *time.Duration) {
	c.Flags().DurationVar(wait, "wait", time.Minute, "how long to wait for the next payment result; 0 only queues the payments")
}

func newInvoiceCollectCmd(env *cmdenv.Env) *cobra.Command {
	req := invoicing.CollectRequest{Retry: true}
	c := &cobra.Command{
		Use: "collect NUMBER...", Short: "Charge invoices through Stripe",
		Long: `Charge each invoice's total, less its credit notes, to a payment method that the customer has saved in
Stripe. Link the customer first with "creto stripe link --payments-only".

The command is safe to repeat. It skips paid invoices, waits for pending payments, and makes one new
attempt for a payment that was declined, failed or was canceled. It exits with 0 if every invoice is
paid, has nothing due or is processing, with 2 if a payment was refused, and with 6 if one is still
pending. The cluster continues a pending payment after the command exits.

A login with the billing or tenant-admin role confirms the payments with a passkey. Otherwise the
tenant's authority signs, unless --as names a human with the billing role or a service whose
delegation allows invoice.collect on the root account.`,
		Example: "  creto invoice collect INV-000007 --as ada\n  creto invoice collect INV-000007 --payment-method pm_123 --as ada",
		Args: func(c *cobra.Command, args []string) error {
			return cmdenv.ExactArgs("NUMBER")(c, args[:min(len(args), 1)])
		},
		RunE: func(c *cobra.Command, args []string) error {
			req.Numbers = args
			if err := req.Validate(); err != nil {
				return exit.UsageError(err)
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				signer, err := billingSigner(ctx, env, cl)
				if err != nil {
					return err
				}
				for _, number := range req.Numbers {
					warnOfIssued(ctx, env, cl, signer.Tenant(), number)
				}
				req.AtOnce = signer.AtOnce
				results, err := invoicing.Collect(ctx, cl, signer, req)
				if err != nil {
					return invoiceError(err)
				}
				return printCollections(env, results)
			})
		},
	}
	c.Flags().StringVar(&req.Method, "payment-method", "", "`ID` of a saved Stripe payment method (default: the customer's default, or its only one)")
	c.Flags().BoolVar(&req.IgnoreMeters, "ignore-meters", false, "collect although the customer's usage was sent to Stripe; first credit whatever Stripe bills")
	addWaitFlag(c, &req.Wait)
	return c
}

// printCollections prints the results, and fails with the exit code of the first error.
func printCollections(env *cmdenv.Env, results []*invoicing.Collection) error {
	var rows []collectRow
	var failures []*exit.Failure
	for _, c := range results {
		r := issuedRowOf(c.Record)
		row := collectRow{Number: c.Number, State: r.State, Payment: r.Payment, Amount: r.PaymentAmount, Currency: r.Currency, Intent: r.PaymentIntent}
		if c.Err != nil {
			f := cmdenv.Explain(invoiceError(c.Err))
			row.Error, failures = f.Text(), append(failures, f)
			printFailure(env, c.Number, f)
		} else if row.Payment == "" {
			env.Infof("%s: nothing is due", c.Number)
		}
		rows = append(rows, row)
	}
	if err := cmdenv.PrintList(env, rows); err != nil || len(failures) == 0 {
		return err
	}
	return &exit.Failure{Code: failures[0].Code, Err: fmt.Errorf("%d of %d invoices were not collected", len(failures), len(rows))}
}

var paymentHints = map[kind.PaymentStatus][]string{
	kind.PaymentPending: {
		"the cluster keeps trying; `creto invoice list` shows the result",
		"if it stays pending, check the leader's log, and that node.yaml has the tenant's Stripe key (`creto dev --stripe-key-file`)",
	},
	kind.PaymentDeclined:       {"have the customer save another payment method, then run `creto invoice collect NUMBER`"},
	kind.PaymentRequiresAction: {"have the customer authenticate the payment, or run `creto invoice collect NUMBER --payment-method ID`"},
	kind.PaymentFailed:         {"fix the cause and collect again, or close the invoice with `creto invoice pay` or `creto invoice credit`"},
	kind.PaymentCanceled:       {"if the invoice is still due, run `creto invoice collect NUMBER`"},
}

// paymentError adds the exit code and hints to an unpaid result. Other errors are unchanged.
func paymentError(err error) error {
	e, ok := errors.AsType[*invoicing.UnpaidError](err)
	if !ok {
		return err
	}
	f := &exit.Failure{Code: exit.Refused, Err: err, Hints: paymentHints[e.Status]}
	if e.Status == kind.PaymentPending {
		f.Code = exit.Unavailable
	}
	return f
}
