package providerfile

import (
	"cmp"
	"time"

	"github.com/creto-systems/creto/internal/table"
)

// The Claude Console's CSV files and the Admin API's reports have different fields and units.

var (
	anthropicUsageFormat = Format{Name: "Anthropic usage", Provider: "anthropic"}
	anthropicCostFormat  = Format{Name: "Anthropic cost", Provider: "anthropic"}

	consoleScope = []string{"workspace", "api_key", "usage_type", "context_window", "inference_geo", "speed", "token_type", "cost_type"}
	reportScope  = []string{
		"workspace_id", "api_key_id", "service_tier", "context_window", "inference_geo", "speed", "token_type", "cost_type",
		"account_id", "service_account_id",
	}
)

// consoleRecord returns a record for the day of a row. An hourly export covers a whole day but lists
// only the hours with usage, so the hour is part of the scope.
func consoleRecord(r *row) Record {
	at := r.time("usage_date_utc")
	day := at.Truncate(24 * time.Hour)
	record := Record{Start: day, End: day.AddDate(0, 0, 1), Caller: r.value("api_key"), Scope: r.scope(consoleScope...)}
	if !at.Equal(day) {
		record.Scope += "|" + at.Format(time.TimeOnly)
	}
	return record
}

var anthropicUsageCSV = layout{
	Format:  anthropicUsageFormat,
	markers: []string{"usage_date_utc"},
	columns: withText(consoleScope, required("usage_date_utc", table.Time), required("model_version", table.Text),
		required("usage_input_tokens_no_cache", table.Count), required("usage_output_tokens", table.Count),
		required("usage_input_tokens_cache_read", table.Count),
		required("usage_input_tokens_cache_write_5m", table.Count, "usage_input_tokens_cache_write"),
		optional("usage_input_tokens_cache_write_1h", table.Count)),
	record: func(r *row) Record {
		record := consoleRecord(r)
		record.Model, record.HasTokens, record.HasCache = r.value("model_version"), true, true
		record.Input, record.Output = r.requiredCount("usage_input_tokens_no_cache"), r.requiredCount("usage_output_tokens")
		record.CacheRead = r.count("usage_input_tokens_cache_read")
		record.CacheWrite, record.CacheWriteHour = r.count("usage_input_tokens_cache_write_5m"), r.count("usage_input_tokens_cache_write_1h")
		return record
	},
}

var anthropicCostCSV = layout{
	Format:  anthropicCostFormat,
	markers: []string{"token_type"},
	columns: withText(consoleScope, required("usage_date_utc", table.Time), required("model", table.Text), required("cost_usd", table.Number)),
	record: func(r *row) Record {
		record, name := consoleRecord(r), r.value("model")
		record.Model, record.Item = cmp.Or(modelIn(name), name), r.value("cost_type")
		if name != "" {
			record.Item = name + ", " + cmp.Or(r.value("token_type"), record.Item)
		}
		record.HasCost, record.Cost, record.Currency = true, r.cost("cost_usd", wholeUnits), "USD"
		return record
	},
}

func reportRecord(r *row) Record {
	record := r.period("starting_at", "ending_at")
	record.Model, record.Caller, record.Scope = r.value("model"), r.value("api_key_id"), r.scope(reportScope...)
	return record
}

var anthropicUsage = layout{
	Format: anthropicUsageFormat,
	record: func(r *row) Record {
		record := reportRecord(r)
		record.HasTokens, record.Input, record.Output = true, r.requiredCount("uncached_input_tokens"), r.requiredCount("output_tokens")
		record.HasCache, record.CacheRead = true, r.count("cache_read_input_tokens")
		record.CacheWrite, record.CacheWriteHour = r.count("cache_creation.ephemeral_5m_input_tokens"), r.count("cache_creation.ephemeral_1h_input_tokens")
		return record
	},
}

var anthropicCost = layout{
	Format: anthropicCostFormat,
	record: func(r *row) Record {
		record := reportRecord(r)
		record.Item = r.value("description")
		record.HasCost, record.Cost, record.Currency = true, r.cost("amount", cents), cmp.Or(r.currency("currency"), "USD")
		return record
	},
}
