package inference

import (
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/meter/money"
)

// warnFallbackPrices names the models of the calls that were reserved at a fallback price.
func warnFallbackPrices[T any](env *cmdenv.Env, calls []T, describe func(T) (model, estimateReason string)) {
	models := map[string]bool{}
	for _, call := range calls {
		if model, reason := describe(call); strings.HasPrefix(reason, money.FallbackReason) {
			models[cmdenv.Visible(model)] = true
		}
	}
	if len(models) > 0 {
		env.Infof("warning: calls of %s show an estimated cost, because the price book did not list the model", strings.Join(slices.Sorted(maps.Keys(models)), ", "))
		env.Infof("  hint: if it still does not, %s", cmdenv.AddPriceHint)
	}
}
