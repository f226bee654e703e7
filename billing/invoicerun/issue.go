package invoicerun

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// batchSize is how many invoices share one signature and one commit.
const batchSize = 64

// issue records the drafts among the outcomes on the ledger.
func (r *run) issue(ctx context.Context, outcomes []*Outcome) error {
	drafts := slices.DeleteFunc(slices.Clone(outcomes), func(o *Outcome) bool { return o.invoice == nil || o.Number != "" })
	if len(drafts) == 0 {
		return nil
	}
	results := make(map[*Outcome]*creto.Result)
	if err := r.AtOnce(func() error { return r.submit(ctx, drafts, results) }); err != nil {
		return err
	}
	for _, o := range drafts {
		if result := results[o]; result != nil {
			if err := r.finish(ctx, o, result); err != nil {
				o.fail(err)
			}
		}
	}
	return nil
}

// submit sends the drafts in batches, and adds their results.
func (r *run) submit(ctx context.Context, drafts []*Outcome, results map[*Outcome]*creto.Result) error {
	progress, batch := r.Stage("issuing"), r.Signer.NewBatch()
	var waiting []*Outcome
	var addenda int // bytes in the batch
	send := func() error {
		if len(waiting) == 0 {
			return nil
		}
		sent, err := batch.Send(ctx)
		if err != nil {
			return err
		}
		for i, o := range waiting {
			results[o] = sent[i]
		}
		waiting, addenda = nil, 0
		return nil
	}
	options := r.request.GetOptions()
	for i, o := range drafts {
		progress(uint64(i), uint64(len(drafts)))
		body, err := invoicing.IssueRequest{
			Invoice: o.invoice, Series: options.GetSeries(), LeaveUnpriced: options.GetLeaveUnpriced(), Quantities: r.Service.Quantities(ctx, o.invoice, r.Book),
		}.Body()
		if err != nil {
			o.fail(err)
			o.Warnings = slices.DeleteFunc(o.Warnings, func(w *invoicing.Error) bool { return w.Error() == err.Error() })
			continue
		}
		packed, err := r.keep(ctx, o, body.Book)
		if err != nil {
			return err
		}
		if len(waiting) == batchSize || addenda+len(packed) > nhi.MaxAddendumBytes {
			if err := send(); err != nil {
				return err
			}
		}
		opts := []creto.EventOption{creto.WithAccount(r.Tenant)}
		if packed != nil {
			opts = append(opts, creto.WithAddendum(packed))
		}
		raw, err := body.Encode()
		if err == nil {
			err = batch.Add(kind.InvoiceIssue, raw, opts...)
		}
		if err != nil {
			return err
		}
		waiting, addenda = append(waiting, o), addenda+len(packed)
	}
	return send()
}

// keep makes sure that a draft survives a crash after it is issued. It returns the addendum that
// stores the draft on the cluster. If the cluster cannot store it, keep writes it to a file.
func (r *run) keep(ctx context.Context, o *Outcome, book nhi.Digest) (packed []byte, err error) {
	stored, known := r.stored[book]
	if !known {
		if stored, err = invoicing.BookStored(ctx, r.Conn, r.Tenant, book); err != nil {
			return nil, err
		}
		r.stored[book] = stored
	}
	if stored {
		if packed = invoicing.Pack(o.invoice); packed != nil {
			return packed, nil
		}
	}
	return nil, writeInvoice(r.draftBase(o)+".json", o.invoice)
}

func (r *run) finish(ctx context.Context, o *Outcome, result *creto.Result) error {
	if result.Err() != nil {
		return &creto.RefusedError{Kind: kind.InvoiceIssue, Result: result}
	}
	record, err := invoicing.FetchIssued(ctx, r.Conn, r.Tenant, result.Detail)
	if err != nil {
		return err
	}
	invoicing.SetIssued(o.invoice, record)
	o.State, o.Number = invoicing.Issued, record.GetNumber()
	return nil
}
