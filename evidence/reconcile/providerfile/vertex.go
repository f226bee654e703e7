package providerfile

import (
	"cmp"
	"encoding/json/v2"
	"strings"

	"github.com/creto-systems/creto/internal/table"
)

// vertexLog is the BigQuery table of Vertex AI's request-response logging.
var vertexLog = layout{
	Format:  Format{Name: "Vertex AI request-response log", PerCall: true, Provider: "vertex_ai"},
	markers: []string{"logging_time", "full_response"},
	columns: withText([]string{"request_id", "model_version", "endpoint", "full_request", "response_payload"},
		required("logging_time", table.Time), required("model", table.Text), required("full_response", table.Text)),
	rowLimit: maxEntrySize,
	record:   vertexRecord,
}

func vertexRecord(r *row) Record {
	record := Record{Start: r.time("logging_time")}
	name := cmp.Or(r.value("model"), r.value("endpoint"))
	if name == "" {
		r.fail("model", "the value is empty")
	}
	record.Model = name[strings.LastIndex(name, "/")+1:]
	if version := r.value("model_version"); version != "" && !strings.EqualFold(version, "default") && !strings.Contains(name, "@") {
		record.Model += "@" + version
	}

	// Partner models have their response in the second column.
	var body response
	for _, column := range []string{"full_response", "response_payload"} {
		if body.id == "" && !body.input.found && !body.failed {
			var err error
			if body, err = parseResponse(r.Text(column)); err != nil {
				r.fail(column, "%w", err)
			}
		}
	}
	// No response has the table's request_id, so it only names a call that has no other ID.
	if record.RequestID = body.id; body.id == "" {
		record.RequestID = r.id("request_id")
	}
	if record.HasTokens = body.input.found && !body.unfinished; record.HasTokens {
		record.Input, record.Output = body.input.n, body.output.n
		if !body.searched { // Google does not bill its search results as input
			record.Input += body.toolInput.n
		}
		body.setCache(&record, body.cacheRead.n, body.cacheWrite.n)
	}
	record.Failed = body.failed && !body.input.found

	if request := r.Text("full_request"); strings.Contains(request, callKey) {
		var labeled struct {
			Labels map[string]string `json:"labels"`
		}
		if json.Unmarshal([]byte(request), &labeled, lenient) != nil {
			r.fail("full_request", "the request is truncated or damaged; use the file as the provider exported it")
		}
		record.CallID = labeled.Labels[callKey]
	}
	return record
}
