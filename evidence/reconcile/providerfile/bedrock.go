package providerfile

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
)

// callKey is the key of the gateway's call ID in request metadata and labels.
const callKey = "creto_call"

var bedrockLog = layout{
	Format: Format{Name: "Bedrock invocation log", PerCall: true, Provider: "bedrock"},
	record: bedrockRecord,
}

func bedrockRecord(r *row) Record {
	const read, written = "input.cacheReadInputTokenCount", "input.cacheWriteInputTokenCount"
	record := Record{
		RequestID: r.id("requestId"), CallID: r.Text("requestMetadata." + callKey), Start: r.time("timestamp"),
		Model: r.text("modelId"), Caller: r.Text("identity.arn"),
		HasTokens: r.has("input.inputTokenCount"), Input: r.count("input.inputTokenCount"), Output: r.count("output.outputTokenCount"),
	}
	// Some entries have cache counts only in the body, whose format is the model's and can be unknown.
	body, _ := parseResponse(r.Text("output.outputBodyJson"))
	if r.has(read) || r.has(written) || body.input.found && record.HasTokens {
		body.setCache(&record, cmp.Or(r.count(read), body.cacheRead.n), cmp.Or(r.count(written), body.cacheWrite.n))
	}
	if r.has("errorCode") && record.Input+record.Output+record.CacheRead+record.CacheWrite+record.CacheWriteHour == 0 {
		record.Failed, record.HasTokens, record.HasCache = true, false, false
	}
	return record
}

// cloudWatchEvent is a CloudWatch Logs event whose message is an entry of bedrockLog.
var cloudWatchEvent = layout{
	Format:   bedrockLog.Format,
	markers:  []string{"@message", "message"},
	columns:  []table.Column{required("message", table.Text, "@message")},
	rowLimit: maxEntrySize,
	record: func(r *row) Record {
		message := r.Text("message")
		if strings.HasPrefix(message, "Permissions are correctly set") || strings.HasPrefix(message, "CWL CONTROL MESSAGE") {
			return Record{Skip: SkipNoUsage}
		}
		o, ok := parseObject("", 0, message)
		if !ok {
			r.fail("message", "%s is not a complete Bedrock invocation log entry; export Bedrock's log group again", textfile.Quote(message))
			return Record{}
		}
		inner := row{cells: o, has: o.has, zone: r.zone}
		record := bedrockRecord(&inner)
		if inner.err != nil {
			r.fail("message", "%w", inner.err)
		}
		return record
	},
}

// exportLine matches the start of a line that CloudWatch Logs exported to S3: a time and a message.
var exportLine = regexp.MustCompile(`^\d{4}-\d\d-\d\dT[\d:.]+Z (\{|Permissions)`)

func (r *Reader) openCloudWatchExport(src io.Reader) {
	lines, line := bufio.NewScanner(textfile.NewReader(r.name, src)), 0
	lines.Buffer(nil, maxEntrySize)
	r.format = bedrockLog.Format
	r.read = func() (Record, error) {
		line++
		more := lines.Scan()
		switch err := lines.Err(); {
		case errors.Is(err, bufio.ErrTooLong):
			return Record{}, r.errorf(line, "%v", errEntryTooLarge)
		case err != nil || !more:
			return Record{}, cmp.Or(err, io.EOF)
		}
		text := strings.TrimSpace(lines.Text())
		if text == "" {
			return Record{}, errNoEntry
		}
		_, message, _ := strings.Cut(text, " ")
		o := object{r.name, line, map[string]string{"message": message}}
		return r.convert(&cloudWatchEvent, line, o, o.has)
	}
}
