package gateway

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/gateway/wire"
)

// codingRequest returns a coding agent's request, whose tool results are source code.
func codingRequest(api wire.API, size int) []byte {
	const source = "// load%x reads the settings — one \"name=value\" per line.\nfunc load(path string) ([]string, error) {\n" +
		"\ttext, err := os.ReadFile(filepath.Join(path, \"app.conf\"))\n\tif err != nil || len(text) > maxSize {\n" +
		"\t\treturn nil, errors.Join(err, errors.New(\"cannot read \\\"settings\\\"\"))\n\t}\n\treturn strings.Split(string(text), \"\\n\"), nil\n}\n\n"
	const schema = `{"type":"object","properties":{"path":{"type":"string"},"limit":{"type":"integer"}},"required":["path"]}`
	tool := `,{"type":"function","function":{"name":"read","description":%q,"parameters":%s}}`
	turn := `,{"role":"assistant","content":%q,"tool_calls":[{"id":"c","type":"function","function":{"name":"read","arguments":"{\"path\":\"a.go\"}"}}]},` +
		`{"role":"tool","tool_call_id":"c","content":%s}`
	if api == wire.Messages {
		tool = `,{"name":"read","description":%q,"input_schema":%s}`
		turn = `,{"role":"assistant","content":[{"type":"text","text":%q},{"type":"tool_use","id":"c","name":"read","input":{"path":"a.go"}}]},` +
			`{"role":"user","content":[{"type":"tool_result","tool_use_id":"c","content":%s}]}`
	}
	prose := strings.Repeat("Read the package and run its tests before changing any of its files.\n", 2)
	tools := strings.Repeat(fmt.Sprintf(tool, strings.Repeat(prose, 5), schema), 1+size/(20<<10))[1:]
	body := fmt.Appendf(nil, `{"model":"alias","max_tokens":256,"tools":[%s],"messages":[{"role":"user","content":"Start."}`, tools)
	for i := 0; len(body) < size; i++ {
		body = fmt.Appendf(body, turn, prose, strconv.Quote(strings.Repeat(fmt.Sprintf(source, i), 1+i*7%12)))
	}
	return append(body, "]}"...)
}

// noCounts is a ledger that has no token counts.
type noCounts struct{ Conn }

func (noCounts) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	return nil
}

func cpuTime(clock int32) int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(clock, &now) // the clock exists
	return now.Nano()
}

// BenchmarkLargePrompt sends requests through the gateway, and through a proxy that only hashes them.
// cpu-µs/op includes the caller and the provider. before-µs/op is the handler's CPU time until it sends.
func BenchmarkLargePrompt(b *testing.B) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		usage := `"prompt_tokens":90000,"completion_tokens":1`
		if strings.HasSuffix(r.URL.Path, "/messages") {
			usage = `"input_tokens":90000,"output_tokens":1`
		}
		fmt.Fprintf(w, `{"usage":{%s}}`, usage)
	}))
	defer provider.Close()
	var started, before atomic.Int64
	sending := func(*http.Request) (*url.URL, error) {
		before.Add(cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) - started.Load())
		runtime.UnlockOSThread()
		return nil, nil
	}
	h := newHarness(b, "deployments: [{name: alias, model: m, apis: [chat, messages], url: '"+provider.URL+"'}]", []string{"m"}, nil)
	h.client = noCounts{}
	h.router.Load().members(wire.Chat, "alias", false)[0].transport.Proxy = sending

	address, _ := url.Parse(provider.URL)
	proxy, buffer := httputil.NewSingleHostReverseProxy(address), new(bytes.Buffer)
	proxy.Transport = &http.Transport{Proxy: sending}
	bare := func(w http.ResponseWriter, r *http.Request) {
		buffer.Reset()
		_, _ = buffer.ReadFrom(r.Body)
		w.Header().Set("Digest", fmt.Sprintf("%x", sha256.Sum256(buffer.Bytes())))
		r.Body = io.NopCloser(bytes.NewReader(buffer.Bytes()))
		proxy.ServeHTTP(w, r)
	}

	run := func(name string, handler http.HandlerFunc, api wire.API, size int) {
		b.Run(fmt.Sprintf("%s/%s/%dKiB", name, api, size>>10), func(b *testing.B) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				runtime.LockOSThread()
				started.Store(cpuTime(unix.CLOCK_THREAD_CPUTIME_ID))
				handler(w, r)
			}))
			defer server.Close()
			body, start := codingRequest(api, size), cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)
			before.Store(0)
			b.ReportAllocs()
			for b.Loop() {
				req, _ := http.NewRequest(http.MethodPost, server.URL+api.Path(), bytes.NewReader(body))
				req.Header.Set("Authorization", "Bearer "+agentKey)
				resp, err := server.Client().Do(req)
				check(b, err)
				text, _ := io.ReadAll(resp.Body)
				if resp.Body.Close(); resp.StatusCode != http.StatusOK {
					b.Fatalf("got status %d: %s", resp.StatusCode, text)
				}
			}
			b.ReportMetric(float64(cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)-start)/1e3/float64(b.N), "cpu-µs/op")
			b.ReportMetric(float64(before.Load())/1e3/float64(b.N), "before-µs/op")
		})
	}
	for _, size := range []int{1 << 10, 200 << 10, 400 << 10} {
		run("proxy", bare, wire.Chat, size)
		run("gateway", h.ServeHTTP, wire.Chat, size)
		run("gateway", h.ServeHTTP, wire.Messages, size)
	}
}
