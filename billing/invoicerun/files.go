package invoicerun

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/google/renameio/v2/maybe"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/textfile"
)

// writers is how many invoices are written at once. Most of that time is spent waiting for the disk.
const writers = 8

var extensions = [...]string{".json", ".pdf", invoicing.EvidenceExtension}

// base returns the path of an invoice's files without the extension.
func (r *run) base(o *Outcome) string {
	if o.Number == "" {
		return r.draftBase(o)
	}
	return filepath.Join(r.Dir, filepath.Base(o.Number))
}

func (r *run) draftBase(o *Outcome) string {
	return filepath.Join(r.Dir, fmt.Sprintf("DRAFT-%s-%s", r.request.GetPeriod(), o.Customer))
}

// partialPath is where evidence is collected until it is complete. The process ID keeps concurrent
// runs apart.
func (r *run) partialPath(o *Outcome) string {
	return fmt.Sprintf("%s.%d.part", r.base(o), os.Getpid())
}

// write writes the files of the outcomes that have an invoice, except those that are complete.
func (r *run) write(ctx context.Context, outcomes []*Outcome) error {
	var todo []*Outcome
	var invoices []*invoice.Invoice
	for _, o := range outcomes {
		if o.invoice == nil {
			continue
		}
		switch complete, err := r.isComplete(o); {
		case err != nil:
			o.fail(err)
		case complete && !r.WithCosts:
			o.File, o.invoice = r.base(o)+".json", nil
		default:
			todo, invoices = append(todo, o), append(invoices, o.invoice)
		}
	}
	if len(todo) == 0 {
		return nil
	}
	r.removePartialFiles(todo)
	defer r.removePartialFiles(todo)
	problems, err := invoicing.FetchEvidence(ctx, r.Conn, invoicing.EvidenceRequest{
		Tenant: r.Tenant, Invoices: invoices, Book: r.Book, WithCosts: r.WithCosts, Progress: r.Stage("collecting evidence"),
		Write: func(i int, data []byte) error { return appendFile(r.partialPath(todo[i]), data) },
	})
	if err != nil {
		return err
	}
	progress := r.Stage("writing files")
	var written atomic.Uint64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(writers)
	for i, o := range todo {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			defer func() { progress(written.Add(1), uint64(len(todo))) }()
			return r.writeFiles(o, problems[i])
		})
	}
	return group.Wait()
}

// isComplete reports whether all files of an issued invoice exist. It fails if the directory has
// a different invoice under that number, which must not be overwritten.
func (r *run) isComplete(o *Outcome) (bool, error) {
	base := r.base(o)
	if _, err := os.Stat(base + ".json"); o.Number == "" || err != nil {
		return false, nil
	}
	if inv := readInvoice(base + ".json"); inv == nil || inv.Hash() != o.invoice.Hash() {
		return false, fmt.Errorf("%s.json exists and is not this invoice: move it away, or use another directory", base)
	}
	for _, ext := range extensions {
		if _, err := os.Stat(base + ext); err != nil {
			return false, nil
		}
	}
	return true, nil
}

// writeFiles puts an invoice's files in place. Each appears whole or not at all.
func (r *run) writeFiles(o *Outcome, noEvidence error) error {
	base, inv := r.base(o), o.invoice
	if err := writeInvoice(base+".json", inv); err != nil {
		return err
	}
	o.File, o.invoice = base+".json", nil
	var page bytes.Buffer
	warnings, err := r.PDF.Render(&page, inv)
	for _, w := range warnings {
		o.Warnings = append(o.Warnings, &invoicing.Error{Code: invoicing.MissingGlyph, Err: fmt.Errorf("%s", w)})
	}
	o.Err = errors.Join(err, noEvidence)
	if e, ok := errors.AsType[*invoicing.Error](noEvidence); ok && e.Code == invoicing.Notice { // no repeat would get any
		o.Warnings, o.Err = append(o.Warnings, e), err
	}
	if err == nil {
		if err := maybe.WriteFile(base+".pdf", page.Bytes(), 0o644); err != nil {
			return err
		}
	}
	if noEvidence == nil {
		if err := commitFile(r.partialPath(o), base+invoicing.EvidenceExtension); err != nil {
			return err
		}
	}
	if o.Number == "" {
		return nil
	}
	for _, ext := range extensions {
		if err := os.Remove(r.draftBase(o) + ext); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// removePartialFiles deletes what this run or an interrupted one has left of some invoices.
func (r *run) removePartialFiles(outcomes []*Outcome) {
	ours := make(map[string]bool)
	for _, o := range outcomes {
		ours[filepath.Base(r.base(o))] = true
	}
	entries, _ := os.ReadDir(r.Dir) // a leftover file does no harm
	for _, e := range entries {
		if base, rest, _ := strings.Cut(e.Name(), "."); ours[base] && strings.HasSuffix(rest, ".part") {
			_ = os.Remove(filepath.Join(r.Dir, e.Name()))
		}
	}
}

// readInvoice returns the invoice in a file, or nil if there is none.
func readInvoice(path string) *invoice.Invoice {
	text, err := textfile.Read(path, invoicing.MaxSize)
	if err != nil {
		return nil
	}
	inv, _ := invoicing.Parse(text)
	return inv
}

func writeInvoice(path string, inv *invoice.Invoice) error {
	text, err := invoicing.Marshal(inv)
	if err != nil {
		return err
	}
	return maybe.WriteFile(path, text, 0o644)
}

// appendFile opens the file for each chunk, because a run fills more files than a process may hold open.
func appendFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

func commitFile(partial, path string) error {
	f, err := os.OpenFile(partial, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(partial, path)
}
