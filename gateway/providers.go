package gateway

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
)

// providerHosts maps hosts to the names of their providers in LiteLLM's price list.
var providerHosts = map[string]string{
	"api.anthropic.com":                 "anthropic",
	"api.openai.com":                    "openai",
	"generativelanguage.googleapis.com": "gemini",
	"api.cerebras.ai":                   "cerebras",
	"api.deepinfra.com":                 "deepinfra",
	"api.deepseek.com":                  "deepseek",
	"api.fireworks.ai":                  "fireworks_ai",
	"api.groq.com":                      "groq",
	"api.mistral.ai":                    "mistral",
	"api.moonshot.ai":                   "moonshot",
	"api.perplexity.ai":                 "perplexity",
	"api.together.ai":                   "together_ai",
	"api.together.xyz":                  "together_ai",
	"api.x.ai":                          "xai",
	"openrouter.ai":                     "openrouter",
}

var knownProviders = slices.Collect(maps.Values(providerHosts))

// IsKnownProvider reports whether the gateway knows which models a provider serves.
func IsKnownProvider(name string) bool { return slices.Contains(knownProviders, name) }

// HostProvider returns the provider that the deployment's URL belongs to, or "".
func (d *DeploymentConfig) HostProvider() string {
	u, err := url.Parse(strings.ToLower(d.URL))
	if err != nil {
		return ""
	}
	if _, regional := cloudprice.ParseOpenAIHost(d.URL); regional {
		return "openai"
	}
	if strings.HasSuffix(u.Hostname(), ".openai.azure.com") {
		return PlatformAzure
	}
	return providerHosts[strings.TrimSuffix(u.Hostname(), ".")]
}

// routingProvider returns the provider whose models the deployment serves, or "" if that is unknown.
func (d *DeploymentConfig) routingProvider() string {
	return cmp.Or(d.HostProvider(), d.Provider, d.priceEndpoint().Platform)
}

// UnknownProviders returns the indexes of the deployments that can get prompts meant for another
// server, because nothing says which models they serve. The settings must be complete.
func UnknownProviders(deployments []DeploymentConfig) (indexes []int) {
	for i, d := range deployments {
		competes := func(other DeploymentConfig) bool {
			sharesAPI := slices.ContainsFunc(d.APIs, func(api string) bool { return slices.Contains(other.APIs, api) })
			return other.Model == "" && other.URL != d.URL && sharesAPI && other.routingProvider() == ""
		}
		if d.Model == "" && d.routingProvider() == "" && slices.ContainsFunc(deployments, competes) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// ErrUnknownProvider describes a deployment that [UnknownProviders] returns.
var ErrUnknownProvider = errors.New("its url does not say whose models it serves, so it can get prompts meant for another provider; " +
	"add provider (such as anthropic or openai), or model for a self-hosted model")

// openAIName matches the names of OpenAI's models at OpenAI.
var openAIName = regexp.MustCompile(`^(ft:|gpt-[0-9]|o[0-9]|chatgpt-|codex-|text-embedding-(3|ada))`)

// An ownership says whether a model is among those of a deployment's provider.
type ownership int

const (
	unknownModel ownership = iota
	ownModel
	foreignModel
)

// maker returns the provider that serves the target's model under that plain name, or "".
func (t target) maker() string {
	switch name := strings.TrimPrefix(t.model, "models/"); {
	case strings.Contains(name, "/"):
		return ""
	case t.atMaker && strings.HasPrefix(name, "claude-") && strings.ContainsAny(name, "@:"):
		return "a cloud"
	case strings.HasPrefix(name, "claude-"):
		return "anthropic"
	case strings.HasPrefix(name, "gemini-"):
		return "gemini"
	case t.ListedProviders[name] != "":
		return strings.TrimPrefix(t.ListedProviders[name], "text-completion-")
	case openAIName.MatchString(name):
		return "openai"
	}
	return ""
}

func (b *book) ownership(t target) ownership {
	maker := t.maker()
	switch {
	case t.provider == "" && b.listsAsSelfHosted(t.model):
		return foreignModel
	case t.provider == "":
		return unknownModel
	case t.provider == maker, t.provider == PlatformAzure && maker == "openai", b.listsUnder(t.provider, t.model):
		return ownModel
	case t.provider == PlatformAzure && (maker == "anthropic" || maker == "gemini"):
		return foreignModel
	case t.priceEndpoint().Platform != "": // pricing refuses a name that the cloud does not have
		if b.prices(t) && (maker != "" || b.tableLists(t.model)) {
			return ownModel
		}
		return unknownModel
	case !IsKnownProvider(t.provider), t.provider == "openrouter": // a proxy can serve any name
		return unknownModel
	case !t.atMaker && strings.HasPrefix(t.model, t.provider+"/"): // a proxy's spelling
		return unknownModel
	case maker == "anthropic" && !t.atMaker && !t.OwnModelsOnly && strings.Contains(t.URL+"/", "/anthropic/"):
		return unknownModel // such an endpoint answers Claude's names with a model of its own
	case maker != "", t.atMaker && t.provider == "anthropic", b.listsElsewhere(t.model):
		return foreignModel
	}
	return unknownModel
}

// tableEntry returns the names that share a model's entry in the book's table, and whether any provider
// has a model of that name.
func (b *book) tableEntry(name string) (names []string, listed bool) {
	if b.ModelTable == nil {
		return nil, false
	}
	m, listed := b.ModelTable.Lookup("", name)
	if m == nil {
		return nil, listed
	}
	return m.Names, true
}

func (b *book) tableLists(model string) bool {
	_, listed := b.tableEntry(model)
	return listed
}

// listsUnder reports whether the book has an entry PROVIDER/MODEL.
func (b *book) listsUnder(provider, model string) bool {
	full := provider + "/" + model
	names, _ := b.tableEntry(full)
	return slices.Contains(names, full)
}

// listsElsewhere reports whether the book knows a model only with some provider's prefix.
func (b *book) listsElsewhere(model string) bool {
	names, listed := b.tableEntry(model)
	return listed && (strings.Contains(model, "/") || !slices.Contains(names, model))
}

// listsAsSelfHosted reports whether the book prices a model only as PROVIDER/MODEL, and either for free
// or under a provider that is no known vendor. Such a price outlasts the deployment for which it was added.
func (b *book) listsAsSelfHosted(model string) bool {
	names, _ := b.tableEntry(model)
	var listed, sold bool
	for _, name := range names {
		if name == model {
			return false
		}
		if provider, rest, _ := strings.Cut(name, "/"); rest == model {
			listed, sold = true, sold || IsKnownProvider(provider) || IsPlatform(provider)
		}
	}
	if !listed || !sold {
		return listed
	}
	rate, err := money.UnitPrice(b.Book, kind.TokensInput, map[string]string{kind.DimModel: model})
	return err == nil && rate.Sign() == 0
}

// servers removes the members without a model that would only receive the prompt. With
// own_models_only: false, a member stays if it could be the proxy or fallback that its operator intended.
func (b *book) servers(members []member) []member {
	hasOwner := slices.ContainsFunc(members, func(m member) bool { return m.Model == "" && b.ownership(m.target) == ownModel })
	return slices.DeleteFunc(members, func(m member) bool {
		if m.Model != "" {
			return false
		}
		switch b.ownership(m.target) {
		case foreignModel:
			return hasOwner || m.OwnModelsOnly || m.atMaker
		case unknownModel:
			return hasOwner && m.OwnModelsOnly
		}
		return false
	})
}
