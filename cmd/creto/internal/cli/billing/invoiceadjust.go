package billing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const adjustUsage = "`INVOICE,LOG[,BOOK]`: the files of an earlier invoice whose usage this period reverses (default book: --book); repeat it"

// earlierInvoice is an invoice with the files that it was made of.
type earlierInvoice struct {
	*invoice.Invoice
	log, book string
}

// earlier reads the invoices that --adjust names, by their hashes.
func (o *invoiceOptions) earlier() (map[string]earlierInvoice, error) {
	out := make(map[string]earlierInvoice)
	for _, text := range o.adjust {
		files := append(strings.Split(text, ","), o.book)
		if len(files) != 3 && len(files) != 4 {
			return nil, cmdenv.UsageError(fmt.Errorf("--adjust %q is not INVOICE,LOG or INVOICE,LOG,BOOK", text))
		}
		inv, err := readInvoice(files[0])
		if err != nil {
			return nil, err
		}
		if err := samePeriod(inv, files[1]); err != nil {
			return nil, err
		}
		out[cmdenv.HexHash(inv.Hash())] = earlierInvoice{inv, files[1], files[2]}
	}
	return out, nil
}

// adjustment computes the line that corrects an earlier invoice.
func adjustment(env *cmdenv.Env, e earlierInvoice, before, reversed []uint64) (invoice.Fee, error) {
	book, err := env.ReadBook(e.book)
	if err != nil {
		return invoice.Fee{}, err
	}
	taxes, err := taxesOf(e.Invoice)
	if err != nil {
		return invoice.Fee{}, err
	}
	fee, err := invoice.Adjust(e.Invoice, before, reversed, func(t *invoice.Terms) (*invoice.Invoice, error) {
		inv, _, err := computeInvoice(env, e.log, book, e.Meters, taxes, t)
		return inv, err
	})
	if errors.Is(err, invoice.ErrNotItsFiles) {
		err = cmdenv.LocalError(err, "name its price book too: --adjust INVOICE,LOG,BOOK")
	}
	return fee, err
}

// reversals are leaves from before a log that were taken back.
type reversals struct {
	now    []uint64       // within the time that is billed
	before []uint64       // earlier
	owed   []*verify.Leaf // those of now that the customer pays for
	issued []*cretov1.Invoice
}

// addAdjustments gives a customer back what earlier invoices have billed for usage that this period reverses. No later invoice would, so
// one that is due is left out only on request.
func addAdjustments(ctx context.Context, env *cmdenv.Env, o *invoiceOptions, t *invoice.Terms) error {
	files, err := o.earlier()
	if err != nil {
		return err
	}
	h, err := cmdenv.ReadLogHeader(o.log)
	if err != nil {
		return err
	}
	var r reversals
	if err := env.Call(ctx, func(ctx context.Context, cl *creto.Client) error { return findReversals(ctx, env, cl, h, t, &r) }); err != nil {
		return err
	}
	var missing []string
	for _, i := range r.issued {
		outside := func(index uint64) bool { return index < i.GetFirstIndex() || index >= i.GetEndIndex() }
		e, given := files[cmdenv.HexOf(i.GetSha256())]
		if i.GetToNs() > h.From {
			if given {
				return cmdenv.UsageError(fmt.Errorf("--adjust is for invoices that end before the log begins, and %s goes on until %s", i.GetNumber(), rfc3339(i.GetToNs())),
					"leave it out: what is reversed within a log's own time is taken off without it")
			}
			continue
		}
		delete(files, cmdenv.HexOf(i.GetSha256()))
		reversed := slices.DeleteFunc(slices.Clone(r.now), outside)
		if !given && slices.ContainsFunc(r.owed, func(l *verify.Leaf) bool { return !outside(l.Index) && l.Time < i.GetToNs() }) {
			missing = append(missing, "invoice "+i.GetNumber())
		}
		if !given || len(reversed) == 0 {
			continue
		}
		e.Details.Number = i.GetNumber()
		fee, err := adjustment(env, e, slices.DeleteFunc(slices.Clone(r.before), outside), reversed)
		if err != nil {
			return err
		}
		if i.GetCredited() > 0 {
			env.Infof("caution: %s has credit notes; if one was for this usage, leave its adjustment out: --leave-reversed", i.GetNumber())
		}
		t.Fees = append(t.Fees, fee)
	}
	if len(files) > 0 {
		return cmdenv.UsageError(errors.New("--adjust names an invoice that was not issued to this customer, was changed since, or is void"), "see: creto invoice list --customer "+t.Customer)
	}
	for _, l := range r.owed {
		if !slices.ContainsFunc(r.issued, func(i *cretov1.Invoice) bool {
			return i.GetFromNs() <= l.Time && l.Time < i.GetToNs() && i.GetToNs() <= h.From
		}) {
			missing = append(missing, "a period that has no invoice yet, "+cmdenv.InstantNs(l.Time).String())
			break
		}
	}
	if len(missing) == 0 {
		return nil
	}
	problem := fmt.Errorf("this period reverses usage of %s, and no later invoice would give it back", strings.Join(missing, " and of "))
	if o.leaveReversed || o.details.Preview {
		env.Infof("not in the total: %s", problem)
		return nil
	}
	return cmdenv.LocalError(problem, "name the issued invoice and what it was made of: --adjust INVOICE,LOG[,BOOK]", "or, if a credit note gives it back: --leave-reversed")
}

