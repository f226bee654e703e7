package reconcile

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// bill returns a FOCUS file of 14 March. A row has the cost, currency, category, cloud, service,
// description and the extra columns.
func bill(extra string, rows ...string) string {
	text := "ChargePeriodStart,ChargePeriodEnd,BilledCost,BillingCurrency,ChargeCategory,ProviderName,ServiceName,ChargeDescription" + extra + "\n"
	for _, row := range rows {
		text += "2026-03-14,2026-03-15," + row + "\n"
	}
	return text
}

const (
	onBedrock = ",USD,Usage,AWS,Claude Sonnet 4.5 (Amazon Bedrock Edition),Input"
	onAzure   = ",Usage,Microsoft,Foundry Models,Azure OpenAI GPT5 - 5 mini pp Inp Gl"
	onVertex  = ",Usage,Google Cloud,Vertex AI,Gemini 3 Pro Text Input"
)

func TestBills(t *testing.T) {
	aws := []testCall{{deployment: "bedrock"}}
	azure := []testCall{{deployment: "azure", model: "gpt-5-mini"}}
	vertex := []testCall{{deployment: "vertex_ai", model: "gemini-3-pro-preview"}}
	for name, tc := range map[string]struct {
		calls       []testCall
		files, want []string
	}{
		"parts": {aws,
			[]string{bill(",x_Operation", "0.0004"+onBedrock+",Stream"), bill(",x_Operation", "0.00005"+onBedrock+",Invoke")},
			[]string{"matched 1"}},
		"an earlier export": {aws,
			[]string{bill(",ListCost,ConsumedQuantity,InvoiceId", "0.0001"+onBedrock+",1,1,"), bill(",ListCost,ConsumedQuantity,InvoiceId", "0.00045"+onBedrock+",2,2,7")},
			[]string{"matched 1", "repeated 1", "1 repeated 0.0001 USD"}},
		"harmless rows": {aws,
			[]string{bill("", "0.00045"+onBedrock, "2,USD,Tax,AWS,Amazon Bedrock,VAT", "9,USD,Usage,AWS,S3,claude-3-opus prompts",
				"?,USD,Usage,AWS,SQS,Requests", "0,USD,Usage,AWS,Amazon Bedrock,Guardrails", "3,USD,Usage,Microsoft,Azure AI Search,S1")},
			[]string{"matched 1", "1 no_usage 0.00 USD", "1 other_service 3.00 USD", "1 other_service 9.00 USD", "1 other_service no readable amount", "1 tax 2.00 USD"}},
		"a credit hides nothing": {aws,
			[]string{bill("", "5.00045"+onBedrock, "-5"+strings.Replace(onBedrock, "Usage", "Credit", 1))},
			[]string{"matched 0", "different 03-14 claude-sonnet-4-5 cost", "1 credit -5.00 USD"}},
		"an unknown charge on another day": {vertex,
			[]string{bill("", "0.00045,USD"+onVertex) + "2026-03-20,2026-03-21,41,USD,Usage,Google Cloud,Vertex AI,Veo\n"},
			[]string{"matched 1", "only_provider 03-14  not compared: Vertex AI: Veo", "1 model_service 41.00 USD"}},
		"a monthly fee": {azure,
			[]string{bill("", "0.00045,USD"+onAzure) + "2026-03-01,2026-04-01,260,USD,Purchase,Microsoft,Azure OpenAI,PTU\n"},
			[]string{"matched 1", "only_provider 03-14  not compared: Azure OpenAI: PTU", "1 model_service 260.00 USD"}},
		"a marketplace": {nil,
			[]string{bill(",PublisherName", "7,USD,Usage,Microsoft,SaaS,Plan,Cohere")},
			[]string{"matched 0", "only_provider 03-14  not compared: SaaS: Plan", "1 model_service 7.00 USD"}},
		"consumption units": {
			[]testCall{azure[0], {deployment: "azure_ai"}, {deployment: "azure_ai", model: "claude-haiku-4-5"}},
			[]string{bill("", "0.00045,USD"+onAzure, "0.0009,USD,Usage,Microsoft,SaaS,Claude Consumption Units")},
			[]string{"matched 2"}},
		"consumption units without calls": {azure,
			[]string{bill(",PublisherName", "0.00045,USD"+onAzure+",", "5000,USD,Usage,Microsoft,SaaS,CCU,Anthropic")},
			[]string{"matched 1", "only_provider 03-14 claude"}},
		"an amount in USD": {azure, []string{bill(",x_BilledCostInUsd", "0.00039,EUR"+onAzure+",0.00045")}, []string{"matched 1"}},
		"an exchange rate": {vertex, []string{bill(",x_CurrencyConversionRate", "0.00036,EUR"+onVertex+",0.8")}, []string{"matched 1"}},
		"another amount in USD": {vertex,
			[]string{bill(",x_CurrencyConversionRate", "0.09,JPY"+onVertex+",150")},
			[]string{"matched 0", "different 03-14 gemini-3-pro cost"}},
		"euros are not dollars": {azure,
			[]string{bill("", "0.00045,EUR"+onAzure, "0,EUR,Usage,Microsoft,Azure OpenAI,Tools")},
			[]string{"matched 1", "different 03-14 gpt-5-mini cost, the bill is in EUR and states no amount in USD"}},
		"Azure's exchange rate": {azure, []string{bill(",x_BillingExchangeRate", "0.00036,EUR"+onAzure+",0.8")}, []string{"matched 1"}},
		"a rate from another currency": {azure,
			[]string{bill(",x_BillingExchangeRate,x_PricingCurrency", "0.00036,EUR"+onAzure+",0.8,GBP")},
			[]string{"matched 0", "different 03-14 gpt-5-mini cost, the bill is in EUR and states no amount in USD"}},
		"prepaid calls": {azure,
			[]string{bill(",EffectiveCost,x_BilledCostInUsd,x_EffectiveCostInUsd", "0,EUR"+onAzure+",0.00039,0,0.00045")},
			[]string{"matched 1"}},
		"prepaid usage without calls": {nil,
			[]string{bill(",EffectiveCost", "0,USD"+onAzure+",70")},
			[]string{"matched 0", "only_provider 03-14 gpt-5-mini"}},
		"a correction hides nothing": {aws,
			[]string{bill(",ChargeClass", "5.00045"+onBedrock+",", "-5"+onBedrock+",Correction")},
			[]string{"matched 0", "different 03-14 claude-sonnet-4-5 cost", "1 credit -5.00 USD"}},
		"model serving": {nil,
			[]string{bill("", "7,USD,Usage,Microsoft,Databricks,Gemini Model Serving")},
			[]string{"matched 0", "only_provider 03-14  not compared: Databricks: Gemini Model Serving", "1 model_service 7.00 USD"}},
		"charges without a model": {[]testCall{{deployment: "openai", model: "o3"}},
			[]string{costHeader + day14 + "0.00045,usd,o3\n" + day14 + "4,usd,file search\n" + day14 + "2,usd,\n"},
			[]string{"matched 1", "only_provider 03-14  OpenAI cost: file search", "only_provider 03-14  OpenAI cost: no line item"}},
		"a line without figures": {[]testCall{{id: "a", deployment: "bedrock"}},
			[]string{bedrock("a", "", `"input":{}`)},
			[]string{"matched 0", "different a not compared: the line has neither tokens nor a cost"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := must(run(t, tc.calls, "", io.Discard, tc.files...))
			got := describe(m)
			for _, s := range m.Skipped {
				got = append(got, fmt.Sprintf("%d %s %s", s.Rows, s.Reason, s.Amount()))
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

// rowFormats has a header and row templates for every kind of file.
var rowFormats = func() map[string][]string {
	const (
		entry    = `{"requestId":"<id>","timestamp":"<start>","modelId":"<model>",`
		used     = entry + `"input":{"inputTokenCount":<n>},"output":{"outputTokenCount":10}}`
		response = `{"responseId":"<id>","usageMetadata":{"promptTokenCount":<n>,"candidatesTokenCount":10}}`
		check    = "Permissions are correctly set"
		openAI   = `{"start_time":"<start>","end_time":"<end>","results":[{"api_key_id":"<id>",`
		claude   = `{"starting_at":"<start>","ending_at":"<end>","results":[{"api_key_id":"<id>","model":"<model>",`
		charge   = "<cost>,USD,<start>,<end>,"
	)
	cell := func(text string) string { return `"` + strings.ReplaceAll(text, `"`, `""`) + `"` }
	event := func(text string) string { return fmt.Sprintf(`{"timestamp":1,"message":%q}`, text) }
	return map[string][]string{
		"plain":                {header, "<id>,<start>,<model>,<n>,10,<cost>"},
		"Bedrock":              {"", used, entry + `"errorCode":"Throttled"}`},
		"CloudWatch JSON":      {"", event(used), event(check)},
		"CloudWatch CSV":       {"@timestamp,@message\n", "1," + cell(used), "1," + check},
		"CloudWatch export":    {"", "<start> " + used, "<start> " + check},
		"Vertex JSON":          {"", `{"logging_time":"<start>","model":"<model>","full_response":` + response + "}"},
		"Vertex CSV":           {"logging_time,model,full_response\n", "<start>,<model>," + cell(response)},
		"OpenAI usage CSV":     {usageHeader, "<start>,<end>,1,<id>,<model>,<n>,10,0", "<start>,<end>,,,,,,"},
		"OpenAI cost CSV":      {costHeader, "<start>,<end>,<cost>,usd,<model>", "<start>,<end>,,,"},
		"OpenAI usage JSON":    {"", openAI + `"model":"<model>","input_tokens":<n>,"output_tokens":10}]}`, openAI + `"object":"images"}]}`},
		"OpenAI cost JSON":     {"", openAI + `"line_item":"<model>","amount":{"value":<cost>}}]}`},
		"Anthropic usage JSON": {"", claude + `"uncached_input_tokens":<n>,"output_tokens":10}]}`},
		"Anthropic cost JSON":  {"", claude + `"amount":"0.045"}]}`},
		"Anthropic cost CSV":   {"usage_date_utc,model,token_type,cost_usd\n", "<start>,<model>,<id>,<cost>"},
		"Anthropic usage CSV": {
			"usage_date_utc,model_version,usage_input_tokens_no_cache,usage_output_tokens,usage_input_tokens_cache_read,usage_input_tokens_cache_write\n",
			"<start>,<model>,<n>,10,0,0",
		},
		"FOCUS": {
			focusHeader, charge + "Usage,AWS,Amazon Bedrock,<model>", charge + "Usage,AWS,Amazon Bedrock,Guardrails",
			charge + "Usage,AWS,S3,<id>", charge + "Tax,AWS,Amazon Bedrock,VAT", "-" + charge + "Credit,AWS,Amazon Bedrock,<model>",
		},
	}
}()

func TestRowsAddUp(t *testing.T) {
	calls := []testCall{{id: "r0"}, {id: "r1", at: 24 * time.Hour}, {id: "r2", at: -time.Hour}, {id: "r3", unresolved: true}}
	log := logOf(len(calls), func(i int) testCall { return calls[i] })
	for name, format := range rowFormats {
		var all Rows
		for seed := range uint64(40) {
			random := rand.New(rand.NewPCG(seed, 0))
			pick := func(values ...string) string { return values[random.IntN(len(values))] }
			var texts []string
			var want uint64
			for file := range 1 + random.IntN(3) {
				text := format[0]
				for range 1 + random.IntN(12) {
					day := midnight.AddDate(0, 0, random.IntN(3)-1)
					text += strings.NewReplacer(
						"<id>", fmt.Sprint("r", random.IntN(6)), "<model>", pick(sonnet, sonnet, "claude-haiku-4-5"),
						"<start>", day.Format(time.RFC3339), "<end>", day.AddDate(0, 0, 1).Format(time.RFC3339),
						"<n>", pick("100", "100", "700"), "<cost>", pick("0.00045", "0.00045", "0.00091"),
					).Replace(pick(format[1:]...)) + "\n"
					want++
				}
				texts = append(texts, text+strings.Repeat("\n", file)) // no file is a copy
			}
			p := must(load(t.Context(), writeFiles(t, texts...), "", false))
			b := &kind.ReconcileBody{From: midnight.UnixNano(), To: midnight.AddDate(0, 0, 2).UnixNano(), LogSize: 100}
			for _, everyDeployment := range []bool{true, false} { // a job compares more than once
				m := must(p.compare(t.Context(), log, b, everyDeployment, io.Discard))
				var skipped uint64
				for _, s := range m.Skipped {
					skipped += s.Rows
				}
				r := m.Rows
				if r.Total != want || r.Matched+r.Listed+skipped != want || r.Skipped != skipped || b.Skipped != skipped {
					t.Fatalf("%s, seed %d: got %+v with %+v, want %d rows", name, seed, r, m.Skipped, want)
				}
				if r.Listed+r.SkippedModel > 0 && b.Different+b.OnlyProvider == 0 {
					t.Fatalf("%s, seed %d: %+v is recorded as %s", name, seed, r, Summary(b))
				}
				all = Rows{Matched: all.Matched + r.Matched, Listed: all.Listed + r.Listed, Skipped: all.Skipped + skipped}
			}
		}
		if min(all.Matched, all.Listed, all.Skipped) == 0 {
			t.Errorf("%s: the seeds give only %+v", name, all)
		}
	}
}

func TestCompanionFiles(t *testing.T) {
	exports := []string{"08/log.json.gz", "focus/data/BILLING_PERIOD=2026-03/focus-00001.csv.gz", "data/bedrock_output.json", "03/data/bill_output.csv"}
	companions := []string{
		"08/amazon-bedrock-logs-permission-check", "08/data/request-1_input.json.gz", "aws-logs-write-test",
		"aws-programmatic-access-test-object", "focus/metadata/focus-Manifest.json", "run/manifest.json", "run/_manifest.json",
	}
	dir := t.TempDir()
	for _, name := range append(companions, exports...) {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, fmt.Appendf(nil, `{"name":%q}`, name), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	files, dropped, err := listFiles([]string{dir}, true)
	if err != nil || len(files) != len(exports) || dropped != len(companions) {
		t.Errorf("got %v, %d dropped and the error %v, want %q", files, dropped, err, exports)
	}
	if err := os.WriteFile(filepath.Join(dir, "manifest.json"), []byte(`{"blobs":[{"blobName":"run/part_1.csv"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := listFiles([]string{dir}, true); !strings.Contains(fmt.Sprint(err), `part_1.csv", which is missing`) {
		t.Errorf("got %v, want an error about the missing part", err)
	}
}

func TestMissingLastPage(t *testing.T) {
	const usage, cost = `{"uncached_input_tokens":1,"output_tokens":1}`, `{"amount":"1"}`
	page := func(result string, more bool) string {
		return fmt.Sprintf(`{"data":[{"starting_at":"2026-03-14","ending_at":"2026-03-15","results":[%s]}],"has_more":%t}`, result, more)
	}
	for _, tc := range []struct{ files, want []string }{
		{[]string{page(usage, true)}, []string{"Anthropic usage"}},
		{[]string{page(usage, true) + page(usage, false)}, nil},
		{[]string{page(usage, true), page(usage, false)}, nil},
		{[]string{page(cost, true), page("", false)}, nil},
		{[]string{page(cost, true), page(usage, false)}, []string{"Anthropic cost"}},
	} {
		if got := must(run(t, nil, "", io.Discard, tc.files...)).Incomplete; !cmp.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.files, got, tc.want)
		}
	}
}

func TestResolveKeepsWhatFilesCannotShow(t *testing.T) {
	const haiku = "claude-haiku-4-5"
	log := bedrock("a", "", bedrockUsage)
	for _, tc := range []struct {
		model, file string
		other       testCall
		reported    uint64
		want        string
	}{
		{sonnet, log, testCall{id: "b", model: haiku}, 0, ""},
		{sonnet, log, testCall{unused: true}, 5, "reported some"},
		{sonnet, log, testCall{id: "b"}, 0, "lack settled calls"},
		{haiku, log, testCall{unused: true}, 0, "may not cover"},
		{sonnet, `{"nextToken":"2","events":[` + log + "]}", testCall{unused: true}, 0, "last page"},
	} {
		m := must(run(t, []testCall{{model: tc.model, unresolved: true}, {id: "a"}, tc.other}, "", io.Discard, tc.file))
		_, got := m.resolution(m.open[10], &cretov1.OpenCall{Reported: map[string]uint64{kind.TokensInput: tc.reported}}, true)
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("got the reason %q, want %q", got, tc.want)
		}
	}
}

func TestDroppedRowIsNamed(t *testing.T) {
	for cost, want := range map[string]int{"0.00045": 0, "7": 2} { // an equal row loses nothing
		p, err := load(t.Context(), writeFiles(t, costHeader+day14+"0.00045,usd,o3\n", costHeader+day14+cost+",usd,o3\n\n"), "", false)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.describeReplaced(); len(got) != want || want > 0 && !strings.Contains(got[0], "line 2 was left out as an earlier export of") {
			t.Errorf("%s: got %q, want %d lines", cost, got, want)
		}
	}
}
