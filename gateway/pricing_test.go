package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

const (
	sonnetID      = "anthropic.claude-sonnet-4-5-20250929-v1:0"
	novaID        = "amazon.nova-pro-v1:0"
	accountARN    = "arn:aws:bedrock:eu-west-1:123456789012:"
	appProfileARN = accountARN + "application-inference-profile/a1b2c3"
)

// cloudPriceList returns a LiteLLM list. A model's context window is 1,000 times its input price.
func cloudPriceList() []byte {
	var entries []string
	for provider, models := range map[string]map[string]int{
		"anthropic": {"claude-sonnet-4-5": 29, "claude-sonnet-4-5-20250929": 29, "claude-opus-4-6": 49, "claude-new": 9},
		"openai":    {"gpt-4o": 24, "gpt-new": 9},
		"bedrock_converse": {
			sonnetID: 30, "global." + sonnetID: 30, "us." + sonnetID: 33, "eu." + sonnetID: 34, "us-gov." + sonnetID: 36,
			"eu.anthropic.claude-opus-4-6-v1": 55, "openai.gpt-5.1": 12,
			novaID: 8, "eu." + novaID: 10, "apac." + novaID: 9,
			"bedrock/eu-west-3/eu." + novaID: 12, "bedrock/eu-west-2/" + novaID: 11, "bedrock/us-gov-west-1/" + novaID: 13,
		},
		"vertex_ai-anthropic_models": {"vertex_ai/claude-sonnet-4-5@20250929": 30, "vertex_ai/claude-opus-4-6@default": 50},
		"vertex_ai-language-models":  {"gemini-pro": 15, "gemini-vertex-only": 5},
		"gemini":                     {"gemini/gemini-pro": 12, "gemini/gemini-flash-latest": 2, "gemini/gemini-flash-2": 3},
		"azure": {
			"azure/gpt-4o": 25, "azure/gpt-4o-2024-05-13": 50, "azure/gpt-4o-2024-11-20": 25, "azure/gpt-4o-mini": 2, "azure/global/gpt-5": 14,
			"azure/eu/gpt-4o": 27, "azure/eu/gpt-4o-2024-05-13": 55, "azure/eu/o1": 160, "azure/o1": 150, "azure/swedencentral/gpt-4o": 31,
		},
	} {
		for name, unit := range models {
			var extra string
			switch {
			case strings.HasPrefix(name, "vertex_ai/"):
				extra = `, "regional_endpoint_uplift_multiplier": 1.1`
			case name == "gemini/gemini-pro":
				extra = `, "input_cost_per_token_above_200k_tokens": 24e-9, "search_context_cost_per_query": 0.035`
			}
			entries = append(entries, fmt.Sprintf(`%q: {"litellm_provider": %q, "input_cost_per_token": %de-9, "output_cost_per_token": 0, "max_input_tokens": %[3]d000%s}`, name, provider, unit, extra))
		}
	}
	return []byte("{" + strings.Join(entries, ",") + "}")
}

func cloudPriceBook(t *testing.T) *book {
	t.Helper()
	prices, _, err := litellm.Convert(cloudPriceList(), "list", time.Unix(0, 0))
	if err != nil {
		t.Fatal(err)
	}
	return &book{Book: prices, rates: map[string]rates{}}
}

// pricedTarget takes a location as "PLATFORM [REGION [DEPLOYMENT_TYPE]]".
func pricedTarget(t *testing.T, location, model, upstream string) target {
	t.Helper()
	words := append(strings.Fields(location), "", "", "")
	c := DeploymentConfig{Name: "d", URL: "https://d.invalid", Platform: words[0], Region: words[1], DeploymentType: words[2], UpstreamModel: upstream}
	if upstream != "" {
		c.Model = model
	}
	if c.Platform == PlatformVertex {
		c.Project = "p"
	}
	if err := c.Complete(); err != nil {
		t.Fatal(err)
	}
	limits, err := litellm.ModelLimits(cloudPriceList(), c.Provider)
	if err != nil {
		t.Fatal(err)
	}
	c.AddModelLimits(limits)
	return target{deployment: &deployment{DeploymentConfig: c}, model: model}
}

