package providerfile

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/table"
)

var (
	focusScope = []string{"SubAccountId", "RegionId", "ResourceId", "SkuId", "SkuPriceId", "ChargeCategory", "ChargeClass", "Tags"}
	// focusMeters name what was metered: in FOCUS 1.1, and in Azure's and AWS's own columns.
	focusMeters   = []string{"SkuMeter", "x_SkuMeterName", "x_UsageType"}
	focusOptional = []string{
		"ProviderName", "ServiceProviderName", "PublisherName", "ServiceSubcategory", "x_SkuMeterCategory",
		"x_BilledCostInUsd", "x_CurrencyConversionRate", "x_BillingExchangeRate",
		"EffectiveCost", "x_EffectiveCostInUsd", "PricingCurrency", "x_PricingCurrency",
	}
	// revisedColumn matches the columns that a later export of the same charge can change.
	revisedColumn = regexp.MustCompile(`(?i)(cost|price|quantity|rate|amount|percent|savings)(inusd|date)?$|` +
		`invoice(detail)?id|discounts|credits|ingestiontime|lastupdated`)
)

// focus is a cloud's bill in the FinOps Open Cost and Usage Specification.
var focus = layout{
	Format:  Format{Name: "FOCUS"},
	markers: []string{"BilledCost", "ChargePeriodStart"},
	columns: withText(slices.Concat(focusScope, focusMeters, focusOptional),
		required("ChargePeriodStart", table.Time), required("ChargePeriodEnd", table.Time), required("BilledCost", table.Number),
		required("BillingCurrency", table.Text), required("ServiceName", table.Text), required("ChargeDescription", table.Text)),
	record: focusRecord,
}

func focusRecord(r *row) Record {
	service, cloud := r.value("ServiceName"), cmp.Or(r.value("ProviderName"), r.value("ServiceProviderName"))
	description, meter := r.value("ChargeDescription"), cmp.Or(r.value(focusMeters[0]), r.value(focusMeters[1]), r.value(focusMeters[2]))
	category := strings.ToLower(r.Text("ChargeCategory"))
	r.provider = modelProvider(strings.ToLower(service+" "+r.Text("x_SkuMeterCategory")), cloud)
	if r.provider == "" && !r.v1 {
		r.provider = marketplaceProvider(r, service, meter, description)
	}
	record := Record{Service: service, Item: cmp.Or(description, meter, service)}
	// An unreadable amount is an error only in a row that counts.
	trial := *r
	record.Cost, record.Currency = trial.cost("BilledCost", wholeUnits), trial.currency("BillingCurrency")
	usdColumn := "x_BilledCostInUsd"
	if record.Cost == 0 && r.provider != "" && r.value("EffectiveCost") != "" && !r.v1 { // prepaid usage
		record.Cost, usdColumn = trial.cost("EffectiveCost", wholeUnits), "x_EffectiveCostInUsd"
	}
	record.HasCost = trial.err == nil

	var calls bool
	record.Model, calls = chargedModel(r, service, meter, description)
	switch {
	case category == "tax":
		record.Skip = SkipTax
	case r.provider == "", !calls && azureTool.MatchString(service+" "+description):
		record.Skip = SkipOtherService
	case record.Cost < 0 && (!calls || !r.v1): // it would hide usage of the same amount
		record.Skip = SkipCredit
	case !calls && record.HasCost && record.Cost == 0:
		record.Skip = SkipNoUsage
	case !calls:
		record.Skip = SkipModelCharge
	default:
		r.check(trial.err)
	}
	if record.Skip != "" && (record.Skip != SkipModelCharge || r.v1) {
		return record
	}
	period := r.period("ChargePeriodStart", "ChargePeriodEnd")
	record.Start, record.End = period.Start, period.End
	record.Scope = r.scope(focusScope...) + "|" + service + "|" + meter + "|" + description
	if r.v1 {
		return record
	}
	record.Scope += otherColumns(r)
	record.USD = dollars(*r, &record, usdColumn)
	// A monthly fee cannot be divided among days.
	if (category == "purchase" || record.Model == AllClaude) && record.End.Sub(record.Start) > 25*time.Hour {
		record.Skip = SkipModelCharge
	}
	return record
}

