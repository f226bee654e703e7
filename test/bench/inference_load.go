package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
)

// callLoad is a closed loop of Messages requests, by default with a prompt of about 1 KiB.
type callLoad struct {
	key, name   string // for -only, and for figures
	concurrency int
	rate        float64 // most calls per second; 0: no limit
	minCalls    int     // of a turn, which lasts longer if it needs to
	chunks      int     // output tokens, one per event of a stream
	stream      bool
	chat        bool   // use Chat Completions instead
	script      string // more settings for the provider
	header      map[string]string
	next        nextBody
}

// nextBody returns the body of a single caller's next request. The response to its last one can be nil.
type nextBody func(ctx context.Context, e *endpoint, response []byte) ([]byte, error)

// body is valid in both APIs.
func (l callLoad) body() []byte {
	prompt := strings.Repeat("Summarize this line in plain words. ", 28) + fmt.Sprintf("[[fake output=%d %s]]", l.chunks, l.script)
	return fmt.Appendf(nil, `{"model":%q,"max_tokens":256,"stream":%t,"messages":[{"role":"user","content":%q}]}`, provider.Large, l.stream, prompt)
}

// endpoint is a server with the model APIs.
type endpoint struct {
	name, url string
	keys      []string          // shared among the callers
	require   map[string]string // headers of every response
	client    *http.Client

	pids                  []int   // of the proxy
	ledgerPID             int     // only for Creto
	metricsURL            string  // only for Creto
	idleProxy, idleLedger float64 // cores that they use without calls
}

func newEndpoint(name, url string, keys ...string) *endpoint {
	// A server that closes an idle connection would race with a new request.
	transport := &http.Transport{MaxIdleConnsPerHost: 32, IdleConnTimeout: 2 * time.Second}
	return &endpoint{name: name, url: url, keys: keys, client: &http.Client{Transport: transport, Timeout: 2 * time.Minute}}
}

func (e *endpoint) peakMemory() Figure {
	f := Figure{Name: e.name + ", peak memory", Unit: "MiB"}
	for _, pid := range e.pids {
		f.Value += memoryMiB(pid, "VmHWM")
	}
	if e.ledgerPID != 0 {
		f.More = map[string]float64{"ledger_MiB": memoryMiB(e.ledgerPID, "VmHWM")}
	}
	return f
}

// run lets each caller make one call, and more until d has passed. If allStarted is not nil, it is
// called once when as many responses have begun as there are callers. Latency leaves out pacing and
// the time to prepare a body.
func (e *endpoint) run(ctx context.Context, load callLoad, d time.Duration, allStarted func()) (_ latencies, err error) {
	body := load.body()
	if load.next != nil {
		if body, err = load.next(ctx, e, nil); err != nil {
			return nil, err
		}
	}
	var responses atomic.Int64
	started := func() {
		if allStarted != nil && responses.Add(1) == int64(load.concurrency) {
			allStarted()
		}
	}
	took := make([]latencies, load.concurrency)
	_, err = generator{callers: load.concurrency, length: d, rate: load.rate}.run(ctx, func(ctx context.Context, caller, _ int) error {
		start := time.Now()
		response, err := e.call(ctx, e.keys[caller%len(e.keys)], load, body, started)
		if err != nil {
			return fmt.Errorf("%s: %w", e.name, err)
		}
		if took[caller] = append(took[caller], time.Since(start)); load.next != nil {
			body, err = load.next(ctx, e, response)
		}
		return err
	})
	return slices.Concat(took...), err
}

// call reads a whole response and checks that it has all of the provider's text.
func (e *endpoint) call(ctx context.Context, key string, load callLoad, body []byte, started func()) ([]byte, error) {
	path := "/messages"
	if load.chat {
		path = "/chat/completions"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+key)
	req.Header.Set("Content-Type", "application/json")
	if !load.chat {
		req.Header.Set("Anthropic-Version", "2023-06-01")
	}
	for name, value := range load.header {
		req.Header.Set(name, value)
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	r := bufio.NewReader(resp.Body)
	if _, err := r.Peek(1); err == nil && resp.StatusCode == http.StatusOK {
		started()
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	if got := bytes.Count(text, []byte(provider.Word)); resp.StatusCode != http.StatusOK || got != load.chunks {
		return nil, fmt.Errorf("got %s with %d of %d words: %.500s", resp.Status, got, load.chunks, text)
	}
	for name, want := range e.require {
		if got := resp.Header.Get(name); got != want {
			return nil, fmt.Errorf("the response header %s is %q, want %q", name, got, want)
		}
	}
	return text, nil
}
