package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/creto-systems/creto/access/agents"
)

const listPrices = `id: list
currency: USD
effective: 1970-01-01T00:00:00Z
charges:
  - {id: input, meter: llm_tokens_input, where: {model: [small]}, tiers: [{price: "1", per: "1000"}]}
  - {id: output, meter: llm_tokens_output, where: {model: [small]}, tiers: [{price: "2", per: "1000"}]}
  - {id: messages, meter: messages, tiers: [{price: "0.01"}]}
  - {id: bytes, meter: message_bytes, tiers: [{price: "0"}]}
  - {id: cpu, meter: sandbox_cpu_ns, tiers: [{price: "0.001", per: "1000000000"}]}
  - {id: wall, meter: sandbox_wall_ns, tiers: [{price: "0.001", per: "1000000000"}]}
  - {id: memory, meter: memory_gib_seconds, tiers: [{price: "0"}]}
  - {id: egress, meter: egress_bytes, tiers: [{price: "0"}]}
`

func (m *maker) path(name string) string { return filepath.Join(m.dev.Dir, name) }

func (m *maker) read(name string) []byte { return must(os.ReadFile(m.path(name))) }

// await repeats a command until its JSON output matches a pattern.
func (m *maker) await(line, pattern string) {
	for try := 0; !regexp.MustCompile(pattern).MatchString(m.cli(line + " -o json")); try++ {
		if try == 100 {
			log.Panicf("creto %s never printed %s", line, pattern)
		}
		time.Sleep(300 * time.Millisecond)
	}
}

// gateway is the released gateway, with a mock provider and a connection to the cluster that the
// provider can cut.
type gateway struct {
	m    *maker
	url  string
	stop func()
}

func (m *maker) startGateway() *gateway {
	addr, disconnect := forward(must(m.dev.Ready()).GRPC[0])
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		prompt, usage := must(io.ReadAll(r.Body)), `,"usage":{"prompt_tokens":20,"completion_tokens":10}`
		if bytes.Contains(prompt, []byte("omit usage")) {
			usage = ""
		}
		if bytes.Contains(prompt, []byte("disconnect")) {
			disconnect()
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"id":"chatcmpl-1","object":"chat.completion","model":"small",`+
			`"choices":[{"message":{"role":"assistant","content":"ok"},"finish_reason":"stop"}]%s}`, usage)
	}))
	// Tests replace these two addresses in the file with those of their own servers.
	m.about.Vars["GATEWAY_CLUSTER"], m.about.Vars["GATEWAY_PROVIDER"] = addr, provider.URL
	m.save("gateway/gateway.yaml", fmt.Sprintf(`listen: 127.0.0.1:0
metrics_listen: 127.0.0.1:0
data_dir: data
price_book: list
cluster: {addresses: [%q], ca_file: ca.pem, key_file: gateway.key, token_file: gateway.token}
deployments:
  - {name: small, url: "%s/v1", model: small, timeout: 30m}
`, addr, provider.URL))
	cmd := m.command("inference serve --config gateway/gateway.yaml --ready gateway.json")
	check(cmd.Start())
	var ready struct {
		URL string `json:"inference_url"`
	}
	for try := 0; ready.URL == ""; try++ {
		time.Sleep(100 * time.Millisecond)
		if text, err := os.ReadFile(m.path("gateway.json")); err == nil || try == 600 {
			check(json.Unmarshal(text, &ready))
		}
	}
	return &gateway{m, ready.URL, func() {
		check(cmd.Process.Signal(syscall.SIGTERM))
		check(cmd.Wait())
		provider.Close()
		disconnect()
	}}
}

// call makes a model call as the agent bot. If dir is set, it saves the bodies there.
func (g *gateway) call(prompt, dir string) (id, salt string) {
	body := fmt.Sprintf(`{"model":"small","max_tokens":100,"messages":[{"role":"user","content":%q}]}`, prompt)
	req := must(http.NewRequest("POST", g.url+"/chat/completions", strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+must(agents.NewStore(g.m.path("keys"), g.m.dev.Tenant).Token("bot")))
	resp := must(http.DefaultClient.Do(req))
	defer resp.Body.Close()
	answer := must(io.ReadAll(resp.Body))
	if resp.StatusCode != http.StatusOK {
		log.Panicf("model call: %s: %s", resp.Status, answer)
	}
	if dir != "" {
		g.m.save(dir+"request.json", body)
		g.m.save(dir+"response.json", string(answer))
	}
	return resp.Header.Get("Creto-Call-Id"), resp.Header.Get("Creto-Salt")
}

// forward relays TCP connections to target until disconnect is called.
func forward(target string) (addr string, disconnect func()) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var mu sync.Mutex
	open := []io.Closer{l}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out := must(net.Dial("tcp", target))
			mu.Lock()
			open = append(open, in, out)
			mu.Unlock()
			go io.Copy(in, out)
			go io.Copy(out, in)
		}
	}()
	return l.Addr().String(), func() {
		mu.Lock()
		defer mu.Unlock()
		for _, c := range open {
			c.Close()
		}
	}
}