func quoteText(t *testing.T, b *book, to target, api wire.API) (*quote, *wire.Error) {
	t.Helper()
	req, err := wire.Parse(api, []byte(`{"model": "m", "max_tokens": 1, "messages": [{"role": "user", "content": "hi"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	return b.quote(to, req, wire.Limits{ContextWindow: 1000})
}

func TestCloudPrices(t *testing.T) {
	b := cloudPriceBook(t)
	for _, c := range []struct {
		location, model, upstream, served string
		unit                              uint64 // billionths per input token
		region                            string // that policies see
		refusal                           string
		replaced                          bool // priced as the served model
	}{
		{location: "bedrock us-east-1", model: "us." + sonnetID, served: "claude-sonnet-4-5-20250929", unit: 33, region: "us"},
		{location: "bedrock eu-west-1", model: "eu." + sonnetID, unit: 34, region: "eu"},
		{location: "bedrock ca-central-1", model: "us." + sonnetID, unit: 33, region: "us+ca-central-1"},
		{location: "bedrock eu-west-1", model: "global." + sonnetID, unit: 30, region: "global"},
		{location: "bedrock eu-west-1", model: "eu.anthropic.claude-opus-4-6-v1", served: "claude-opus-4-6", unit: 55, region: "eu"},
		{location: "bedrock us-gov-west-1", model: "us-gov." + sonnetID, unit: 36, region: "us-gov"},
		{location: "bedrock us-gov-west-1", model: novaID, unit: 13, region: "us-gov-west-1"},
		{location: "bedrock us-gov-west-1", model: "us." + sonnetID, refusal: "add-model bedrock/us-gov-west-1/us." + sonnetID},
		{location: "bedrock ap-south-1", model: "apac." + sonnetID, refusal: "add-model apac." + sonnetID},
		{location: "bedrock ap-south-1", model: "apac." + novaID, unit: 9, region: "apac"},
		{location: "bedrock us-east-1", model: sonnetID, refusal: "add-model bedrock/us-east-1/" + sonnetID},
		{location: "bedrock us-east-1", model: novaID, unit: 8, region: "us-east-1"},
		{location: "bedrock eu-west-1", model: "openai.gpt-5.1", unit: 12, region: "eu-west-1"},
		{location: "bedrock eu-west-2", model: novaID, unit: 11, region: "eu-west-2"},
		{location: "bedrock eu-west-1", model: novaID, refusal: "depends on the region"},
		{location: "bedrock eu-west-3", model: "eu." + novaID, unit: 12, region: "eu"},
		{location: "bedrock eu-west-2", model: "eu." + novaID, refusal: "depends on the region"},
		{location: "bedrock us-east-1", model: "claude-sonnet-4-5", refusal: "no price for that name on bedrock"},
		{location: "bedrock eu-west-2", model: "us-east-1/" + novaID, refusal: "no price for that name on bedrock"},
		{location: "bedrock eu-west-1", model: "claude-sonnet-4-5", upstream: "eu." + sonnetID, served: "claude-sonnet-4-5-20250929", unit: 34, region: "eu"},
		{location: "bedrock eu-west-1", model: "eu." + sonnetID, upstream: "global." + sonnetID, unit: 30, region: "global"},
		{location: "bedrock ap-south-1", model: "claude-sonnet-4-5", upstream: "apac." + sonnetID, refusal: "add-model apac." + sonnetID},
		{location: "bedrock eu-west-2", model: "arn:aws:bedrock:eu-west-2::foundation-model/" + novaID, unit: 11, region: "eu-west-2"},
		{location: "bedrock eu-west-2", model: "arn:aws:bedrock:us-east-1::foundation-model/" + novaID, refusal: "not in the deployment's region"},
		{location: "bedrock eu-west-1", model: accountARN + "inference-profile/global." + sonnetID, served: "claude-sonnet-4-5-20250929", unit: 30, region: "global"},
		{location: "bedrock eu-west-1", model: appProfileARN, refusal: "upstream_model"},
		{location: "bedrock eu-west-1", model: accountARN + "application-inference-profile/eu." + sonnetID, refusal: "upstream_model"},
		{location: "bedrock eu-west-1", model: accountARN + "provisioned-model/a1b2c3", refusal: "upstream_model"},
		{location: "bedrock eu-west-1", model: sonnetID, upstream: accountARN + "provisioned-model/a1b2c3", unit: 30, region: "eu-west-1"},
		{location: "bedrock eu-west-1", model: "eu." + sonnetID, upstream: appProfileARN, served: "claude-sonnet-4-5-20250929", unit: 34, region: "eu"},
		{location: "bedrock eu-west-1", model: "eu." + sonnetID, upstream: appProfileARN, served: "claude-opus-4-6", unit: 55, region: "eu", replaced: true},
		{location: "bedrock eu-west-1", model: "eu." + sonnetID, upstream: appProfileARN, served: "claude-new", unit: 34, region: "eu"},
		{location: "bedrock eu-west-1", model: "eu." + sonnetID, upstream: accountARN + "default-prompt-router/r:1", served: "eu." + novaID, unit: 10, region: "eu", replaced: true},
		{location: "bedrock eu-west-1", model: "claude-sonnet-4-5", upstream: appProfileARN, refusal: "no price for that name on bedrock"},

		{location: "vertex global", model: "claude-sonnet-4-5@20250929", served: "claude-sonnet-4-5-20250929", unit: 30, region: "global"},
		{location: "vertex us-east5", model: "claude-sonnet-4-5@20250929", served: "claude-sonnet-4-5-20250929", unit: 33, region: "us-east5"},
		{location: "vertex eu", model: "claude-opus-4-6@default", served: "claude-opus-4-6", unit: 55, region: "eu"},
		{location: "vertex eu", model: "claude-opus-4-6@default", served: "claude-sonnet-4-5-20250929", unit: 33, region: "eu", replaced: true},
		{location: "vertex us-east5", model: "claude-sonnet-4-5", upstream: "claude-sonnet-4-5@20250929", unit: 33, region: "us-east5"},
		{location: "vertex us-east5", model: "claude-new", refusal: "add-model vertex_ai/claude-new"},
		{location: "vertex us-central1", model: "gemini-pro", served: "gemini-pro-002", unit: 15, region: "us-central1"},

		{location: "gemini eu", model: "gemini-pro", served: "models/gemini-pro", unit: 12, region: "global"},
		{location: "gemini", model: "gemini-flash-latest", served: "gemini-flash-2", unit: 3, region: "global", replaced: true},
		{location: "gemini", model: "gemini-pro", served: "gemini-vertex-only", unit: 12, region: "global"},
		{location: "gemini", model: "gemini-vertex-only", refusal: "add-model gemini/gemini-vertex-only"},

		{location: "azure", model: "gpt-4o", upstream: "prod", served: "gpt-4o-2024-11-20", unit: 25, region: "global"},
		{location: "azure", model: "gpt-4o", upstream: "prod", served: "gpt-4o-2024-05-13", unit: 50, region: "global", replaced: true},
		{location: "azure swedencentral global", model: "gpt-5", unit: 14, region: "global"},
		{location: "azure", model: "gpt-4o-mini", served: "gpt-4o-2024-11-20", unit: 25, region: "global", replaced: true},
		{location: "azure", model: "prod", refusal: "add-model azure/prod"},
		{location: "azure", model: "gpt-new", refusal: "add-model azure/gpt-new"},
		{location: "azure eu data_zone", model: "gpt-4o", upstream: "prod", served: "gpt-4o-2024-11-20", unit: 27, region: "eu+efta"},
		{location: "azure eu data_zone", model: "gpt-4o", upstream: "prod", served: "gpt-4o-2024-05-13", unit: 55, region: "eu+efta", replaced: true},
		{location: "azure eu data_zone", model: "gpt-4o", served: "o1-2024-12-17", unit: 160, region: "eu+efta", replaced: true},
		{location: "azure eu data_zone", model: "azure/eu/gpt-4o", upstream: "prod", unit: 27, region: "eu+efta"},
		{location: "azure us data_zone", model: "gpt-4o", refusal: "add-model azure/us/gpt-4o"},
		{location: "azure swedencentral regional", model: "gpt-4o", unit: 31, region: "swedencentral"},
		{location: "azure eastus regional", model: "gpt-4o", refusal: "add-model azure/eastus/gpt-4o"},
	} {
		name := fmt.Sprintf("%s on %s, sent as %q, served by %q", c.model, c.location, c.upstream, c.served)
		to := pricedTarget(t, c.location, c.model, c.upstream)
		q, refused := quoteText(t, b, to, wire.Messages)
		if b.prices(to) != (refused == nil) {
			t.Errorf("%s: the model list disagrees with the refusal %v", name, refused)
		}
		if c.refusal != "" || refused != nil {
			if c.refusal == "" || refused == nil || refused.Code != "model_not_priced" || !strings.Contains(refused.Message, c.refusal) {
				t.Errorf("%s: got the refusal %v, want %q", name, refused, c.refusal)
			}
			continue
		}
		r := q.reservation
		if rate, _ := money.Units(q.rates.input); r.Region != c.region || !c.replaced && rate != c.unit {
			t.Errorf("%s: reserved %d in %q, want %d in %q", name, rate, r.Region, c.unit, c.region)
		}
		u, err := b.bill(to, genai.Call{Model: c.served, Tokens: genai.Tokens{Input: 1}})
		if err != nil || u.cost != c.unit || (u.dims[kind.DimRequestedModel] != "") != c.replaced {
			t.Errorf("%s: got %+v and %v, want a cost of %d", name, u, err, c.unit)
		}
		// Evidence verifies only if the settlement repeats the reservation's names.
		if u.dims[kind.DimProvider] != r.Provider || cmp.Or(u.dims[kind.DimRequestedModel], u.dims[kind.DimModel]) != r.Model {
			t.Errorf("%s: reserved %s of %s, but settled %v", name, r.Model, r.Provider, u.dims)
		}
	}
}

func TestCloudLongContextPrice(t *testing.T) {
	b, to := cloudPriceBook(t), pricedTarget(t, "gemini", "gemini-pro", "")
	for prompt, want := range map[uint64]uint64{200_000: 12 * 200_000, 200_001: 24 * 200_001} {
		if u, err := b.bill(to, genai.Call{Model: "gemini-pro-001", Tokens: genai.Tokens{Input: prompt}}); err != nil || u.cost != want {
			t.Errorf("%d tokens: got %d and %v, want %d", prompt, u.cost, err, want)
		}
	}
}

func TestCloudSearchReservesTheFeePerPrompt(t *testing.T) {
	req, err := wire.ParseRoute(wire.GenerateContent, wire.Route{Model: "gemini-pro"}, []byte(`{"contents": [{"parts": [{"text": "hi"}]}], "tools": [{"googleSearch": {}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	q, refused := cloudPriceBook(t).quote(pricedTarget(t, "gemini", "gemini-pro", ""), req, wire.Limits{ContextWindow: 1000, DefaultOutput: 1, SearchTokens: 1})
	if refused != nil {
		t.Fatal(refused)
	}
	if q.extra.String() != "0.035" || q.reservation.Bounds[kind.GroundedPrompts] != 1 {
		t.Errorf("got a fee of %s and the bounds %v", q.extra, q.reservation.Bounds)
	}
}

func TestCloudCountNeedsNoRegionalPrice(t *testing.T) {
	b := cloudPriceBook(t)
	if _, refused := quoteText(t, b, pricedTarget(t, "bedrock eu-west-1", sonnetID, ""), wire.CountTokens); refused != nil {
		t.Error(refused)
	}
}

func TestVertexRegionNeedsRegionalPrices(t *testing.T) {
	b := cloudPriceBook(t)
	delete(b.ModelTable.Providers, cloudprice.RegionalVertex) // as an earlier importer wrote it
	for location, want := range map[string]bool{"vertex global": true, "vertex us-east5": false} {
		if got := b.prices(pricedTarget(t, location, "claude-opus-4-6@default", "")); got != want {
			t.Errorf("%s: priced is %t, want %t", location, got, want)
		}
	}
}

func TestOwnChargeAppliesOnClouds(t *testing.T) {
	b, unit := cloudPriceBook(t), price.MustParse("0.000000007")
	b.Charges = slices.Insert(b.Charges, 0, price.Charge{
		ID: "negotiated", Meter: kind.TokensInput, Where: map[string][]string{kind.DimModel: {"gpt-4o", sonnetID}}, Tiers: []price.Tier{{Price: &unit}},
	})
	for _, c := range []struct{ location, model, served string }{
		{"azure eu data_zone", "gpt-4o", "gpt-4o-2024-05-13"},
		{"azure eastus regional", "gpt-4o", ""},
		{"bedrock eu-west-1", sonnetID, "claude-sonnet-4-5-20250929"},
	} {
		if u, err := b.bill(pricedTarget(t, c.location, c.model, ""), genai.Call{Model: c.served, Tokens: genai.Tokens{Input: 1}}); err != nil || u.cost != 7 {
			t.Errorf("%+v: got %+v and %v, want a cost of 7", c, u, err)
		}
	}
}

func TestCloudModelLimits(t *testing.T) {
	for _, c := range []struct {
		location, model, upstream string
		window                    uint64
	}{
		{"bedrock eu-west-1", "eu." + sonnetID, "", 34_000},
		{"bedrock eu-west-1", accountARN + "inference-profile/eu." + sonnetID, "", 34_000},
		{"bedrock eu-west-1", "jp." + sonnetID, "", 30_000},
		{"bedrock eu-west-1", "sonnet", "eu." + sonnetID, 34_000},
		{"bedrock eu-west-1", "eu." + sonnetID, appProfileARN, 34_000},
		{"vertex us-east5", "opus", "claude-opus-4-6@default", 50_000},
		{"gemini", "models/gemini-pro", "", 12_000},
		{"azure", "gpt-5", "gpt-4o", 14_000},
	} {
		to := pricedTarget(t, c.location, c.model, c.upstream)
		if got := to.listedLimit(to.ContextWindows); got != c.window {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestSignedOpenAIEndpointReportsProfileRegion(t *testing.T) {
	c := DeploymentConfig{Credentials: "aws", Region: "frankfurt"}
	c.AWS.Region = "eu-central-1"
	for model, want := range map[string]string{"global.openai.gpt-5.1": "global", "openai.gpt-5.1": "frankfurt"} {
		if got := (target{deployment: &deployment{DeploymentConfig: c}, model: model}).policyRegion(); got != want {
			t.Errorf("%s: got %q, want %q", model, got, want)
		}
	}
}

func TestDeploymentTypeIsChecked(t *testing.T) {
	for _, c := range []struct{ platform, region, deploymentType, want string }{
		{"bedrock", "us-east-1", "global", "needs platform: azure"},
		{"azure", "eastus", "", "needs deployment_type"},
		{"azure", "eu", "DataZoneStandard", "is not global, data_zone or regional"},
		{"azure", "swedencentral", "data_zone", "needs the zone as region"},
		{"azure", "eu", "regional", "an Azure region"},
	} {
		d := DeploymentConfig{Platform: c.platform, Region: c.region, DeploymentType: c.deploymentType}
		if err := d.checkPricing(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
