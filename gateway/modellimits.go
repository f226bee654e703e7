package gateway

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/internal/textfile"
)

// LoadModelLimits adds the limits from the file that model_limits names, if it names one.
func (d *DeploymentConfig) LoadModelLimits() error {
	if d.ModelLimits == "" {
		return nil
	}
	text, err := textfile.Read(d.ModelLimits, litellm.MaxSize)
	if err != nil {
		return fmt.Errorf("model_limits: %w", err)
	}
	limits, err := litellm.ModelLimits(text, d.Provider)
	if err == nil && len(limits) == 0 {
		err = errors.New("no model has max_input_tokens or max_output_tokens; expected LiteLLM's model_prices_and_context_window.json")
	}
	if err != nil {
		return fmt.Errorf("model_limits: %s: %w", d.ModelLimits, err)
	}
	d.AddModelLimits(limits)
	return nil
}

// AddModelLimits fills in ContextWindows, MaxOutputs and ListedProviders. Existing limits are kept.
func (d *DeploymentConfig) AddModelLimits(limits map[string]litellm.Limits) {
	add := func(to *map[string]uint64, model string, n uint64) {
		if _, set := (*to)[model]; set || n == 0 {
			return
		}
		if *to == nil {
			*to = map[string]uint64{}
		}
		(*to)[model] = n
	}
	d.ListedProviders = map[string]string{}
	for model, l := range limits {
		if l.Provider != "" {
			d.ListedProviders[model] = l.Provider
		}
		add(&d.ContextWindows, model, l.Input)
		add(&d.MaxOutputs, model, l.Output)
	}
}
