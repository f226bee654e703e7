package billing

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// newInvoicing returns a service that uses the configured cluster, if any, and prints warnings.
func newInvoicing(env *cmdenv.Env) *invoicing.Service {
	cfg := invoicing.Config{Warn: func(w *invoicing.Error) { printWarning(env, "", w) }}
	if len(env.Settings.Addrs) > 0 {
		cfg.Call = func(ctx context.Context, fn func(context.Context, invoicing.Client) error) error {
			return env.Call(ctx, func(ctx context.Context, cl *creto.Client) error { return fn(ctx, cl) })
		}
	}
	return invoicing.New(cfg)
}

func printWarning(env *cmdenv.Env, prefix string, w *invoicing.Error) {
	env.Infof("warning: %s%s", prefix, cmdenv.Explain(w).Text())
	for _, hint := range invoiceHints[w.Code] {
		env.Infof("  hint: %s", hint)
	}
}

// warnOfIssued prints the cluster's warnings about an issued invoice. They only add to a command's
// result, so a caller who may not read the document, or a cluster that lacks it, is no error.
func warnOfIssued(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, number string) {
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	_, warnings, err := invoicing.FetchDocument(ctx, cl, tenant, number)
	if err != nil && ctx.Err() != nil {
		env.Infof("warning: included units of invoice %s not checked in time; `creto invoice download %[1]s` checks them", number)
	}
	for _, w := range warnings {
		printWarning(env, "", w)
	}
}

const reviewTimeout = 5 * time.Second

const (
	adjustHint = "pass the earlier invoice and its inputs with --adjust INVOICE,EVIDENCE or --adjust INVOICE,LOG[,BOOK]"
	rerateHint = "to bill it later, run `creto invoice rerate` with a book that prices it, and pass the result to `creto invoice make --add`"
)

// invoiceHints tells the user how to resolve each kind of error or warning.
var invoiceHints = map[invoicing.Code][]string{
	invoicing.Offline:           {"pass --addr HOST:PORT or --ready FILE, or set CRETO_ADDR"},
	invoicing.NoCustomer:        {"create the invoice with `creto invoice make --customer CUSTOMER`"},
	invoicing.MultipleMonths:    {"if the whole log is one agreed billing period, pass --one-period"},
	invoicing.MissingAdjustment: {"to bill and refund nothing for earlier months, pass --leave-reversed; settle the difference with `creto invoice credit --goodwill` or `creto invoice make --add`"},
	invoicing.AlreadyBilled:     {"to give the period an invoice of its own, first void the later one"},
	invoicing.WrongSource:       {"pass its price book too: --adjust INVOICE,LOG,BOOK"},
	invoicing.IsPreview:         {"bill a period that has ended: pass --period to `creto invoice run`, or --to or --log to `creto invoice make`"},
	invoicing.NoSalt:            {"run `creto invoice make` again"},
	invoicing.Unpriced: {
		"add a matching charge to the book; publish and approve it; then compute the invoice again",
		"or pass --leave-unpriced to issue the invoice without this usage; " + rerateHint,
	},
	invoicing.AmountMismatch: {"ask the issuer for the original invoice and its evidence, or its log and price book"},
	invoicing.MeterMismatch:  {"run `creto invoice make` again with a connection to the cluster"},
	invoicing.RecordMismatch: {"ask the issuer for the original file; the hash also covers the seller, buyer, due date and note"},
	invoicing.FundMismatch:   {"see their history with `creto wallet show` or `creto contract show`"},
	invoicing.TermsMismatch:  {"keep the invoice and the files, and ask the issuer to correct it"},
	invoicing.BadEvidence:    {"ask the issuer for a new copy; `creto invoice download` writes one"},
	invoicing.NoBook:         {"`creto price books` lists the books; `creto price publish` and `creto price approve` activate one; --book chooses one"},
	invoicing.NeedsHistory:   {"let the cluster compute it: use `creto invoice run`, `creto invoice make --customer` without --log, or `creto usage cost`"},
	invoicing.NoDocument:     {"pass the invoice's file to `creto invoice download`"},
	invoicing.Ceiling:        {"add its price with `creto price add-model NAME --effective TIME`, backdated to before its first use, or give the ceiling an ID of your own to bill it; then compute the invoice again"},
	invoicing.UnknownTax:     {"pass --tax NAME=PERCENT, or --tax none", "or store the customer's rates with `creto customer update CUSTOMER --tax NAME=PERCENT`"},
	invoicing.EstimatedPrice: {"add the real price with `creto price add-model NAME --from LIST --effective TIME`, backdated to before the model's first call; then compute the invoice again"},
	invoicing.MissingGlyph:   {strings.TrimPrefix(fontHint, "hint: ")},
	invoicing.NoPayer:        {"find it with `creto customer unassigned` and `creto customer payer`"},
	invoicing.BookNotInForce: {"`creto price books` lists the books; `creto price publish` and `creto price approve` activate one"},
	invoicing.AlreadyCredited: {
		"read the note with `creto invoice show NUMBER`, and pass --leave-reversed to bill this customer without the refund",
		"if the note was not the whole refund, pay the rest with `creto invoice credit --goodwill`",
		"--leave-reversed also leaves other changes to earlier months; the draft has them in terms.restated, and --add bills them",
	},
	invoicing.NoRefundDue: {
		"if wrong usage or fees are still billed, first correct them with `creto usage reverse` or `creto subscription`",
		"to refund something that no invoice does, pass --goodwill",
	},
	invoicing.UncheckedAdjustment: {adjustHint},
	invoicing.WrongIncluded: {
		"the issuer corrects it with `creto invoice void NUMBER --reason TEXT`, and bills the period again with `creto invoice run --period MONTH --issue`",
		"if it is paid, see \"Invoices by calendar month\" in docs/reference/billing.md",
	},
	invoicing.UncheckedIncluded: {"the issuer gets the exact figure from `creto invoice verify` with a connection to the cluster"},
}

// invoiceError adds the exit code and hints to an invoicing error. Other errors are unchanged.
func invoiceError(err error) error {
	e, ok := errors.AsType[*invoicing.Error](err)
	if !ok {
		return paymentError(err)
	}
	f := &exit.Failure{Code: exit.Local, Err: err}
	switch e.Code {
	case invoicing.AmountMismatch, invoicing.MeterMismatch, invoicing.RecordMismatch, invoicing.FundMismatch, invoicing.TermsMismatch, invoicing.BadEvidence:
		f.Code = exit.Malformed
	case invoicing.ExcessCredit, invoicing.NoRefundDue:
		f.Code = exit.Refused
	case invoicing.WrongPeriod:
		f.Hints = []string{"export the matching log: " + exportCommand(e.From, e.To)}
	case invoicing.MultipleMonths:
		f.Hints = []string{"make one invoice for each month: " + exportCommand(e.From, e.To)}
	}
	f.Hints = append(f.Hints, invoiceHints[e.Code]...)
	if verify.IsNewerFormat(err) {
		f.Hints = []string{"this invoice needs a newer version of creto; upgrade and verify it again"}
	}
	return f
}

func exportCommand(from, to string) string {
	if from != "" {
		from = " --from " + from
	}
	return "creto ledger export" + from + " --to " + to + " --payloads --out FILE"
}
