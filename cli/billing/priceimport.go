package billing

import (
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/price"
)

// readLiteLLM converts the LiteLLM price list in a file or at a URL. The notes say what it left out.
func readLiteLLM(ctx context.Context, env *cmdenv.Env, source, id string, effective time.Time) (_ *price.Book, notes []string, _ error) {
	text, err := cmdenv.ReadSource(ctx, env, source, litellm.MaxSize)
	if err != nil {
		return nil, nil, exit.LocalError(fmt.Errorf("read price list: %w", err))
	}
	if err := yamlfile.CheckJSON(text); err != nil {
		return nil, nil, exit.LocalError(fmt.Errorf("read price list: %s: %w", cmdenv.SourceName(source), err),
			"expected LiteLLM's JSON model map; for a spreadsheet, pass --from csv to `creto price import`")
	}
	book, notes, err := litellm.Convert(text, id, effective)
	if err != nil {
		return nil, nil, exit.LocalError(fmt.Errorf("read %s: %w", cmdenv.SourceName(source), err))
	}
	return book, notes, nil
}

// importLiteLLM converts LiteLLM's price list to a book, and reports what it left out.
func importLiteLLM(ctx context.Context, env *cmdenv.Env, path, id, currency string, effective time.Time, fallbacks bool) (*price.Book, error) {
	book, notes, err := readLiteLLM(ctx, env, path, id, effective)
	if err != nil {
		return nil, err
	}
	if book.Currency != currency {
		return nil, exit.UsageError(fmt.Errorf("the list's prices are in %s, and --currency %s would not convert them", book.Currency, currency),
			"omit --currency, or convert the prices in a CSV list and import that")
	}
	for _, note := range notes {
		env.Infof("not imported: %s", note)
	}
	if fallbacks {
		if err := litellm.AddFallbackPrices(book); err != nil {
			return nil, exit.LocalError(err)
		}
		if !book.HasFamilies() {
			env.Infof("warning: the book has no fallback prices, because the list has no Claude, GPT or Gemini model with a version")
		}
	}
	return book, nil
}
