package providerfile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

const plainHeader = "request_id,time,model,input_tokens,output_tokens,cost\n"

var (
	day     = time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)
	noon    = day.Add(12 * time.Hour)
	nextDay = day.AddDate(0, 0, 1)
)

func readAll(text string, zone *time.Location) (*Reader, []Record, error) {
	r, err := Open("f", strings.NewReader(text), Options{Zone: zone})
	var records []Record
	for err == nil {
		var record Record
		if record, err = r.Next(); err == nil {
			records = append(records, record)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return r, records, err
}

func isSkipped(r Record) bool { return r.Skip != "" }

func fixture(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func compress(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	io.WriteString(w, text)
	w.Close()
	return out.String()
}

// tokens sets a record's input, output, cache read, cache write and one-hour cache write tokens.
func tokens(r Record, n ...uint64) Record {
	r.HasTokens, r.HasCache, r.Input, r.Output = true, len(n) > 2, n[0], n[1]
	if r.HasCache {
		r.CacheRead, r.CacheWrite, r.CacheWriteHour = n[2], n[3], n[4]
	}
	return r
}

func call(line int, id, model string) Record {
	return Record{Line: line, RequestID: id, Start: noon, Model: model}
}

func total(line int, model, caller string) Record {
	return Record{Line: line, Start: day, End: nextDay, Model: model, Caller: caller}
}

func charge(line int, model, item string, cost int64) Record {
	return Record{Line: line, Start: day, End: nextDay, Model: model, Item: item, HasCost: true, Cost: cost, Currency: "USD"}
}

func with(r Record, callID, caller string) Record {
	r.CallID, r.Caller = callID, caller
	return r
}

func TestFormats(t *testing.T) {
	const claude, role = "us.anthropic.claude-sonnet-4-5-20250929-v1:0", "arn:aws:sts::111122223333:assumed-role/gateway/creto"
	priced := tokens(call(2, "req_a", "gpt-5"), 1200, 35, 4000, 0, 0)
	priced.HasCost, priced.Cost, priced.Currency = true, 2_350_001, "USD"
	for _, c := range []struct {
		file    string
		format  Format
		skipped int
		want    []Record
	}{
		{"plain.csv", plainCSV.Format, 0, []Record{priced, tokens(call(3, "req_b", "claude-haiku-4-5"), 7, 0, 0, 2048, 0)}},
		{"bedrock.jsonl", bedrockLog.Format, 0, []Record{
			with(tokens(call(1, "b-1", claude), 11, 22, 300, 10, 30), "4711", role),
			tokens(call(2, "b-2", claude), 5, 9, 70, 60, 20),
			tokens(call(3, "b-3", "amazon.titan-embed-text-v2:0"), 8, 0),
			{Line: 4, RequestID: "b-4", Start: noon, Model: claude, Failed: true},
		}},
		{"cloudwatch.json", bedrockLog.Format, 1, []Record{tokens(call(4, "b-1", "m"), 3, 4)}},
		{"cloudwatch.csv", bedrockLog.Format, 0, []Record{tokens(call(2, "b-1", "m"), 3, 4)}},
		{"cloudwatch.txt", bedrockLog.Format, 1, []Record{tokens(call(2, "b-1", "m"), 3, 4)}},
		{"vertex.jsonl", vertexLog.Format, 0, []Record{
			with(tokens(call(1, "g-1", "gemini-2.5-pro"), 45, 50, 60, 0, 0), "12", ""),
			tokens(call(2, "g-2", "gemini-2.5-flash"), 10, 6, 0, 0, 0),
			tokens(call(3, "msg_vrtx_3", "claude-sonnet-4-5@20250929"), 4, 15, 100, 20, 30),
			call(4, "msg_vrtx_4", "claude-sonnet-4-5@20250929"),
			{Line: 5, RequestID: "9007199254740993005", Start: noon, Model: "gemini-2.5-pro", Failed: true},
		}},
		{"vertex.csv", vertexLog.Format, 0, []Record{
			with(tokens(call(2, "g-1", "gemini-2.5-pro"), 9, 2, 0, 0, 0), "12", ""),
			tokens(call(3, "msg_vrtx_2", "claude-haiku-4-5"), 4, 5, 0, 0, 0),
		}},
		{"openai-usage.csv", openAIUsage.Format, 1, []Record{tokens(total(3, "gpt-5-2025-08-07", "key_1"), 1500, 700, 3000, 500, 0)}},
		{"openai-usage.json", openAIUsage.Format, 1, []Record{
			tokens(total(3, "gpt-5-2025-08-07", "key_1"), 1500, 700, 3000, 500, 0), tokens(total(3, "text-embedding-3-small", ""), 80, 0),
		}},
		{"openai-cost.csv", openAICost.Format, 0, []Record{
			charge(2, "gpt-5-2025-08-07", "gpt-5-2025-08-07, input", 1_250_000_000),
			charge(3, "o3", "batch | o3, cached input", 0), charge(4, "", "web search tool calls", 30_000_000),
		}},
		{"openai-cost.json", openAICost.Format, 0, []Record{charge(2, "gpt-5", "gpt-5, output", 15_000), charge(2, "", "", 2_500_000_000)}},
		{"anthropic-usage.csv", anthropicUsageFormat, 0, []Record{
			tokens(total(2, "claude-opus-4-1-20250805", "gateway"), 1000, 5000, 4000, 2000, 3000),
			tokens(total(3, "claude-opus-4-1-20250805", "gateway"), 1, 2, 0, 0, 0),
		}},
		{"anthropic-usage.json", anthropicUsageFormat, 0, []Record{tokens(total(2, "claude-opus-4-1", "apikey_1"), 1000, 5000, 4000, 2000, 3000)}},
		{"anthropic-cost.csv", anthropicCostFormat, 0, []Record{
			with(charge(2, "claude-sonnet-4-5", "Claude Sonnet 4.5, output", 1_230_000_000), "", "gateway"),
			with(charge(3, "claude-3-5-haiku", "Claude Haiku 3.5, input_no_cache", 50_000_000), "", "gateway"),
			with(charge(4, "", "web_search", 20_000_000), "", "gateway"),
		}},
		{"anthropic-cost.json", anthropicCostFormat, 0, []Record{charge(2, "claude-opus-4-1", "Opus input", 1_234_500_000)}},
		{"focus-aws.csv", Format{Name: "FOCUS", Provider: "bedrock"}, 4, []Record{
			charge(3, "claude-sonnet-4-5", "Million Input Tokens", 3_000_000_001), charge(4, "nova-pro", "Nova input", 800_000),
		}},
		{"focus-mixed.csv", Format{Name: "FOCUS", Provider: "vertex_ai"}, 2, []Record{
			charge(2, "gpt-4o-1120", "Azure OpenAI - gpt 4o 1120 cached Inp glbl - US East", 1_500_000_000),
			charge(3, "gpt-5.4-nano", "Azure OpenAI GPT5 - 5.4 nano Opt Gl - US East", 250_000_000),
			charge(5, "gemini-2.5-flash-lite", "Gemini 2.5 Flash Lite Text Input - Predictions", 3520),
			charge(6, "claude-opus-4-1", "Claude Opus 4.1 Output Tokens", 2_000_000_000),
		}},
	} {
		text := fixture(t, c.file)
		wide, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
		for form, saved := range map[string]string{
			"as is": text, "gzip": compress(text), "UTF-16": string(wide), "Windows": "\ufeff" + strings.ReplaceAll(text+"\n\n", "\n", "\r\n"),
		} {
			r, got, err := readAll(saved, nil)
			if err != nil {
				t.Errorf("%s, %s: %v", c.file, form, err)
				continue
			}
			all := len(got)
			got = slices.DeleteFunc(got, isSkipped)
			if diff := cmp.Diff(c.want, got, cmpopts.IgnoreFields(Record{}, "Scope", "Service")); diff != "" {
				t.Errorf("%s, %s (-want +got):\n%s", c.file, form, diff)
			}
			if r.Format() != c.format || all-len(got) != c.skipped {
				t.Errorf("%s, %s: got %+v and %d skipped, want %+v and %d", c.file, form, r.Format(), all-len(got), c.format, c.skipped)
			}
		}
	}
}

func TestScope(t *testing.T) {
	_, fromCSV, _ := readAll(fixture(t, "openai-usage.csv"), nil)
	_, fromAPI, _ := readAll(fixture(t, "openai-usage.json"), nil)
	if got, want := fromCSV[1].Scope, fromAPI[0].Scope; got != want || !strings.Contains(got, "proj_1") {
		t.Errorf("got the scope %q from the dashboard and %q from the API, want the same with the project", got, want)
	}
	if _, hours, _ := readAll(fixture(t, "anthropic-usage.csv"), nil); hours[0].Scope == hours[1].Scope {
		t.Errorf("got the scope %q for two hours, want two", hours[0].Scope)
	}
}

func TestModelsOfCharges(t *testing.T) {
	const header = "BilledCost,BillingCurrency,ChargePeriodStart,ChargePeriodEnd,ServiceName,ChargeDescription,SkuMeter,ResourceId\n"
	want := map[string]string{
		"Claude 3.5 Sonnet v2 (Amazon Bedrock Edition),,,":                          "bedrock claude-3-5-sonnet",
		"Claude\u00a0Opus\u00a04 (Amazon Bedrock Edition),,,":                       "bedrock claude-opus-4",
		"Cohere Embed 4 (Amazon Bedrock Edition),,,":                                "bedrock cohere-embed-4",
		"Amazon Bedrock,,,arn:aws:bedrock:us-east-1::foundation-model/meta.llama3":  "bedrock meta.llama3",
		"Azure AI Services,,text-embedding-3-small-glbl Tokens,":                    "azure text-embedding-3-small",
		"Azure AI Services,Azure OpenAI - Code-Interpreter,,":                       "azure ",
		"Foundry Models,Azure Grok Models,4.3 Inp Glbl Tokens,":                     "azure_ai grok-4.3",
		"Foundry Models,Azure Deepseek Models,V4 Pro Inp glbl Tokens,":              "azure_ai deepseek-v4-pro",
		"Foundry Models,Azure OpenAI GPT5,5 mini pp cd Inp Gl 1M Tokens,":           "azure gpt-5-mini",
		"Foundry Models,Azure OpenAI GPT5,5.4 pro inp Gl 1M Tokens,":                "azure gpt-5.4-pro",
		"Foundry Models,Azure OpenAI,GPT 5.6 Sol short context cache writes input,": "azure gpt-5.6-sol",
		"Claude Platform on AWS,Usage,,":                                            "anthropic claude",
		"Vertex AI,Gemini 4 Carbon Global Text Output,,":                            "vertex_ai gemini-4-carbon",
		"Vertex AI,Gemini 2.5 Flash Image Input - Predictions,,":                    "vertex_ai gemini-2.5-flash",
		"Vertex AI,Gemini 3.1 Flash Image Image Output - Predictions,,":             "vertex_ai gemini-3.1-flash-image",
		"Gemini API,Generate content output token count gemini 2.5 pro,,":           "gemini gemini-2.5-pro",
	}
	text, lines := header, slices.Sorted(maps.Keys(want))
	for _, line := range lines {
		text += "1,USD,2026-03-14,2026-03-15," + line + "\n"
	}
	r, err := Open("f", strings.NewReader(text), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		record, err := r.Next()
		if got := r.Format().Provider + " " + record.Model; err != nil || got != want[line] {
			t.Errorf("%s: got %q and the error %v, want %q", line, got, err, want[line])
		}
	}
}

func TestSpreadsheetFile(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	_, got, err := readAll("sep=;\nCost;Model;Request ID;Time;Input Tokens;Output Tokens\n1.234,5;m;a;14.03.2026 13:00;1.200;3\n;;;;;\n", berlin)
	want := tokens(call(3, "a", "m"), 1200, 3)
	want.HasCost, want.Cost = true, 1_234_500_000_000
	if diff := cmp.Diff([]Record{want}, got); err != nil || diff != "" {
		t.Errorf("got the error %v and (-want +got):\n%s", err, diff)
	}
	for text, want := range map[string]string{
		"2026-07-01 12:00": "10:00", "2026-07-01 12:00 UTC": "12:00", "2026-07-01T12:00:00-01:00": "13:00", "1773489600": "12:00",
		"2026-10-25 03:00": "02:00", "2026-10-25 02:30": "skipped or repeated", "2026-03-29 02:30": "skipped or repeated",
	} {
		_, got, err := readAll(plainHeader+"a,"+text+",m,1,1,\n", berlin)
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && got[0].Start.Format("15:04") != want {
			t.Errorf("%s: got %v and the error %v, want %s", text, got, err, want)
		}
	}
}

func TestErrors(t *testing.T) {
	const at = ",2026-03-14T12:00:00Z,m,"
	bedrock, usage := fixture(t, "bedrock.jsonl"), fixture(t, "openai-usage.json")
	for text, want := range map[string]string{
		"":                       "f: the file is empty",
		"[]":                     "f: the file has no entries",
		"PK\x03\x04\x14\x00":     "export a spreadsheet as CSV",
		"PAR1\x15\x00":           "Parquet",
		"a,b\n1,2\n":             "needs the columns request_id, time, model, input_tokens, output_tokens",
		"// March\n{}":           `line 1: found "// March" before the JSON data`,
		`{"id":1}`:               `line 1: unknown JSON entry with the fields "id"`,
		`{"error":{"type":"x"}}`: "the API's error",

		plainHeader + "a,2026-03-14 12:00,m,1,1,":        `f: line 2: column time: "2026-03-14 12:00" has no time zone; name the file's zone with --time-zone`,
		plainHeader + "a,03/04/2026 12:00Z,m,1,1,":       "day or the month first; write dates as YYYY-MM-DD",
		plainHeader + "1.2E+17" + at + "1,1,":            `line 2: column request_id: a spreadsheet turned the ID into the number "1.2E+17"`,
		plainHeader + "a" + at + ",1,":                   "column input_tokens: the value is empty",
		plainHeader + "a" + at + "-1,1,":                 `"-1" is not a number of tokens`,
		plainHeader + "a" + at + "1,1,99999999999":       "too large",
		plainHeader + "a" + at + "1,1,\nb,2026-03-14T12": "line 3: found 2 columns",

		bedrock[:len(bedrock)-9]:                                 "line 4: the file ends inside a JSON value",
		usage[:strings.LastIndex(usage, "]")]:                    "truncated",
		compress(bedrock)[:200]:                                  "f: the gzip data is truncated",
		bedrock + "\n{oops}":                                     `line 6: invalid JSON at "oops}"`,
		bedrock + `{"modelId":"a","modelId":"b"}`:                "line 5: field \"modelId\" occurs twice",
		bedrock + "{\"modelId\":\"\xe9\"}":                       "f: line 5: the file is not UTF-8",
		bedrock + usage:                                          "OpenAI usage format in a file of the Bedrock invocation log format",
		strings.Replace(bedrock, `Count":11`, `Count":1.5`, 1):   `line 1: field input.inputTokenCount: "1.5"`,
		strings.Replace(usage, `_tokens":5000`, `_tokens":5`, 1): "5 is less than the cached and uncached tokens",

		strings.Replace(fixture(t, "vertex.csv"), `2}}"`, `"`, 1):           "line 2: column full_response: the response is truncated",
		strings.Replace(fixture(t, "cloudwatch.txt"), "requestId", "id", 1): "line 2: field message: field requestId: the value is empty",
	} {
		if _, _, err := readAll(text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got the error %v, want %q", text, err, want)
		}
	}
}

// endless repeats a text.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	n := copy(p, e.text[e.read%len(e.text):])
	e.read += n
	return n, nil
}

func TestReaderStreams(t *testing.T) {
	entry := `{"modelId":"m","requestId":"r","timestamp":"2026-03-14T12:00:00Z","input":{"inputBodyJson":"` + strings.Repeat("x", 4000) + `"}},`
	r, err := Open("f", io.MultiReader(strings.NewReader(`{"events":[`), &endless{text: entry}), Options{})
	for i := 0; i < 8000 && err == nil; i++ {
		_, err = r.Next()
	}
	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	if runtime.KeepAlive(r); err != nil || memory.HeapAlloc > 8<<20 {
		t.Errorf("got the error %v and %d bytes in use after 32 MB, want at most 8 MiB", err, memory.HeapAlloc)
	}
	_, err = Open("f", io.MultiReader(strings.NewReader(`{"modelId":"`), &endless{text: strings.Repeat("x", 4096)}), Options{})
	if err == nil || !strings.Contains(err.Error(), "line 1: the entry is larger than") {
		t.Errorf("got the error %v for an endless entry, want one about its size", err)
	}
}

func FuzzReader(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.*")
	for _, file := range files {
		f.Add(fixture(f, filepath.Base(file)))
	}
	f.Add(compress(fixture(f, "plain.csv")))
	f.Fuzz(func(t *testing.T, text string) {
		r, records, err := readAll(text, time.UTC)
		if err != nil && !strings.HasPrefix(err.Error(), "f: ") {
			t.Errorf("got the error %q, want one that names the file", err)
		}
		for _, c := range slices.DeleteFunc(records, isSkipped) {
			perCall := r.Format().PerCall
			if c.Line < 1 || perCall != (c.RequestID != "") || !perCall && !c.End.After(c.Start) ||
				max(c.Input, c.Output, c.CacheRead, c.CacheWrite, c.CacheWriteHour) >= 2<<countBits {
				t.Errorf("got the invalid record %+v", c)
			}
		}
	})
}

func TestOpenAIExportWithoutUsage(t *testing.T) {
	_, records, err := readAll("start_time,end_time,start_time_iso,end_time_iso\n1773446400,1773532800,2026-03-14T00:00:00+00:00,2026-03-15T00:00:00+00:00\n", nil)
	if err != nil || len(records) != 1 || records[0].Skip != SkipNoUsage {
		t.Errorf("got %+v, %v, want one row without usage", records, err)
	}
}

func TestFileInAPackKeepsItsEncoding(t *testing.T) {
	var utf16WithoutMark []byte
	for _, c := range []byte(plainHeader + "r1,2026-03-14T12:00:00Z,gpt-5,10,2,0.5\n") {
		utf16WithoutMark = append(utf16WithoutMark, c, 0)
	}
	if _, err := Open("f", bytes.NewReader(utf16WithoutMark), Options{}); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("a new file: got %v, want the advice to save it as UTF-8", err)
	}
	r, err := Open("f", bytes.NewReader(utf16WithoutMark), Options{InPack: true})
	if err != nil {
		t.Fatal(err)
	}
	if record, err := r.Next(); err != nil || record.Model != "gpt-5" {
		t.Errorf("a file of a pack: got %+v, %v, want its call", record, err)
	}
}
