package billing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/pricesheet"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/price"
)

func hasTableExtension(path string) bool {
	return slices.Contains([]string{".csv", ".tsv"}, strings.ToLower(filepath.Ext(path)))
}

// maxSheetDownload is the size limit of a spreadsheet at a URL, in bytes.
const maxSheetDownload = 32 << 20

func openSheet(ctx context.Context, env *cmdenv.Env, source string) (io.ReadCloser, error) {
	if !cmdenv.IsURL(source) {
		return env.Open(source)
	}
	text, err := cmdenv.ReadSource(ctx, env, source, maxSheetDownload)
	return io.NopCloser(bytes.NewReader(text)), err
}

// importCSV converts a spreadsheet's price list to a book, and reports what it skipped or assumed.
func importCSV(ctx context.Context, env *cmdenv.Env, path, id string, effective time.Time, o pricesheet.Options) (*price.Book, error) {
	f, err := openSheet(ctx, env, path)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("read price list: %w", err))
	}
	defer f.Close()
	list, err := pricesheet.Read(cmdenv.SourceName(path), f, o)
	if errors.Is(err, pricesheet.ErrCurrency) {
		return nil, exit.LocalError(fmt.Errorf("read price list: %w", err), "a book has one currency; set it with --currency")
	}
	if err != nil {
		return nil, cmdenv.TableError(fmt.Errorf("read price list: %w", err))
	}
	for _, note := range list.Notes {
		env.Infof("%s", note)
	}
	return &price.Book{ID: id, Currency: o.Currency, Effective: effective, Charges: list.Charges}, nil
}
