package spec

import (
	"net/url"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/setup/nodeupdate"
)

// LimitsFile is the name of the price list in a node's directory, where it gives the models' limits.
const LimitsFile = "model-limits.json"

// Include copies a file that the description names to a host, and returns its name there.
type Include func(name, source string) string

// GatewayConfig returns gateway.yaml. It copies only the keys that the description has, because
// even a false or a 0 would override a default.
//
// The defaults that it states change nothing here. They keep the file as release 0.8 wrote it, so
// that an upgrade needs no second restart, and a node that is rolled back routes as before.
func (f *File) GatewayConfig(haveLimits bool, include Include) ([]byte, error) {
	var written struct{ Providers []map[string]any }
	if err := yaml.Unmarshal(f.text, &written); err != nil {
		return nil, err
	}
	deployments := slices.DeleteFunc(written.Providers, func(d map[string]any) bool { return d == nil })
	for i, p := range f.Providers {
		d, prefix := deployments[i], nodeupdate.ProviderPrefix+url.QueryEscape(p.Name)
		p.addDefaults(d)
		if p.KeyFile != "" {
			d["key_file"] = include(prefix+".key", p.KeyFile)
		}
		if google, ok := d["google"].(map[string]any); ok && p.Google.CredentialsFile != "" {
			google["credentials_file"] = include(prefix+".json", p.Google.CredentialsFile)
		}
		if guardrail, ok := d["guardrail"].(map[string]any); ok && p.Guardrail.KeyFile != "" {
			guardrail["key_file"] = include(prefix+".guardrail", p.Guardrail.KeyFile)
		}
		if p.ModelLimits != "" {
			d["model_limits"] = include(prefix+".limits", p.ModelLimits)
		} else if haveLimits {
			d["model_limits"] = LimitsFile
		}
	}
	config := map[string]any{"price_book": PriceBookID, "admission": f.Admission, "defaults": "recommended", "deployments": deployments}
	if len(f.Providers) == 0 {
		config["no_provider"] = true
	}
	if f.LabelRepositories {
		config["label_repositories"] = true
	}
	return yamlfile.MarshalConfig(config)
}
