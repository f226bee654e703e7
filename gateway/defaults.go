package gateway

import (
	"reflect"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/gateway/guardrail"
	"github.com/creto-systems/creto/internal/textfile"
)

// DefaultDeployment returns the defaults that an explicit false, 0 or "" overrides.
func DefaultDeployment() *DeploymentConfig {
	return &DeploymentConfig{
		CountTokens:    true,
		FitOutput:      true,
		ForwardUnknown: true,
		HostedSearch:   true,
		ImageTokens:    50_000, // above the largest known image, 48,169 tokens
		LimitField:     "auto",
		OwnModelsOnly:  true,
		SearchTokens:   20_000,
		UnbilledErrors: true,
	}
}

// applyDefaults fills in the settings that the file omits.
func (c *Config) applyDefaults(file []byte) error {
	text, err := textfile.Decode("", file)
	if err != nil {
		return err
	}
	var written struct{ Deployments []map[string]any }
	if err := yaml.Unmarshal(text, &written); err != nil {
		return err
	}
	defaults := reflect.ValueOf(DefaultDeployment()).Elem()
	next := 0
	for _, keys := range written.Deployments {
		if keys == nil { // the decoder skipped this empty entry
			continue
		}
		d := &c.Deployments[next]
		if _, ok := keys["guardrail"]; ok && d.Guardrail == nil {
			d.Guardrail = new(guardrail.Config) // Complete refuses it, so that prompts do not go unchecked by mistake
		}
		next++
		for field, value := range defaults.Fields() {
			if !value.IsZero() && keys[field.Tag.Get("yaml")] == nil {
				reflect.ValueOf(d).Elem().FieldByIndex(field.Index).Set(value)
			}
		}
	}
	return nil
}
