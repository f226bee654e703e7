package providerfile

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lib/table"
)

var (
	focusScope = []string{"SubAccountId", "RegionId", "ResourceId", "SkuId", "SkuPriceId", "ChargeCategory", "ChargeClass", "Tags"}
	// focusMeters name what was metered: in FOCUS 1.1, and in Azure's and AWS's own columns.
	focusMeters = []string{"SkuMeter", "x_SkuMeterName", "x_UsageType"}
)

// focus is a cloud's bill in the FinOps Open Cost and Usage Specification.
var focus = layout{
	Format:  Format{Name: "FOCUS"},
	markers: []string{"BilledCost", "ChargePeriodStart"},
	columns: withText(slices.Concat(focusScope, focusMeters, []string{"ProviderName", "ServiceProviderName", "x_SkuMeterCategory"}),
		required("ChargePeriodStart", table.Time), required("ChargePeriodEnd", table.Time), required("BilledCost", table.Number),
		required("BillingCurrency", table.Text), required("ServiceName", table.Text), required("ChargeDescription", table.Text)),
	record: focusRecord,
}

func focusRecord(r *row) Record {
	service := r.value("ServiceName")
	r.provider = modelProvider(strings.ToLower(service+" "+r.Text("x_SkuMeterCategory")), cmp.Or(r.value("ProviderName"), r.value("ServiceProviderName")))
	if r.provider == "" || strings.EqualFold(r.Text("ChargeCategory"), "Tax") {
		return r.omit(errSkip)
	}
	description, meter := r.value("ChargeDescription"), cmp.Or(r.value(focusMeters[0]), r.value(focusMeters[1]), r.value(focusMeters[2]))
	model := cmp.Or(modelIn(service), modelIn(meter), modelIn(description))
	switch {
	case model != "":
	case r.provider == "bedrock":
		model = bedrockModel(service, r.Text("ResourceId"), meter, description)
	case strings.HasPrefix(r.provider, "azure"):
		model = azureModel(meter, description)
	}
	// These services also charge for training, hosting and storage.
	openAI := openAIModel.MatchString(model) || strings.Contains(service+description, "OpenAI")
	if model == "" && !openAI && !strings.Contains(strings.ToLower(meter+description), "token") {
		return r.omit(errSkip)
	}
	if r.provider == "azure" && !openAI {
		r.provider = "azure_ai"
	}
	record := r.period("ChargePeriodStart", "ChargePeriodEnd")
	record.Model, record.Item = model, cmp.Or(description, meter, service)
	record.Scope = r.scope(focusScope...) + "|" + service + "|" + meter + "|" + description
	record.HasCost, record.Cost, record.Currency = true, r.cost("BilledCost", wholeUnits), r.currency("BillingCurrency")
	return record
}

var (
	azureService = regexp.MustCompile(`azure openai|azure ai|foundry|cognitive services`)
	openAIModel  = regexp.MustCompile(`^(gpt-|o\d|text-embedding)`)
)

// modelProvider returns the provider of a lower-case service that serves models, or "".
func modelProvider(service, cloud string) string {
	switch {
	case strings.Contains(service, "bedrock"):
		return "bedrock"
	case strings.Contains(service, "vertex ai"), strings.Contains(service, "agent platform"):
		return "vertex_ai"
	case strings.Contains(service, "gemini api"), strings.Contains(service, "generative language"):
		return "gemini"
	case strings.Contains(service, "claude") && strings.Contains(strings.ToLower(cloud), "google"): // each model is a service
		return "vertex_ai"
	case azureService.MatchString(service):
		return "azure"
	}
	return ""
}
