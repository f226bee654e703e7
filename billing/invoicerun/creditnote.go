package invoicerun

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
)

// downloadCreditNote writes the document, PDF and evidence of a credit note.
func (r *run) downloadCreditNote(ctx context.Context, number string) (*Outcome, error) {
	note, evidence, err := invoicing.FetchCreditNote(ctx, r.Conn, r.Tenant, number, true)
	if err != nil {
		return nil, err
	}
	o := &Outcome{State: invoicing.Issued, Number: note.Number, Total: note.Total, Currency: note.Currency}
	if o.Customer, err = nhi.ParseID(note.Customer); err != nil {
		return nil, err
	}
	o.Name, _, _ = strings.Cut(note.Buyer, "\n")
	o.File = r.base(o) + ".json"
	if _, err := os.Stat(o.File); err == nil {
		existing, err := textfile.Read(o.File, invoicing.MaxSize)
		if err != nil {
			return nil, err
		}
		if other, err := invoicing.ParseCreditNote(existing); err != nil || invoice.DiffCreditNotes(other, note) != "" {
			return nil, fmt.Errorf("%s exists and is not this credit note: move it away, or use another directory", o.File)
		}
	}
	text, err := invoicing.Marshal(note)
	if err != nil {
		return nil, err
	}
	var page bytes.Buffer
	warnings, err := r.PDF.RenderCreditNote(&page, note)
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		o.Warnings = append(o.Warnings, &invoicing.Error{Code: invoicing.MissingGlyph, Err: fmt.Errorf("%s", w)})
	}
	for i, data := range [len(extensions)][]byte{text, page.Bytes(), evidence} {
		if err := maybe.WriteFile(r.base(o)+extensions[i], data, 0o644); err != nil {
			return nil, err
		}
	}
	return o, nil
}
