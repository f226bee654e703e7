package reconcile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	sonnet = "claude-sonnet-4-5"
	header = "request_id,time,model,input_tokens,output_tokens,cost\n"
)

var midnight = time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// testCall starts at midnight plus at, and uses 100 input and 10 output tokens for 0.00045 USD.
type testCall struct {
	id, deployment, model string
	at, takes             time.Duration
	cached                uint64
	unresolved, unused    bool
}

func (c testCall) events(index uint64, visit func(*verify.Leaf, []byte)) {
	emit := func(index uint64, name string, at time.Duration, body any) {
		ev := nhi.Event{V: 1, Kind: name, Body: canon.MustMarshal(body)}
		visit(&verify.Leaf{Index: index, Kind: name, Time: midnight.Add(at).UnixNano(), Outcome: verify.Outcome{Code: verify.OutcomeAccepted}}, must(ev.Encode()))
	}
	r := kind.CallReserveBody{
		Deployment: "anthropic", Provider: "anthropic", Model: sonnet, DataClass: 1, Book: nhi.Digest{1}, Currency: "USD", Timeout: int64(kind.CallLease),
	}
	if c.deployment != "" {
		r.Deployment, r.Provider = c.deployment, c.deployment
	}
	if c.model != "" {
		r.Model = c.model
	}
	s := kind.CallSettleBody{Call: index, RequestID: c.id}
	switch {
	case c.unused:
		r.Spare, s.Unused = 1, true
	case c.unresolved:
		s.Unresolved, s.Reason = true, "the stream broke"
	default:
		s.Cost, s.Quantities = 450_000, map[string]uint64{kind.TokensInput: 100, kind.TokensOutput: 6, kind.TokensReasoning: 4}
		if c.cached > 0 {
			s.Quantities[kind.TokensCacheRead] = c.cached
		}
	}
	emit(index, kind.CallReserve, c.at, r)
	emit(index+1, kind.CallSettle, c.at+c.takes, s)
}

// logOf gives the calls the IDs 10, 20 and so on.
func logOf(n int, call func(int) testCall) source {
	return func(visit func(*verify.Leaf, []byte) (bool, error)) (err error) {
		for i := 0; i < n && err == nil; i++ {
			call(i).events(uint64(10*i+10), func(leaf *verify.Leaf, payload []byte) {
				if err == nil {
					_, err = visit(leaf, payload)
				}
			})
		}
		return err
	}
}

func filesAt(path string) []File {
	files, _, err := listFiles([]string{path}, false)
	return must(files, err)
}

func writeFiles(t testing.TB, texts ...string) []File {
	dir := t.TempDir()
	for i, text := range texts {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("file", i)), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filesAt(dir)
}

// run chooses the period and the deployments as the command does by default.
func run(t *testing.T, calls []testCall, zone string, w io.Writer, texts ...string) (*match, error) {
	p, err := load(t.Context(), writeFiles(t, texts...), zone, false)
	if err != nil {
		return nil, err
	}
	b, log := &kind.ReconcileBody{LogSize: 1 << 40}, logOf(len(calls), func(i int) testCall { return calls[i] })
	if b.From, b.To, err = p.period(0, 0); err != nil {
		return nil, err
	}
	m, err := p.compare(t.Context(), log, b, true, io.Discard)
	if err != nil {
		return nil, err
	}
	if b.Deployments, err = m.coveredDeployments(false); err != nil {
		return nil, err
	}
	return p.compare(t.Context(), log, b, false, w)
}

func describe(m *match) []string {
	lines := []string{fmt.Sprint("matched ", m.Matched)}
	for class, list := range map[string][]Finding{different: m.Different, onlyProvider: m.OnlyProvider, onlyCreto: m.OnlyCreto} {
		for _, f := range list {
			if m.Daily {
				f.RequestID = f.Time.Format("01-02 ") + f.Model
			}
			lines = append(lines, strings.TrimSpace(class+" "+f.RequestID+" "+f.Note))
		}
	}
	for name, n := range map[string]uint64{"repeated": m.Counts.Repeated, "crossing": m.Counts.Crossing, "other": m.Counts.OtherCalls, "failed": m.Counts.Failed} {
		if n > 0 {
			lines = append(lines, fmt.Sprint(name, " ", n))
		}
	}
	slices.Sort(lines[1:])
	return lines
}

