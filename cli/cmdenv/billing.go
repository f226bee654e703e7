package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// A BookFile is a price book with the text that it was read from.
type BookFile struct {
	Book *price.Book
	path string
	text []byte
}

// ReadBookFile reads a YAML or JSON price book from a file, or from stdin for "-".
func (env *Env) ReadBookFile(path string) (BookFile, error) {
	text, err := env.ReadText(path, yamlfile.MaxSize)
	if err != nil {
		return BookFile{}, exit.LocalError(fmt.Errorf("read price book: %w", err))
	}
	return ParseBookFile(path, text)
}

// ReadBook is ReadBookFile for a book that a cluster has, or that is only shown.
func (env *Env) ReadBook(path string) (*price.Book, error) {
	f, err := env.ReadBookFile(path)
	return f.Book, err
}

// ParseBookFile parses the text of a price book file.
func ParseBookFile(path string, text []byte) (f BookFile, err error) {
	f = BookFile{path: path, text: text}
	f.Book, err = invoicing.ParseBook(text)
	return f, f.explain(err)
}

// CheckOffline applies the rules for a new book with the standard meters.
func (f BookFile) CheckOffline() error {
	return f.explain(invoicing.CheckNewBook(f.text, limits.StandardMeters))
}

// CheckIn applies the rules for a new book, unless the tenant has approved this one.
func (f BookFile) CheckIn(ctx context.Context, cl *creto.Client, tenant nhi.ID) error {
	return f.explain(invoicing.CheckUnlessApproved(ctx, cl, tenant, f.Book, f.text))
}

func (f BookFile) explain(err error) error {
	if invalid, ok := errors.AsType[*price.BookError](err); ok {
		invalid.Where = InputName(f.path)
		return exit.LocalError(err)
	}
	return err
}

// LoadBookToPrice is LoadBook for a book that will price a tenant's usage. A file must pass CheckIn.
func (env *Env) LoadBookToPrice(ctx context.Context, text string) (*price.Book, error) {
	if !IsBookFile(text) || len(env.Settings.Addrs) == 0 || env.Settings.Tenant.IsZero() {
		return env.LoadBook(ctx, text)
	}
	f, err := env.ReadBookFile(text)
	if err != nil {
		return nil, err
	}
	return f.Book, env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		return f.CheckIn(ctx, cl, nhi.ID(tenant))
	})
}

// IsBookID reports whether a --book value is a book's ID, and not a file, a path or a hash.
func IsBookID(text string) bool {
	_, isHash := parseBookHash(text)
	return !isHash && !IsBookFile(text)
}

// IsBookFile reports whether text names a price book file, as opposed to a stored book.
func IsBookFile(text string) bool {
	if info, err := os.Stat(text); text == "" || text == "-" || err == nil && !info.IsDir() {
		return true
	}
	return strings.ContainsRune(text, os.PathSeparator) || slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(text))
}

func parseBookHash(text string) (hash nhi.Digest, ok bool) {
	_, err := DecodeHex(hash[:], text)
	return hash, err == nil
}

// LoadBook reads a price book from a file, or from the cluster by its hash or ID. An ID selects the
// version that is in force now.
func (env *Env) LoadBook(ctx context.Context, text string) (book *price.Book, err error) {
	if IsBookFile(text) || len(env.Settings.Addrs) == 0 {
		return env.ReadBook(text)
	}
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		hash, ok := parseBookHash(text)
		if !ok {
			if hash, err = invoicing.FindBook(ctx, cl, nhi.ID(tenant), text); err != nil {
				return err
			}
		}
		book, err = pricebook.FetchBook(ctx, cl, nhi.ID(tenant), hash)
		return err
	})
	if IsBookUnavailable(err) {
		return nil, exit.LocalError(err, "pass an existing file, or an ID or SHA-256 from `creto price books`")
	}
	return book, err
}

// IsBookUnavailable reports whether the cluster has no single matching price book, or lacks its text.
func IsBookUnavailable(err error) bool {
	return errors.As(err, new(*invoicing.Error)) || errors.As(err, new(*pricebook.NotStoredError))
}

// StoreBook uploads a proposed price book, and prints a warning if the cluster refuses it.
func StoreBook(ctx context.Context, env *Env, signer invoicing.Submitter, book *price.Book) (stored bool) {
	err := invoicing.StoreBook(ctx, signer, book)
	if err != nil {
		env.Infof("warning: the cluster has the hash of book %q but not its prices, so keep the file: %s", book.ID, Explain(err).Text())
		env.Infof("  hint: run `creto price publish FILE` to retry")
	}
	return err == nil
}

// AddPriceHint says how to replace a family's fallback price with a model's real price.
const AddPriceHint = "an admin adds the real price with `creto setup`, the console's Models page or `creto price add-model NAME --from LIST`; reports then use it from the model's first call"

// WarnCeilingIDs reports that these ceiling charges and fallback prices priced usage.
func WarnCeilingIDs(env *Env, ceilings []string) {
	if slices.ContainsFunc(ceilings, price.IsEstimate) {
		env.Infof("warning: the cost is estimated: a model that the price book does not list has its family's fallback price")
		env.Infof("  hint: `creto inference calls --all` names the model; %s", AddPriceHint)
	}
	for _, id := range slices.DeleteFunc(slices.Clone(ceilings), price.IsEstimate) {
		env.Infof("warning: usage that matches no specific charge was charged at the ceiling %q; add its model or dimensions to the book", id)
	}
}

// CustomerError adds the exit code and hint to a refused customer update.
func CustomerError(err error) error {
	if !errors.Is(err, invoicing.ErrDropsPersonalData) {
		return err
	}
	return &exit.Failure{Code: exit.Refused, Err: err, Hints: []string{"use a read token whose role has event.addenda; `creto role show` lists the roles"}}
}
