package invoiceapi

import (
	"cmp"
	"context"
	"errors"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// indexedLog is one customer's part of a period. It implements invoicing.IndexedLog.
type indexedLog struct {
	s        *session
	span     *span
	header   *verify.CompletenessHeader
	customer nhi.ID  // for Sources
	reader   *reader // for Verify
}

func (l *indexedLog) Header() *verify.CompletenessHeader { return l.header }

func (l *indexedLog) Sources(ctx context.Context, draft *invoice.Draft, carry *invoice.Carry) (*invoice.Sources, error) {
	used := l.span.newSources()
	l.span.addSources(used, l.span.origins[l.customer], draft.Concerns)
	if carry == nil {
		return used, nil
	}
	all, err := l.history(ctx, carry)
	if err != nil {
		return nil, err
	}
	all.addSources(used, all.origins[l.customer], carry.Reads)
	return used, nil
}

func (l *indexedLog) ReadHistory(ctx context.Context, terms *invoice.Terms, carry *invoice.Carry) error {
	all, err := l.history(ctx, carry)
	if err != nil {
		return err
	}
	r, err := all.reader(terms, carry.Reads)
	if err != nil {
		return err
	}
	r.visit = func(leaf *verify.Leaf, _, payload []byte) error { return carry.Add(leaf, payload) }
	if err := l.s.walk(ctx, []*reader{r}); err != nil || r.err == nil {
		return err
	}
	return problem(invoicing.Invalid, "compute the levels of recurring meters: %w", r.err)
}

// history returns an index up to the end of the period that has every change of a carry's meters.
func (l *indexedLog) history(ctx context.Context, carry *invoice.Carry) (*span, error) {
	for _, name := range carry.Meters() {
		if err := l.s.checkLevelKept(name); err != nil {
			return nil, err
		}
	}
	all, err := l.s.remains(ctx, 0, l.span.to)
	if err != nil {
		return nil, err
	}
	l.s.missed.add(all.lost)
	return all, l.s.assign(ctx, all)
}

// Verify reads the node's own store, so there is no proof to check.
func (l *indexedLog) Verify(ctx context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	l.reader.visit = func(leaf *verify.Leaf, _, payload []byte) error { return visit(leaf, payload) }
	err := l.s.walk(ctx, []*reader{l.reader})
	return &verify.Report{OK: true, Period: &verify.Period{Leaves: l.span.end - l.span.first}}, cmp.Or(err, l.reader.err)
}

// logOf selects the leaves that an existing invoice was computed from.
func (s *session) logOf(ctx context.Context, inv *invoice.Invoice, src *invoicing.Source) (l *indexedLog, err error) {
	l = &indexedLog{s: s}
	header, book, err := invoicing.Inputs(inv)
	if err != nil {
		return nil, err
	}
	if inv.Terms == nil || header.Tenant != s.tenant.ID || header.To <= header.From {
		return nil, problem(invoicing.NoCustomer, "the invoice is not for a period and a customer of this tenant")
	}
	if src.Book == nil {
		if src.Book, err = s.book(book); err != nil {
			return nil, err
		}
	}
	if err := inv.Terms.LoadBooks(s.bookOf); err != nil {
		return nil, err
	}
	draft := invoice.NewDraft(invoice.AllCharges(src.Book, inv.Terms))
	if err := draft.Define(inv.Meters); err != nil {
		return nil, problem(invoicing.Invalid, "%w", err)
	}
	if l.span, err = s.span(ctx, header.From, header.To); err != nil {
		return nil, err
	}
	if s.lostSinceIssue(inv, l.span) {
		return nil, problem(invoicing.ArchiveLoss, "the archive has lost events of the invoice's period, %s; use the evidence that was downloaded earlier", l.span.lost)
	}
	l.header = header
	l.reader, err = l.span.reader(inv.Terms, draft.Needs(inv))
	return l, err
}

// sealedSize returns the size of the tenant's log in an epoch. Epoch 0 is before the first.
func (s *session) sealedSize(epoch uint64) (uint64, error) {
	if epoch == 0 {
		return 0, nil
	}
	_, head, err := s.snap.SealedHead(s.tenant.Slot, epoch)
	if errors.Is(err, ledger.ErrNotFound) { // the tenant was created later
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return head.Size, nil
}