// findReversals asks the ledger what was taken back of the time before a log, and whose it was: only the earlier leaf says that.
func findReversals(ctx context.Context, env *cmdenv.Env, cl *creto.Client, h *verify.CompletenessHeader, t *invoice.Terms, r *reversals) error {
	customer, err := nhi.ParseID(t.Customer)
	if err != nil {
		return err
	}
	from := time.Unix(0, h.From)
	if t.Billed != nil {
		if from, err = time.Parse(time.RFC3339Nano, t.Billed.To); err != nil {
			return err
		}
	}
	note := func(l *verify.Leaf, _ []byte) error {
		if l.Reverses == nil || l.Time >= h.To {
			return nil
		}
		if l.Time < from.UnixNano() {
			r.before = append(r.before, *l.Reverses)
			return nil
		}
		e, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: h.Tenant[:], Index: *l.Reverses})
		if c := status.Code(err); c == codes.NotFound || c == codes.OutOfRange {
			env.Infof("caution: leaf %d was reversed and has been pruned since; if it was this customer's, name its invoice with --adjust", *l.Reverses)
			r.now = append(r.now, *l.Reverses)
			return nil
		}
		if err != nil {
			return err
		}
		report, err := verify.DecodeLeaf(e.GetEvent().GetLeaf())
		if err != nil || report.Time >= h.From {
			return err
		}
		r.now = append(r.now, report.Index)
		var used invoice.Sources
		var own invoice.Terms
		if err := used.Add(report, e.GetEvent().GetPayload()); err != nil {
			return err
		}
		_, err = addSources(ctx, cl, h.Tenant, customer, &used, &own)
		if len(own.Usage) > 0 {
			r.owed = append(r.owed, report)
		}
		return err
	}
	for _, name := range [...]string{kind.Reverse, ledger.KindVoid} {
		if err := cl.EachAccepted(ctx, h.Tenant, name, 0, h.B, note); err != nil {
			return err
		}
	}
	r.issued, err = issuedTo(ctx, cl, h.Tenant, customer)
	r.issued = slices.DeleteFunc(r.issued, func(i *cretov1.Invoice) bool { return i.GetState() == "void" })
	return err
}

// sayLeftOver says what adjustments could not give back, because the invoice is smaller or a fund's term is over.
func sayLeftOver(env *cmdenv.Env, inv *invoice.Invoice) {
	for _, f := range feesOf(inv) {
		if f.Adjusts == nil {
			continue
		}
		if left := price.MustParse(f.Amount).Sub(price.MustParse(f.Price)); left.Sign() > 0 {
			env.Infof("%s is more than this invoice: give back the other %s %s, and their taxes, with `creto invoice credit`", f.Name, left, inv.Currency)
		}
		for _, r := range f.Adjusts.Lapsed(inv.Terms.Funds) {
			env.Infof("caution: %s took %s %s of wallet or contract %s, and %s beyond it, in a term that has been settled since: its expiry, overage or true-up is not corrected",
				f.Name, r.Spent.Add(r.Rolled), inv.Currency, r.Fund, r.Over)
			env.Infof("  hint: `creto wallet create` gives credit back, --add bills a true-up")
		}
	}
}

// checkAdjustments computes an invoice's adjustments again, as far as the files of the earlier invoices are given.
func checkAdjustments(env *cmdenv.Env, o *invoiceOptions, inv *invoice.Invoice) error {
	files, err := o.earlier()
	if err != nil {
		return err
	}
	for _, f := range feesOf(inv) {
		if f.Adjusts == nil {
			continue
		}
		e, given := files[f.Adjusts.SHA256]
		if !given {
			env.Infof("the amount of %q is not checked: name that invoice and its log with --adjust", f.Name)
			continue
		}
		again, err := adjustment(env, e, f.Adjusts.Before, f.Adjusts.Reversed)
		if err != nil {
			return err
		}
		if is, want := fmt.Sprint(f.Adjusts.Funds, f.Adjusts.To), fmt.Sprint(again.Adjusts.Funds, again.Adjusts.To); is != want {
			return &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("the invoice is wrong: %q returns %s to funds, computed is %s", f.Name, is, want)}
		}
		if again.Price != f.Price {
			return &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("the invoice is wrong: %q is %s, computed is %s", f.Name, f.Price, again.Price)}
		}
	}
	return nil
}
