package billing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicecsv"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
)

func newInvoiceVerifyCmd(env *cmdenv.Env) *cobra.Command {
	var files sourceFlags
	var evidencePath, events string
	var adjust, books []string
	c := &cobra.Command{
		Use: "verify INVOICE", Short: "Recompute an invoice and report any difference",
		Long: `Recompute an invoice from its evidence file, offline. The command checks that the ledger issued
exactly this document, that every billed event is in the log, and that the meter definitions, plan
fees, stored terms and wallet balances are the recorded ones. It reports the first figure that does not
match, and lists under "unchecked" what rests on the issuer's statement. INVOICE can also be the file
of a credit note.

An invoice contains only the charges that it uses. --book compares them with the whole price book.
--events lists the billed events with their times, IDs and quantities.

An auditor can pass the period's exported log and the price book. That also shows that no
event is missing, but it checks the issue record only with a connection to the cluster. If the
invoice has usage that arrived after its period, the log must reach terms.event_time.arrived.

The exit code is 14 if the invoice does not follow from the evidence, and 15 if it does but an earlier
release computed a wrong amount. Unchecked inputs do not change the exit code.`,
		Example: "  creto invoice verify INV-000001.json --evidence INV-000001.creto-invoice --trust trust.txt\n" +
			"  creto invoice verify november.json --log november.creto-complete --book prices.yaml --trust trust.txt",
		Args: cmdenv.ExactArgs("INVOICE"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if note, err := readCreditNote(args[0]); err != nil {
				return err
			} else if note != nil {
				return verifyCreditNote(c, env, note, args[0], evidencePath)
			}
			var src invoicing.Source
			var newerCluster bool // it can record usage that this release does not count
			var others []*price.Book
			if files.book, others, err = sortBooks(c.Context(), env, args[0], books); err != nil {
				return err
			}
			if files.log == "" {
				var file *evidenceFile
				if src, file, err = readWithEvidence(env, args[0], evidencePath); err != nil {
					return err
				}
				defer file.Close()
				newerCluster = file.newerCluster
				if files.book != "" { // the invoice's charges are then compared with it
					if src.Book, err = env.LoadBook(c.Context(), files.book); err != nil {
						return err
					}
				}
			} else {
				if evidencePath != "" {
					return exit.UsageError(errors.New("--evidence and --log cannot be combined"))
				}
				if src, _, err = files.read(c.Context(), env, args[0]); err != nil {
					return err
				}
				if src.Trust, err = env.ReadTrust(); err != nil {
					return err
				}
				src.Log = levelNoter{src.Log, &newerCluster}
			}
			src.Books = others
			earlier, closeEarlier, err := readEarlier(env, adjust, src.Book)
			if err != nil {
				return err
			}
			defer closeEarlier()
			r, err := newInvoicing(env).Check(c.Context(), src, earlier)
			if err != nil {
				if e, ok := errors.AsType[*invoicing.Error](err); ok && newerCluster && cmdenv.Explain(invoiceError(e)).Code == exit.Malformed {
					err = fmt.Errorf("%w; the cluster's feature level %w", err, verify.ErrNewerVersion)
				}
				return invoiceError(err)
			}
			if events != "" {
				if err := writeBilledEvents(c.Context(), env, src, events); err != nil {
					return err
				}
			}
			view := viewInvoice(args[0], r.Invoice, r.BookStatus, r.State)
			view.Unchecked = append(r.Unverified, uncheckedPDF(args[0])...)
			if !r.Wrong {
				return env.PrintObject(view)
			}
			view.Verdict = "wrong"
			wrong := fmt.Errorf("%s is unaltered, but has a wrong amount; see the warning above", args[0])
			return cmp.Or[error](env.PrintObject(view), &exit.Failure{Code: exit.Different, Err: wrong})
		},
	}
	c.Flags().StringVar(&files.log, "log", "", logUsage)
	c.Flags().StringArrayVar(&books, "book", nil, "price book file, or the ID or hash of a stored book (repeatable, if the invoice has several)")
	c.Flags().StringVar(&evidencePath, "evidence", "", "the invoice's evidence `file` (default: the .creto-invoice file beside it)")
	c.Flags().StringVar(&events, "events", "", "CSV `file` to create, with the billed events")
	c.Flags().StringArrayVar(&adjust, "adjust", nil, adjustUsage)
	return cmdenv.NoDiscovery(c)
}

// writeBilledEvents lists the events of a verified invoice in a file.
func writeBilledEvents(ctx context.Context, env *cmdenv.Env, src invoicing.Source, path string) error {
	var table bytes.Buffer
	w := invoicecsv.NewEventWriter(&table)
	if err := cmp.Or(invoicing.EachBilled(ctx, src, w.Write), w.Flush()); err != nil {
		return invoiceError(err)
	}
	return env.Output(path, table.Bytes(), true)
}

// sortBooks returns the value of --book that stands for an invoice's last book, and the books of the others.
func sortBooks(ctx context.Context, env *cmdenv.Env, path string, values []string) (last string, others []*price.Book, err error) {
	if len(values) == 0 {
		return "", nil, nil
	}
	inv, err := readInvoice(path)
	if err != nil || len(inv.AllBooks()) == 1 {
		return values[len(values)-1], nil, err
	}
	for _, value := range values {
		book, err := env.LoadBook(ctx, value)
		if err != nil {
			return "", nil, err
		}
		switch ref := invoice.RefOf(book); {
		case ref == inv.Book:
			last = value
		case slices.Contains(inv.AllBooks(), ref):
			others = append(others, book)
		default:
			return "", nil, invoiceError(&invoicing.Error{Code: invoicing.AmountMismatch, Err: fmt.Errorf("the invoice names other price books than %s; terms.charges has their hashes", value)})
		}
	}
	return last, others, nil
}

// levelNoter is a log that records whether it comes from a newer cluster.
type levelNoter struct {
	invoicing.Log
	newerCluster *bool
}

func (l levelNoter) Verify(ctx context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	report, err := l.Log.Verify(ctx, visit)
	*l.newerCluster = err == nil && report.FromNewerCluster()
	return report, err
}

// evidenceFile is an open evidence file whose signatures are verified.
type evidenceFile struct {
	*os.File
	newerCluster bool
}

// readWithEvidence loads an invoice and opens its evidence.
func readWithEvidence(env *cmdenv.Env, path, evidencePath string) (src invoicing.Source, _ *evidenceFile, err error) {
	if src.Invoice, err = readInvoice(path); err != nil {
		return src, nil, err
	}
	if evidencePath == "" {
		evidencePath = strings.TrimSuffix(path, filepath.Ext(path)) + invoicing.EvidenceExtension
		if _, err := os.Stat(evidencePath); err != nil {
			return src, nil, exit.UsageError(fmt.Errorf("%s does not exist: --evidence, or --log and --book are required", evidencePath),
				"`creto invoice run` and `creto invoice download` write evidence files")
		}
	}
	trust, err := env.ReadTrust()
	if err != nil {
		return src, nil, err
	}
	f, err := os.Open(evidencePath)
	if err != nil {
		return src, nil, exit.LocalError(fmt.Errorf("read evidence: %w", err))
	}
	proof, err := invoicing.OpenEvidence(f, src.Invoice, trust)
	if err != nil {
		return src, nil, errors.Join(invoiceError(fmt.Errorf("%s: %w", evidencePath, err)), f.Close())
	}
	src.Log, src.Book = proof, proof.Book
	return src, &evidenceFile{f, proof.Report.FromNewerCluster()}, nil
}
