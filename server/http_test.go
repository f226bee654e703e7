package server

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// What differs from run to run.
var varying = []struct {
	what *regexp.Regexp
	with string
}{
	{regexp.MustCompile(`"lago_id":"[0-9a-f-]{36}"`), `"lago_id":"UUID"`},
	{regexp.MustCompile(`"created_at":"[0-9TZ:.-]+"`), `"created_at":"TIME"`},
	{regexp.MustCompile(`"(time_ns|until_ns)":"\d+"`), `"$1":"N"`},
	{regexp.MustCompile(`"time_quality":"[A-Z]+ TEST"`), `"time_quality":"Q"`},
	{regexp.MustCompile(`"node_id":"[a-z2-7]+"`), `"node_id":"NODE"`},
	{regexp.MustCompile(`query from [0-9TZ:-]+`), "query from TIME"},
	{regexp.MustCompile(`intent digest [0-9a-f]{64}`), "intent digest HASH"},
	{regexp.MustCompile(`"(receipt|leaf_hash)":"[A-Za-z0-9+/=]+"`), `"$1":"BYTES"`},
	{regexp.MustCompile(`"detail":"[A-Za-z0-9+/=]{40,}"`), `"detail":"BYTES"`},
	{regexp.MustCompile(`"receipt_signatures":\["[^"]+"\]`), `"receipt_signatures":["BYTES"]`},
}

// TestHTTPTranscripts holds what callers over HTTP get against recorded exchanges, status line, content type and body. A request is a line with
// method and path, headers, and a body up to the line that begins with "<"; -update records the answers anew.
func TestHTTPTranscripts(t *testing.T) {
	lane.Integration(t)
	lane.Reads(t, "docs/guides/usage.md")
	s := openShop(t, DevConfig{Nodes: 1})
	for _, meter := range []string{"pages", "images"} {
		s.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: s.account, Meter: meter, Period: meterkind.Total, Limit: 3, Mode: meterkind.Block})
	}
	s.byAuthority(meterkind.MeterDefine, &meterkind.MeterBody{
		Name: "prompt_tokens", Version: 1, Unit: "token", Aggregation: meterkind.Sum, Kind: "prompt", Property: "tokens", GroupBy: []string{"model"},
	})
	s.byAuthority(meterkind.MeterDefine, &meterkind.MeterBody{Name: "request", Version: 1, Unit: "request", Aggregation: meterkind.Count, Kind: "request", GroupBy: []string{"route"}})
	s.byAuthority(meterkind.MeterDefine, &meterkind.MeterBody{Name: "tokens", Version: 1, Unit: "token", Aggregation: meterkind.Sum, GroupBy: []string{"model"}})
	files, err := filepath.Glob("testdata/http/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("transcripts: got %v, %v, want some", files, err)
	}
	names := strings.NewReplacer("$ACCOUNT64", base64.StdEncoding.EncodeToString(s.account[:]), "$ACCOUNT", s.account.String(), "$TENANT", s.Tenant.String(), "$READ", s.ReadToken, "$TOKEN", s.token)
	back := strings.NewReplacer(s.account.String(), "$ACCOUNT", s.Tenant.String(), "$TENANT", s.service.String(), "$SERVICE")
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			raw, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var out []string
			for part := range strings.SplitSeq(strings.TrimSpace(string(raw)), "\n\n") {
				request, _, _ := strings.Cut(part, "\n<")
				out = append(out, request+"\n"+back.Replace(exchange(t, s.Servers()[0].APIURL(), names.Replace(request))))
			}
			got := strings.Join(out, "\n\n") + "\n"
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(string(raw), got); diff != "" && !*update {
				t.Errorf("-update records it anew (-want +got):\n%s", diff)
			}
		})
	}
	t.Run("examples", s.runExamples)
}

