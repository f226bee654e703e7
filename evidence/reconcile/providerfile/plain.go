package providerfile

import "github.com/creto-systems/creto/internal/table"

// plainCSV is the format to which the records of any provider can be converted.
var plainCSV = layout{
	Format:  Format{Name: "plain CSV", PerCall: true},
	local:   true,
	markers: []string{"request_id"},
	columns: []table.Column{
		required("request_id", table.Text),
		required("time", table.Time, "timestamp"),
		required("model", table.Text),
		required("input_tokens", table.Count),
		required("output_tokens", table.Count),
		optional("cache_read_tokens", table.Count, "cache_read_input_tokens"),
		optional("cache_write_tokens", table.Count, "cache_creation_input_tokens"),
		optional("cache_write_1h_tokens", table.Count),
		optional("cost", table.Number),
		optional("cost_usd", table.Number),
		optional("currency", table.Text),
	},
	record: func(r *row) Record {
		record := Record{
			RequestID: r.id("request_id"), Start: r.time("time"), Model: r.text("model"), Currency: r.currency("currency"),
			HasTokens: true, Input: r.requiredCount("input_tokens"), Output: r.requiredCount("output_tokens"),
			HasCache:  r.has("cache_read_tokens") || r.has("cache_write_tokens") || r.has("cache_write_1h_tokens"),
			CacheRead: r.count("cache_read_tokens"), CacheWrite: r.count("cache_write_tokens"), CacheWriteHour: r.count("cache_write_1h_tokens"),
		}
		if r.Text("cost") != "" {
			record.HasCost, record.Cost = true, r.cost("cost", wholeUnits)
		} else if r.Text("cost_usd") != "" {
			record.HasCost, record.Cost, record.Currency = true, r.cost("cost_usd", wholeUnits), "USD"
		}
		return record
	},
}