func row(id, figures string) string {
	return id + ",2026-03-14T12:00:00Z," + sonnet + "," + figures + "\n"
}

func bedrock(id, call, rest string) string {
	return `{"schemaType":"ModelInvocationLog","timestamp":"2026-03-14T12:00:00Z","requestId":"` + id + `","operation":"Converse",` +
		`"modelId":"us.anthropic.claude-sonnet-4-5-20250929-v1:0","requestMetadata":{"creto_call":"` + call + `"},` + rest + "}\n"
}

const (
	bedrockUsage = `"input":{"inputTokenCount":100},"output":{"outputTokenCount":10}`
	usageHeader  = "start_time,end_time,num_model_requests,api_key_id,model,input_tokens,output_tokens,input_cached_tokens\n"
	costHeader   = "start_time,end_time,amount_value,amount_currency,line_item\n"
	focusHeader  = "BilledCost,BillingCurrency,ChargePeriodStart,ChargePeriodEnd,ChargeCategory,ProviderName,ServiceName,ChargeDescription\n"
	day14, day15 = "1773446400,1773532800,", "1773532800,1773619200,"
)

func TestMatch(t *testing.T) {
	const noon, day, same = 12 * time.Hour, 24 * time.Hour, "100,10,0.00045"
	a, b := testCall{id: "a", at: noon}, testCall{id: "b", at: noon}
	gpt := func(at, takes time.Duration) testCall {
		return testCall{deployment: "openai", model: "gpt-5", at: at, takes: takes}
	}
	for name, tc := range map[string]struct {
		calls []testCall
		zone  string
		files []string
		want  []string
	}{
		"each class": {
			calls: []testCall{a, b, {id: "c", at: noon}, {id: "open", at: noon, unresolved: true}, {at: noon, unused: true}},
			files: []string{header + row("a", same) + row("b", "101,11,0.0009") + row("direct", same) + row("open", same)},
			want:  []string{"matched 1", "different b input tokens, output tokens, cost", "different open not settled", "only_creto c", "only_provider direct"},
		},
		"overlapping files": {
			calls: []testCall{a, b},
			files: []string{header + row("a", same), header + row("a", same) + row("b", same) + row("x", same), header + row("x", same)},
			want:  []string{"matched 2", "only_provider x", "repeated 2"},
		},
		"files that disagree": {
			calls: []testCall{a},
			files: []string{header + row("a", same) + row("a", "100,20,0.00045")},
			want:  []string{"matched 0", "different a the files list it twice with different figures", "repeated 1"},
		},
		"one line cannot explain two calls": {calls: []testCall{a, a}, files: []string{header + row("a", same)}, want: []string{"matched 1", "only_creto a"}},
		"costs are as exact as the file's": {
			calls: []testCall{a, b},
			files: []string{header + row("a", "100,10,0.0005") + row("b", "100,10,0.0006")},
			want:  []string{"matched 1", "different b cost"},
		},
		"input with or without the cache": {
			calls: []testCall{{id: "a", at: noon, cached: 50}, {id: "b", at: noon, cached: 50}, {id: "c", at: noon, cached: 50}},
			files: []string{header + row("a", "150,10,0.00045") + row("b", same) + row("c", "120,10,0.00045")},
			want:  []string{"matched 2", "different c input tokens"},
		},
		"thousands in token counts": {
			calls: []testCall{{id: "a", at: noon, cached: 1900}},
			files: []string{header + row("a", `"2,000",10,0.00045`)},
			want:  []string{"matched 1"},
		},
		"another model": {
			calls: []testCall{{id: "a", at: noon, model: "claude-haiku-4-5"}},
			files: []string{header + row("a", same)},
			want:  []string{"matched 0", "different a the provider's model is " + sonnet},
		},
		"edges of the period": {
			calls: []testCall{{id: "earlier", at: -noon}, {id: "a", at: -time.Second, takes: time.Minute}, {id: "late", at: day - time.Second, takes: time.Minute}, {id: "next", at: day}},
			files: []string{header + "a,2026-03-14T00:00:30Z," + sonnet + "," + same},
			want:  []string{"matched 1", "crossing 1"},
		},
		"days in the files' time zone": {
			calls: []testCall{{id: "before", at: 6 * time.Hour}, a, {id: "evening", at: day + 6*time.Hour}},
			zone:  "America/Los_Angeles",
			files: []string{header + "a,2026-03-14 05:00:00," + sonnet + "," + same},
			want:  []string{"matched 1", "only_creto evening"},
		},
		"calls to another provider": {calls: []testCall{a, gpt(noon, 0)}, files: []string{header + row("a", same)}, want: []string{"matched 1", "other 1"}},
		"the call's ID in metadata": {
			calls: []testCall{{deployment: "bedrock", at: noon}, {id: "b", deployment: "bedrock", at: noon}},
			files: []string{bedrock("retried", "10", `"errorCode":"ThrottlingException"`) + bedrock("a", "10", bedrockUsage) + bedrock("copy", "20", bedrockUsage) + bedrock("b", "20", bedrockUsage)},
			want:  []string{"matched 2", "failed 1", "only_provider copy"},
		},
		"daily totals": {
			calls: []testCall{gpt(noon, 0), gpt(noon, 0), a, {deployment: "openai", model: "o3", at: noon}, gpt(day+noon, 0)},
			files: []string{
				usageHeader + day14 + "1,k1,gpt-5-2025-08-07,100,10,0\n" + day14 + "1,k2,gpt-5,100,10,0\n" + day15 + "2,k1,gpt-5,200,10,0\n" + day15 + "1,k1,gpt-4o,1,1,0\n",
				costHeader + day14 + "0.0009,usd,\"gpt-5, input\"\n",
			},
			want: []string{"matched 1", "different 03-15 gpt-5 input tokens", "only_creto 03-14 o3", "only_provider 03-15 gpt-4o", "other 1"},
		},
		"a day exported twice": {
			calls: []testCall{gpt(noon, 0), gpt(noon, 0)},
			files: []string{usageHeader + day14 + "1,k,gpt-5,100,10,0\n", usageHeader + day14 + "2,k,gpt-5,200,20,0\n"},
			want:  []string{"matched 1", "repeated 1"},
		},
		"a call across midnight counts on either day": {
			calls: []testCall{gpt(-time.Second, time.Minute), gpt(noon, 0), gpt(day-time.Second, time.Minute)},
			files: []string{usageHeader + day14 + "2,k,gpt-5,200,20,0\n" + day15 + "1,k,gpt-5,100,10,0\n"},
			want:  []string{"matched 2"},
		},
		"fees without a model": {
			calls: []testCall{gpt(noon, 0)},
			files: []string{costHeader + day14 + "0.00015,usd,\"gpt-5, input\"\n" + day14 + "0.0003,usd,web search tool calls\n"},
			want:  []string{"matched 2"},
		},
		"totals of all models": {
			calls: []testCall{gpt(noon, 0), {deployment: "openai", model: "o3", at: noon}},
			files: []string{usageHeader + day14 + "2,,,200,20,0\n"},
			want:  []string{"matched 1"},
		},
		"FOCUS": {
			calls: []testCall{{deployment: "bedrock", model: "us.anthropic.claude-sonnet-4-5-20250929-v1:0", at: noon}, gpt(noon, 0)},
			files: []string{focusHeader + "0.00045,USD,2026-03-14T12:00:00Z,2026-03-14T13:00:00Z,Usage,AWS,Claude Sonnet 4.5 (Amazon Bedrock Edition),Input\n"},
			want:  []string{"matched 1", "other 1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, err := run(t, tc.calls, tc.zone, io.Discard, tc.files...)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, describe(m)); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

func TestUnusableFiles(t *testing.T) {
	for want, files := range map[string][]string{
		"separately":            {header + row("a", "1,1,1"), usageHeader + day14 + "1,k,gpt-5,1,1,0\n"},
		"same days":             {usageHeader + day14 + "1,k,gpt-5,1,1,0\n", usageHeader + "1773450000,1773536400,1,k,gpt-5,1,1,0\n"},
		"pass --from and --to":  {header},
		"too many for one call": {header + row("a", "5000000000,1,1")},
	} {
		if _, err := run(t, nil, "", io.Discard, files...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// A pack's digest covers these bytes, so they must not change within a format.
func TestFindingsFile(t *testing.T) {
	var got bytes.Buffer
	m := must(run(t, []testCall{{id: "a", at: time.Hour}}, "", &got, header+row("a", "100,10,0.0009")+row("=1+1", "1,2,0.5")))
	want := strings.Join(findingColumns, ",") + "\n" +
		"different,a,10,2026-03-14T01:00:00Z,claude-sonnet-4-5,anthropic,,cost,FILE,2,100,,,10,0.0009,,100,0,0,10,0.00045,USD\n" +
		"only_provider,'=1+1,,2026-03-14T12:00:00Z,claude-sonnet-4-5,,,,FILE,3,1,,,2,0.50,,,,,,,\n"
	if diff := cmp.Diff(want, strings.ReplaceAll(got.String(), m.Files[0].SHA256, "FILE")); diff != "" {
		t.Errorf("CSV (-want +got):\n%s", diff)
	}
}

func TestResolution(t *testing.T) {
	const noon = 12 * time.Hour
	m := must(run(t, []testCall{
		{id: "listed", at: noon, unresolved: true},
		{id: "absent", at: noon, unresolved: true},
		{at: noon, unresolved: true},
		{at: time.Hour, unresolved: true},
		{id: "late", at: 24*time.Hour - time.Second, takes: time.Minute, unresolved: true},
		{id: "empty", at: noon, unresolved: true},
		{at: 20 * time.Hour, unresolved: true},
	}, "", io.Discard, header+row("listed", "150,10,1")+row("unknown", "1,1,1")+row("empty", "0,0,0")))
	reported := map[string]uint64{kind.TokensInput: 100, kind.TokensCacheRead: 50, kind.TokensReasoning: 1, "llm_web_searches": 2}
	for _, tc := range []struct {
		id       uint64
		complete bool
		open     *cretov1.OpenCall
		want     string
	}{
		{10, false, nil, "[{llm_tokens_input 150} {llm_tokens_output 10}]"},
		{10, false, &cretov1.OpenCall{Reported: reported}, "[{llm_tokens_cache_read 50} {llm_tokens_input 100} {llm_tokens_output 10} {llm_web_searches 2}]"},
		{10, true, &cretov1.OpenCall{SilentNs: 1}, "may still settle"},
		{20, false, nil, "pass --complete"},
		{20, true, nil, "begun to answer"},
		{30, true, nil, "may be about them"},
		{40, true, nil, "[]"},
		{50, true, nil, "ran past the end"},
		{60, false, nil, "pass --complete"},
		{60, true, nil, "[]"},
		{70, true, nil, "after the files' last line"},
	} {
		r, got := m.resolution(m.open[tc.id], tc.open, tc.complete)
		if got == "" {
			var parts []string
			for _, q := range r.Usage {
				parts = append(parts, fmt.Sprintf("{%s %d}", q.Meter, q.N))
			}
			got = fmt.Sprint(parts)
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("call %d, complete %v: got %s, want %s", tc.id, tc.complete, got, tc.want)
		}
	}
}

func TestModelKey(t *testing.T) {
	models := map[string]int{}
	for i, names := range [][]string{
		{sonnet, "Claude 4.5 Sonnet", "claude-sonnet-4-5@20250929", "arn:aws:bedrock:us-east-1:1:inference-profile/us.anthropic.claude-sonnet-4-5-20250929-v1:0"},
		{"claude-sonnet-4", "claude-sonnet-4-20250514"},
		{"gpt-4o", "gpt-4o-2024-08-06", "azure/gpt-4o", "gpt-4o-1120"},
		{"gpt-4o-mini"}, {"o4-mini"}, {"gpt-4.1", "gpt-4.1-2025-04-14"}, {"gpt-5.4"}, {"gpt-4.5"}, {"o1"}, {"o3"},
		{"gemini-2.0-flash", "publishers/google/models/gemini-2.0-flash-001"},
		{"amazon.nova-pro-v1:0", "nova-pro"},
	} {
		models[modelKey(names[0])]++
		for _, name := range names {
			if got, want := modelKey(name), modelKey(names[0]); got != want || len(models) != i+1 {
				t.Errorf("%s: got %q, want %q, which no other model has", name, got, want)
			}
		}
	}
}
