package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"
)

// proxyEnv has the provider's URL, and makes this program a bare proxy on the address in its argument.
const proxyEnv = "CRETO_BENCH_PROXY"

// serveBareProxy reads each request's body, hashes it and forwards it. It reuses its buffers, so
// that garbage collection does not inflate the baseline.
func serveBareProxy(addr, upstream string) error {
	target, err := url.Parse(upstream)
	if err != nil {
		return err
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: target.Scheme, Host: target.Host})
	proxy.Transport = &http.Transport{}
	buffers := sync.Pool{New: func() any { return new(bytes.Buffer) }}
	forward := func(w http.ResponseWriter, r *http.Request) {
		body := buffers.Get().(*bytes.Buffer)
		defer buffers.Put(body) // the provider reads the whole body before it responds
		body.Reset()
		if _, err := body.ReadFrom(r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		digest := sha256.Sum256(body.Bytes())
		w.Header().Set("Request-Digest", hex.EncodeToString(digest[:]))
		r.Body = io.NopCloser(bytes.NewReader(body.Bytes()))
		proxy.ServeHTTP(w, r)
	}
	return (&http.Server{Addr: addr, Handler: http.HandlerFunc(forward), ReadHeaderTimeout: time.Minute}).ListenAndServe()
}
