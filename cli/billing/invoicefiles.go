package billing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
)

// logFile implements invoicing.Log for an exported file, with a progress bar.
type logFile struct {
	env    *cmdenv.Env
	path   string
	header *verify.CompletenessHeader
}

func openLog(env *cmdenv.Env, path string) (*logFile, error) {
	header, err := cmdenv.ReadLogHeader(path)
	if err != nil {
		return nil, err
	}
	return &logFile{env: env, path: path, header: header}, nil
}

func (l *logFile) Header() *verify.CompletenessHeader { return l.header }

func (l *logFile) Verify(ctx context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	trust, err := l.env.ReadTrust()
	if err != nil {
		return nil, err
	}
	r, err := l.env.Verify(ctx, l.path, trust, evidence.Options{Options: verify.Options{
		Now:   time.Now(),
		Visit: func(leaf *verify.Leaf, _, payload []byte) error { return visit(leaf, payload) },
	}})
	if err != nil {
		return nil, err
	}
	return r.Report, nil
}

// sourceFlags name the files that an invoice is computed from.
type sourceFlags struct{ log, book string }

const logUsage = "the period's log `file`, from creto ledger export --payloads"

func (f *sourceFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&f.log, "log", "", logUsage)
	c.Flags().StringVar(&f.book, "book", "", "price book file, or the ID or hash of a stored book")
}

// read loads an invoice with its log and price book.
func (f *sourceFlags) read(ctx context.Context, env *cmdenv.Env, path string) (src invoicing.Source, log *logFile, err error) {
	if f.log == "" || f.book == "" && len(env.Settings.Addrs) == 0 {
		return src, nil, exit.UsageError(errors.New("--log and --book are required"))
	}
	if src.Invoice, err = readInvoice(path); err != nil {
		return src, nil, err
	}
	if log, err = openLog(env, f.log); err != nil {
		return src, nil, err
	}
	src.Log = log
	src.Book, err = env.LoadBook(ctx, cmp.Or(f.book, src.Invoice.Book.SHA256))
	return src, log, err
}

const adjustUsage = "`INVOICE,LOG[,BOOK]` files of an earlier invoice that an invoice from release 0.8 or before adjusts; BOOK defaults to --book, and LOG can be its evidence file (repeatable)"

// readEarlier loads the files that --adjust names. done closes them.
func readEarlier(env *cmdenv.Env, values []string, defaultBook *price.Book) (list []invoicing.Source, done func(), err error) {
	var open []*evidenceFile
	done = func() {
		for _, f := range open {
			f.Close()
		}
	}
	for _, text := range values {
		src, file, err := readAdjusted(env, text, defaultBook)
		if err != nil {
			done()
			return nil, nil, err
		}
		if list = append(list, src); file != nil {
			open = append(open, file)
		}
	}
	return list, done, nil
}

func readAdjusted(env *cmdenv.Env, text string, defaultBook *price.Book) (src invoicing.Source, _ *evidenceFile, err error) {
	files := strings.Split(text, ",")
	if len(files) != 2 && len(files) != 3 {
		return src, nil, exit.UsageError(fmt.Errorf("--adjust %q is not INVOICE,LOG or INVOICE,LOG,BOOK", text))
	}
	if len(files) == 2 && evidence.Identify(files[1]) == evidence.InvoiceEvidence {
		return readWithEvidence(env, files[0], files[1])
	}
	if src.Invoice, err = readInvoice(files[0]); err != nil {
		return src, nil, err
	}
	if src.Log, err = openLog(env, files[1]); err != nil {
		return src, nil, err
	}
	if src.Book = defaultBook; len(files) == 3 {
		src.Book, err = env.ReadBook(files[2])
	}
	return src, nil, err
}

var invoiceNumberPattern = regexp.MustCompile(`^[A-Z0-9-]+-[0-9]+$`)

// isInvoiceNumber reports whether arg has the form of an invoice number and is not a file.
func isInvoiceNumber(arg string) bool {
	_, err := os.Lstat(arg)
	return errors.Is(err, fs.ErrNotExist) && invoiceNumberPattern.MatchString(arg)
}

func readInvoice(path string) (*invoice.Invoice, error) {
	if isInvoiceNumber(path) {
		return nil, exit.LocalError(fmt.Errorf("the file of invoice %s is required", path), "write it with `creto invoice download "+path+"`")
	}
	if isPDF(path) {
		return nil, exit.LocalError(fmt.Errorf("%s is a PDF, which only shows an invoice; pass the invoice's JSON file, such as %s",
			path, strings.TrimSuffix(path, filepath.Ext(path))+".json"), "get it from the issuer, or write it with `creto invoice download NUMBER`")
	}
	text, err := textfile.Read(path, invoicing.MaxSize)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read invoice: %w", err))
	}
	inv, err := invoicing.Parse(text)
	if err != nil && invoicing.IsCreditNote(text) {
		return nil, exit.LocalError(fmt.Errorf("%s is a credit note, and not an invoice", path))
	}
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read invoice %s: %w", path, err))
	}
	return inv, nil
}

// isPDF reports whether a regular file starts as a PDF does. It reads nothing from a pipe.
func isPDF(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	const magic = "%PDF-"
	head := make([]byte, len(magic))
	_, err = f.ReadAt(head, 0)
	return err == nil && string(head) == magic
}

// createInvoice writes an invoice to a file that must not exist.
func createInvoice(path string, inv *invoice.Invoice) error {
	b, err := invoicing.Marshal(inv)
	if err != nil {
		return exit.LocalError(err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err == nil {
		_, err = f.Write(b)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return exit.LocalError(fmt.Errorf("write invoice: %w", err))
	}
	return nil
}

// replaceInvoice writes an invoice in the place of a file: the old one or the new one is there, whatever happens.
func replaceInvoice(path string, inv *invoice.Invoice) error {
	b, err := invoicing.Marshal(inv)
	if err != nil {
		return exit.LocalError(err)
	}
	if err := durable.Replace(path, b, 0o644); err != nil {
		return exit.LocalError(fmt.Errorf("write invoice: %w", err))
	}
	return nil
}
