package egress

import (
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/secrets"
)

var masked = strings.Repeat("*", len(secretValue))

func TestSandbox15InjectionScope(t *testing.T) {
	f := newFixture(t)
	arrived := make(chan string, 1)
	for _, name := range []string{"api.test:443", "other.test:443"} {
		f.serveHTTP(name, func(w http.ResponseWriter, r *http.Request) { arrived <- string(must(httputil.DumpRequest(r, true))) })
	}
	f.addSecret(secrets.Item{Hosts: []string{"api.test", "public.test"}, Methods: []string{"POST"}, Paths: []string{"/v1"}})
	client, key := f.open(permitAll, permitSecret).client(true), f.env("KEY")
	basic := func(password string) string {
		return "Basic " + base64.StdEncoding.EncodeToString([]byte("me:"+password))
	}

	f.do(client, "POST https://api.test/v1/a", 200, "", "X-Key", "Bearer "+key, "Authorization", basic(key))
	if got := <-arrived; !strings.Contains(got, "Bearer "+secretValue) || !strings.Contains(got, basic(secretValue)) {
		t.Errorf("got %q, want the value in both headers", got)
	}
	for _, c := range [][2]string{
		{"POST https://other.test/v1/a", key}, {"POST https://api.test/v2", key}, {"POST https://api.test/v1/../v2", key}, {"GET https://api.test/v1/a", key},
		{"POST https://api.test/v1/" + key + "?" + key + " " + key, ""},
	} {
		f.do(client, c[0], 200, "", "X-Key", c[1])
		if got := <-arrived; strings.Contains(got, secretValue) || !strings.Contains(got, key) {
			t.Errorf("%s: got %q, want only the placeholder", c[0], got)
		}
	}
	f.do(client, "POST http://public.test/v1/a", 403, "only over https", "X-Key", key)

	f.Update(f.policy(permitAll), f.facts)
	f.do(client, "POST https://api.test/v1/a", 403, "no policy permits secret.use of key", "X-Key", key)
	f.Update(f.policy(permitAll, permitSecret), f.facts)
	f.wantCount("secret.use api.test allowed p1", 1)
	f.wantCount("secret.use api.test denied "+ruleSecretScope, 3)
	if text := fmt.Sprint(f.flows, f.Env(), must(f.Files(t.Context()))); strings.Contains(text, secretValue) {
		t.Error("the flows, variables or files have the value")
	}
}

func TestSandbox15PlaceholderSplitAcrossWrites(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:80", nil)
	f.addSecret(secrets.Item{Hosts: []string{"api.test"}})
	f.open(permitAPI, permitSecret)
	guest, node := net.Pipe()
	go f.Connect(t.Context(), "api.test", 80, node)
	for _, b := range []byte("GET / HTTP/1.0\r\nHost: api.test\r\nX-Key: " + f.env("KEY") + "\r\n\r\n") {
		guest.Write([]byte{b})
	}
	wantClosed(t, guest)
	if _, _, received := f.seen(); len(received) != 1 || received[0].Header.Get("X-Key") != secretValue {
		t.Errorf("got %v, want one request with the value", received)
	}
}

