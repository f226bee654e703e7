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
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ReadBook reads a YAML or JSON price book from a file, or from stdin for "-".
func (env *Env) ReadBook(path string, options ...yamlfile.Option) (*price.Book, error) {
	text, err := env.ReadText(path, yamlfile.MaxSize)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read price book: %w", err))
	}
	return ParseBook(path, text, append(options, FileWarnings(env, path))...)
}

// ReadStoredBook is ReadBook for a book that may be in force already, and so cannot be corrected.
// It only warns about a value with two readings.
func ReadStoredBook(env *Env, path string) (*price.Book, error) {
	return env.ReadBook(path, yamlfile.Lenient())
}

// ParseBook parses the text of a price book file.
func ParseBook(path string, text []byte, options ...yamlfile.Option) (*price.Book, error) {
	book, err := invoicing.ParseBook(text, options...)
	if invalid, ok := errors.AsType[*price.BookError](err); ok {
		invalid.Where = InputName(path)
	}
	return book, exit.LocalOr(err)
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
func (env *Env) LoadBook(ctx context.Context, text string, options ...yamlfile.Option) (book *price.Book, err error) {
	if IsBookFile(text) || len(env.Settings.Addrs) == 0 {
		return env.ReadBook(text, options...)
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