// chargedModel returns the model of a charge, if it names one, and whether it is for model calls.
func chargedModel(r *row, service, meter, description string) (model string, calls bool) {
	if r.provider == "" || r.provider == otherVendor {
		return "", false
	}
	model = cmp.Or(modelIn(service), modelIn(meter), modelIn(description))
	switch {
	case model != "":
	case r.provider == "bedrock":
		model = bedrockModel(service, r.Text("ResourceId"), meter, description)
	case strings.HasPrefix(r.provider, "azure"):
		model = azureModel(meter, description)
	}
	if !r.v1 {
		model = refineModel(model, service+" "+r.value("PublisherName"), meter, description)
	}
	openAI := openAIModel.MatchString(model) || strings.Contains(service+description, "OpenAI")
	if r.provider == "azure" && !openAI {
		r.provider = "azure_ai"
	}
	// These services also charge for training, hosting and storage.
	return model, model != "" || openAI || strings.Contains(strings.ToLower(meter+description), "token")
}

// otherColumns returns a digest of the identifying columns that are not in focusScope.
func otherColumns(r *row) string {
	sum := sha256.New()
	for _, column := range slices.Concat(focusMeters, r.others) {
		if value := r.value(column); value != "" {
			fmt.Fprintf(sum, "%q%q", column, strings.ToLower(value))
		}
	}
	return string(sum.Sum(nil)[:12])
}

// dollars returns Record.USD from Azure's amount or an exchange rate. It takes a copy of the
// row, because a file need not have either.
func dollars(r row, record *Record, usdColumn string) int64 {
	if record.Currency == "USD" {
		return 0
	}
	if r.value(usdColumn) != "" {
		return r.cost(usdColumn, wholeUnits)
	}
	rate := r.cost("x_CurrencyConversionRate", wholeUnits)
	// Azure's rate converts from the currency of its prices, and is 1 if that is the bill's.
	pricedIn := cmp.Or(r.value("x_PricingCurrency"), r.value("PricingCurrency"), "USD")
	if azure := r.cost("x_BillingExchangeRate", wholeUnits); pricedIn == "USD" && azure != 1e9 {
		rate = cmp.Or(rate, azure)
	}
	if rate <= 0 {
		return 0
	}
	usd, _ := billionths(big.NewRat(record.Cost, rate).FloatString(wholeUnits), wholeUnits) // 0 if too large
	return usd
}

// otherVendor is the provider of a model service whose charges cannot be compared.
const otherVendor = "other"

// marketplaceProvider returns the provider of a model service that a cloud resells, or "".
func marketplaceProvider(r *row, service, meter, description string) string {
	seller := strings.ToLower(service) + "|" + r.scope("ProviderName", "ServiceProviderName", "PublisherName", "ServiceSubcategory")
	claude := isClaudeUnits(seller + " " + meter + " " + description)
	switch {
	case claude && strings.Contains(seller, "microsoft"):
		return "azure_ai"
	case claude:
		return "anthropic"
	case modelVendor.MatchString(seller + " " + strings.ToLower(meter)), modelCharge.MatchString(meter + " " + description):
		return otherVendor
	}
	return ""
}

var (
	azureService = regexp.MustCompile(`azure openai|azure ai|foundry|cognitive services`)
	azureTool    = regexp.MustCompile(`(?i)azure (ai|cognitive) search|translator|document intelligence|form recognizer`)
	modelVendor  = regexp.MustCompile(`\b(anthropic|claude|openai|mistral|cohere|llama|deepseek|grok|qwen|ai21|generative ai)\b`)
	modelCharge  = regexp.MustCompile(`(?i)(in|out)put[ _-]?token|model[ _-]serving|foundation[ _-]model`)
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
