package providerfile

import "github.com/creto-systems/creto/internal/table"

// plainCSV is the format to which the records of any provider can be converted.
var plainCSV = layout{
	Format:  Format{Name: "plain CSV", PerCall: true},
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
		optional("currency", table.Text),
	},
	record: func(r *row) Record {
		record := Record{
			RequestID: r.id("request_id"), Start: r.time("time"), Model: r.text("model"), Currency: r.currency("currency"),
			HasTokens: true, Input: r.count("input_tokens"), Output: r.count("output_tokens"),
			HasCache:  r.table.Has("cache_read_tokens") || r.table.Has("cache_write_tokens") || r.table.Has("cache_write_1h_tokens"),
			CacheRead: r.count("cache_read_tokens"), CacheWrite: r.count("cache_write_tokens"), CacheWriteHour: r.count("cache_write_1h_tokens"),
		}
		for _, column := range []string{"input_tokens", "output_tokens"} {
			if r.Text(column) == "" {
				r.fail(column, "the value is empty; write 0 if the call had no such tokens")
			}
		}
		if record.HasCost = r.Text("cost") != ""; record.HasCost {
			record.Cost = r.cost("cost")
		}
		return record
	},
}
