package litellm

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/price"
)

// familyHosts are the prefixes of the vendors and clouds. Resellers get no fallback prices, because
// they spell versions in their own ways.
var familyHosts = []string{"anthropic", "azure", "azure_ai", "bedrock", "bedrock_mantle", "gemini", "openai", "vertex_ai"}

// AddFallbackPrices gives each model family in a result of Convert a fallback price, at twice the
// price of its newest model.
func AddFallbackPrices(book *price.Book) error {
	table := *book.ModelTable
	table.Families = table.FindFamilies(price.Int(2), func(name string) bool {
		host, _, prefixed := strings.Cut(name, "/")
		return !prefixed || slices.Contains(familyHosts, host)
	})
	return book.SetModels(&table)
}