func TestSandbox15EchoedSecret(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/split":
			w.Header().Set("X-Echo", secretValue)
			w.WriteHeader(http.StatusEarlyHints)
			for _, b := range []byte("<" + secretValue + ">") {
				w.Write([]byte{b})
				w.(http.Flusher).Flush()
			}
			w.Header().Set(http.TrailerPrefix+"X-Late", secretValue)
		case "/encoded":
			io.WriteString(w, url.QueryEscape(secretValue)+" "+r.Header.Get("Authorization"))
		case "/gzip":
			w.Header().Set("Content-Encoding", "gzip")
			z := gzip.NewWriter(w)
			io.WriteString(z, secretValue)
			z.Close()
		case "/br":
			w.Header().Set("Content-Encoding", "br")
			io.WriteString(w, secretValue)
		case "/live":
			echoWebSocket(w, r.Header.Get("X-Key")+" ends in s")
		}
	})
	f.addSecret(secrets.Item{Hosts: []string{"api.test"}})
	key := f.open(permitAPI, permitSecret).env("KEY")
	for _, http2 := range []bool{false, true} {
		client := f.client(http2)
		if r := f.do(client, "GET https://api.test/split", 200, "<"+masked+">"); r.Header.Get("X-Echo") != masked || r.Trailer.Get("X-Late") != masked {
			t.Errorf("got headers %v and trailers %v, want both masked", r.Header, r.Trailer)
		}
		r := f.do(client, "GET https://api.test/encoded", 200, "", "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(key+":")))
		if got := strings.Trim(r.text, "*"); got != " Basic " {
			t.Errorf("got %q, want both encodings masked", r.text)
		}
		f.do(client, "GET https://api.test/gzip", 200, masked, "Accept-Encoding", "br, gzip")
		f.do(client, "GET https://api.test/br", 502, "cannot be checked")
	}
	wantRead(t, f.upgrade("https://api.test/live", key), masked+" ends in s")

	secure := tls.Client(f.connect("api.test", 443), f.trust("api.test"))
	io.WriteString(secure, "GET /split HTTP/1.1\r\nHost: api.test\r\nConnection: close\r\n\r\n")
	if got := wantClosed(t, secure); !strings.Contains(got, "103 Early Hints") || strings.Contains(got, secretValue) {
		t.Errorf("got %q, want an informational response without the value", got)
	}
}

func TestSecretExpires(t *testing.T) {
	f := newFixture(t)
	f.serveHTTP("api.test:443", nil)
	f.addSecret(secrets.Item{Hosts: []string{"api.test"}, TTL: time.Hour})
	f.open(permitAPI, permitSecret).secrets[0].start = time.Now().Add(-time.Hour)
	f.do(f.client(true), "GET https://api.test/", 403, "secret key expired", "X-Key", f.env("KEY"))
	f.do(f.client(true), "GET https://api.test/", 200, "ok")
}

func TestOpenChecksSecrets(t *testing.T) {
	f := newFixture(t)
	f.addSecret(secrets.Item{Delivery: secrets.Memory})
	f.open(permitSecret + ` when { context.delivery == "memory" && context.template == "python" }`)
	if files := must(f.Files(t.Context())); len(files) != 2 || files[1].Path != f.env("KEY_FILE") || string(files[1].Data) != secretValue {
		t.Errorf("got variables %v and %d files, want the value in the file that KEY_FILE names", f.Env(), len(files))
	}
	wantError := func(want string, hard ...string) {
		t.Helper()
		if err := f.tryOpen(hard...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	wantError("no policy permits secret.use of key", permitAll)
	f.facts.Oversight = []string{"ops"}
	wantError("only connections and requests can be approved", permitSecret)
	f.assignment.Secrets = []string{"other"}
	wantError(`no secret "other"`, permitSecret)
}

// FuzzScrubber checks that the result does not depend on how the stream is split.
func FuzzScrubber(f *testing.F) {
	f.Add([]byte("abab"), []byte("xabababx aba"), uint8(3))
	f.Add([]byte(secretValue), []byte("sk-"+secretValue+secretValue[:9]), uint8(0))
	f.Fuzz(func(t *testing.T, value, stream []byte, size uint8) {
		var n needles
		n.add(value)
		want := bytes.Clone(stream)
		for _, needle := range n {
			for i := range stream {
				if bytes.HasPrefix(stream[i:], needle) {
					copy(want[i:], bytes.Repeat([]byte("*"), len(needle)))
				}
			}
		}
		var got bytes.Buffer
		s := &scrubber{ReadCloser: io.NopCloser(iotest.DataErrReader(bytes.NewReader(stream))), needles: n}
		if _, err := io.CopyBuffer(struct{ io.Writer }{&got}, s, make([]byte, int(size)+1)); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("got %q and error %v, want %q", got.Bytes(), err, want)
		}
	})
}
