package gateway

import (
	"cmp"
	"reflect"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/gateway/guardrail"
	"github.com/creto-systems/creto/internal/textfile"
)

const recommendedDefaults = "recommended"

// RecommendedDeployment returns the settings of `defaults: recommended`, which `creto dev` uses too.
// A deployment must ask for them, because they would change how an existing file behaves.
func RecommendedDeployment() *DeploymentConfig {
	return &DeploymentConfig{
		Defaults:       recommendedDefaults,
		CountTokens:    true,
		FitOutput:      true,
		ForwardUnknown: true,
		ImageTokens:    50_000, // above the largest known image, 48,169 tokens
		LimitField:     "auto",
		SearchTokens:   20_000,
		Timeout:        time.Hour, // the longest call that Anthropic's clients expect
		UnbilledErrors: true,
	}
}

// recommended reports whether the deployment has `defaults: recommended`.
func (d *DeploymentConfig) recommended() bool { return d.Defaults == recommendedDefaults }

// applyDefaults fills in the recommended settings that the file omits. It needs the file's keys,
// because an explicit false or 0 overrides a default.
func (c *Config) applyDefaults(file []byte) error {
	text, err := textfile.Decode("", file)
	if err != nil {
		return err
	}
	var written struct{ Deployments []map[string]any }
	if err := yaml.Unmarshal(text, &written); err != nil {
		return err
	}
	defaults := reflect.ValueOf(RecommendedDeployment()).Elem()
	next := 0
	for _, keys := range written.Deployments {
		if keys == nil { // the decoder skipped this empty entry
			continue
		}
		d := &c.Deployments[next]
		if _, ok := keys["guardrail"]; ok && d.Guardrail == nil {
			d.Guardrail = new(guardrail.Config) // Complete refuses it, so that prompts do not go unchecked by mistake
		}
		d.Defaults = cmp.Or(d.Defaults, c.Defaults)
		if next++; !d.recommended() {
			continue
		}
		for field, value := range defaults.Fields() {
			if keys[field.Tag.Get("yaml")] == nil {
				reflect.ValueOf(d).Elem().FieldByIndex(field.Index).Set(value)
			}
		}
	}
	c.Defaults = "" // a reload takes it from the deployments
	return nil
}