// exchange makes one request and writes its answer down.
func exchange(t testing.TB, url, request string) string {
	t.Helper()
	lines := strings.Split(request, "\n")
	for strings.HasPrefix(lines[0], "#") {
		lines = lines[1:]
	}
	method, path, _ := strings.Cut(lines[0], " ")
	headers := make(http.Header)
	lines = lines[1:]
	for len(lines) > 0 && !strings.HasPrefix(lines[0], "{") && !strings.HasPrefix(lines[0], "[") {
		name, value, _ := strings.Cut(lines[0], ": ")
		headers.Set(name, value)
		lines = lines[1:]
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = headers
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	checkAgainstOpenAPI(t, resp, b)
	if strings.Contains(resp.Header.Get("Content-Type"), "json") {
		b = dense(t, b)
	}
	return masked(strings.TrimSpace("< "+resp.Status+" "+resp.Header.Get("Content-Type")) + "\n" + string(b))
}

// dense is JSON without spaces: the translation puts some in at random, so that nobody relies on them.
func dense(t testing.TB, answer []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := json.Compact(&b, answer); err != nil {
		t.Fatalf("answer %q: %v", answer, err)
	}
	return b.Bytes()
}

func masked(answer string) string {
	for _, v := range varying {
		answer = v.what.ReplaceAllString(answer, v.with)
	}
	return strings.TrimSpace(answer)
}

// example is a command and its answer, as they stand in a page.
var example = regexp.MustCompile("(?s)```sh\n([^`]+)```\n\n```json\n(.*?)```")

// shown is what a page has where answers differ from run to run.
var shown = []struct {
	what *regexp.Regexp
	with string
}{
	{regexp.MustCompile(`"index":"[1-9]\d*"`), `"index":"42"`},
	{regexp.MustCompile(`"time_ns":"[1-9]\d*"`), `"time_ns":"1767225600000000000"`},
	{regexp.MustCompile(`"time_quality":"[A-Z]+ TEST"`), `"time_quality":"GOOD"`},
	{regexp.MustCompile(`"(leaf_hash|detail)":"[A-Za-z0-9+/=]+"`), `"$1":"base64"`},
}

// runExamples runs the commands of docs/guides/usage.md as they stand there, and holds the answers against those that it shows.
func (s *shop) runExamples(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		lane.Missing(t, "%v", err)
	}
	const page = "../docs/guides/usage.md"
	raw, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	old := string(raw)
	found := example.FindAllStringSubmatchIndex(old, -1)
	if len(found) == 0 {
		t.Fatal("got no commands with answers, want some")
	}
	names := strings.NewReplacer(s.account.String(), "ACCOUNT")
	now, from := "", 0
	for _, at := range found {
		cmd := exec.CommandContext(t.Context(), "sh", "-euc", old[at[2]:at[3]])
		cmd.Env = append(os.Environ(), "API="+s.Servers()[0].APIURL(), "TOKEN="+s.token, "ACCOUNT="+s.account.String())
		answer, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", old[at[2]:at[3]], err)
		}
		plain := names.Replace(string(dense(t, answer)))
		for _, v := range shown {
			plain = v.what.ReplaceAllString(plain, v.with)
		}
		var b bytes.Buffer
		if err := json.Indent(&b, []byte(plain), "", "  "); err != nil {
			t.Fatal(err)
		}
		now += old[from:at[4]] + b.String() + "\n"
		from = at[5]
	}
	now += old[from:]
	if *update {
		if err := os.WriteFile(page, []byte(now), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(old, now); diff != "" {
		t.Errorf("-update records it anew (-want +got):\n%s", diff)
	}
}

// TestCallersOverHTTPAreNoneOfAnother: all of them come by one connection within the process, whose bounds must not let one who waits keep out
// the others.
func TestCallersOverHTTPAreNoneOfAnother(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1, configure: func(_ int, cfg *datadir.Config) { cfg.Limits.Streams = 1 }})
	get := func(ctx context.Context, path string) (*http.Response, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Servers()[0].APIURL()+"/v1/tenants/"+c.Tenant.String()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+c.ReadToken)
		return http.DefaultClient.Do(req)
	}
	waits, err := get(t.Context(), "/tail?filter.from_index=0&filter.from_time_ns=1") // answers with what there is, and goes on
	if err != nil {
		t.Fatal(err)
	}
	defer waits.Body.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	other, err := get(ctx, "/identities")
	if err != nil {
		t.Fatalf("beside a caller who waits: got %v, want an answer", err)
	}
	defer other.Body.Close()
	if waits.StatusCode != http.StatusOK || other.StatusCode != http.StatusOK {
		t.Errorf("got %s and %s, want both answered", waits.Status, other.Status)
	}
}
