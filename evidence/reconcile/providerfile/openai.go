package providerfile

import (
	"cmp"
	"strings"

	"github.com/creto-systems/creto/internal/table"
)

// OpenAI's dashboard exports the fields of its Admin API as columns.

var (
	openAIUsageScope = []string{"project_id", "user_id", "api_key_id", "batch", "service_tier", "api_source"}
	openAICostScope  = []string{"project_id", "user_id", "api_key_id", "line_item", "api_source"}
)

var openAIUsage = layout{
	Format:  Format{Name: "OpenAI usage", Provider: "openai"},
	markers: []string{"num_model_requests", "start_time_iso"},
	columns: withText(openAIUsageScope,
		required("start_time", table.Time), required("end_time", table.Time), optional("model", table.Text),
		required("input_tokens", table.Count), optional("output_tokens", table.Count), optional("num_model_requests", table.Text),
		optional("input_cached_tokens", table.Count), optional("input_uncached_tokens", table.Count),
		optional("input_cache_write_tokens", table.Count), optional("input_cache_write_12h_tokens", table.Count)),
	record: func(r *row) Record {
		record := r.period("start_time", "end_time")
		switch {
		case r.Text("input_tokens")+r.Text("output_tokens") != "":
		case r.Text("object") != "": // images, audio or storage
			record.Skip, record.Model, record.Item = SkipModelCharge, r.value("model"), r.value("object")
			record.Scope = r.scope(openAIUsageScope...)
			return record
		case r.Text("model")+r.Text("num_model_requests") == "":
			return Record{Skip: SkipNoUsage}
		}
		record.Model, record.Caller, record.Scope = r.value("model"), r.value("api_key_id"), r.scope(openAIUsageScope...)
		record.HasTokens, record.Output = true, r.count("output_tokens")
		record.HasCache, record.CacheRead = r.has("input_cached_tokens"), r.count("input_cached_tokens")

		// input_tokens includes the tokens that were read from and written to the cache.
		all, uncached := r.requiredCount("input_tokens"), r.count("input_uncached_tokens")
		if r.Text("input_uncached_tokens") == "" {
			record.CacheWrite = r.count("input_cache_write_tokens") + r.count("input_cache_write_12h_tokens")
			record.Input = all - record.CacheRead - record.CacheWrite
		} else {
			record.Input, record.CacheWrite = uncached, all-record.CacheRead-uncached
		}
		if max(record.Input, record.CacheWrite) > all { // the subtraction wrapped
			r.fail("input_tokens", "%d is less than the cached and uncached tokens that it includes; export the file again", all)
		}
		return record
	},
}

// openAIUnused is the export of a kind of usage that the organization has none of.
var openAIUnused = layout{
	Format:  openAIUsage.Format,
	columns: []table.Column{required("start_time", table.Time)},
	record:  func(*row) Record { return Record{Skip: SkipNoUsage} },
}

// hasOnlyTimes reports whether the header of a usage export has no other columns than its times.
func hasOnlyTimes(head string) bool {
	header, _, _ := strings.Cut(head, "\n")
	for _, name := range strings.FieldsFunc(header, func(c rune) bool { return strings.ContainsRune(",;\t|\"\r", c) }) {
		if name = strings.TrimSuffix(name, "_iso"); name != "start_time" && name != "end_time" {
			return false
		}
	}
	return true
}

var openAICost = layout{
	Format:  Format{Name: "OpenAI cost", Provider: "openai"},
	markers: []string{"amount_value"},
	columns: withText(openAICostScope, required("start_time", table.Time), required("end_time", table.Time),
		required("amount.value", table.Number, "amount_value"), optional("amount.currency", table.Text, "amount_currency")),
	record: func(r *row) Record {
		record := r.period("start_time", "end_time")
		if r.Text("amount.value")+r.Text("line_item") == "" {
			return Record{Skip: SkipNoUsage}
		}
		record.Item, record.Caller, record.Scope = r.value("line_item"), r.value("api_key_id"), r.scope(openAICostScope...)
		record.HasCost, record.Cost, record.Currency = true, r.cost("amount.value", wholeUnits), cmp.Or(r.currency("amount.currency"), "USD")
		record.Model = lineItemModel(record.Item)
		return record
	},
}

// lineItemModel returns the model of a line item such as "batch | gpt-5, cached input", or "".
func lineItemModel(item string) string {
	name, _, _ := strings.Cut(item[strings.LastIndex(item, "|")+1:], ",")
	if words := strings.Fields(name); len(words) > 0 && strings.ContainsAny(words[0], "0123456789") {
		return words[0]
	}
	return ""
}
