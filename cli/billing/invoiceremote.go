package billing

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// remoteRequest parses the flags into the options of an InvoiceService call. A book ID is left for
// the cluster to resolve, because the version depends on the period.
func (o makeOptions) remoteRequest(ctx context.Context, env *cmdenv.Env, options *cretov1.InvoiceOptions) (invoicing.DraftRequest, error) {
	if cmdenv.IsBookID(o.book) {
		options.BookId, o.book = o.book, ""
	}
	req, err := o.request(ctx, env)
	req.SetOptions(options)
	return req, err
}

// makeOnCluster has the cluster compute one customer's invoice, and checks it against its evidence.
// It reads only that customer's events.
func makeOnCluster(ctx context.Context, env *cmdenv.Env, cl *creto.Client, o makeOptions, call *cretov1.DraftInvoicesRequest) error {
	req, err := o.remoteRequest(ctx, env, call.Options)
	if err != nil {
		return err
	}
	call.Customers = [][]byte{req.Customer[:]}
	bar := env.Progress("computing", "events")
	results, warnings, err := invoicing.FetchDrafts(ctx, cl, call, bar.Set)
	if bar.Done(); err != nil {
		return err
	}
	if len(results) != 1 {
		return fmt.Errorf("the server returned %d invoices for one customer", len(results))
	}
	result := results[0]
	for _, w := range append(warnings, cmdenv.Map(result.GetWarnings(), invoicing.ErrorOf)...) {
		printWarning(env, "", w)
	}
	switch {
	case result.GetProblem() != nil:
		return invoiceError(invoicing.ErrorOf(result.GetProblem()))
	case result.GetDocument() == "":
		return exit.LocalError(errors.New("the customer has nothing to bill, and no price book applies"), invoiceHints[invoicing.NoBook]...)
	}
	inv, err := invoicing.Parse([]byte(result.GetDocument()))
	if err != nil {
		return err
	}
	file, err := os.CreateTemp("", "creto-invoice-")
	if err != nil {
		return exit.LocalError(err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	proof, err := proveDraft(ctx, env, cl, inv, req, file)
	if err != nil {
		return invoiceError(err)
	}
	inv.Details.Number, inv.Details.Issued = o.details.Number, o.details.Issued
	if err := req.TaxHook.Apply(ctx, inv, proof.Book); err != nil {
		return invoiceError(err)
	}
	return saveDraft(ctx, env, o.out, inv)
}

// proveDraft downloads a draft's evidence to a file and recomputes the draft from it.
func proveDraft(ctx context.Context, env *cmdenv.Env, cl *creto.Client, inv *invoice.Invoice, req invoicing.DraftRequest, file *os.File) (*invoicing.Evidence, error) {
	tenant, err := env.Tenant()
	if err != nil {
		return nil, err
	}
	bar := env.Progress("collecting evidence", "events")
	problems, err := invoicing.FetchEvidence(ctx, cl, invoicing.EvidenceRequest{
		Tenant: tenant, Invoices: []*invoice.Invoice{inv}, Book: req.Book, WithCosts: true, Progress: bar.Set,
		Write: func(_ int, data []byte) error {
			_, err := file.Write(data)
			return err
		},
	})
	if bar.Done(); err != nil || problems[0] != nil {
		return nil, errors.Join(append(problems, err)...)
	}
	trust, err := env.TrustOrClusters(ctx, cl)
	if err != nil {
		return nil, err
	}
	proof, err := invoicing.OpenEvidence(file, inv, trust)
	if err != nil {
		return nil, err
	}
	_, err = invoicing.New(invoicing.Config{}).Check(ctx, invoicing.Source{Invoice: inv, Log: proof, Book: proof.Book}, nil)
	return proof, err
}
