package cloudauth

import (
	"net/http"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/cloudcreds"
	"github.com/creto-systems/creto/internal/outproxy"
)

// recorder is the transport of one attempt. It keeps the result of the last request, which the
// errors of Google's and Microsoft's libraries do not always expose.
type recorder struct {
	mu     sync.Mutex
	status int
	err    error
}

// Attempts are minutes apart, so connections are not kept.
var tokenTransport = outproxy.New(&http.Transport{Proxy: cloudcreds.Route, DisableKeepAlives: true, TLSHandshakeTimeout: 10 * time.Second})

func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := tokenTransport.RoundTrip(req)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.status, r.err = 0, err; err == nil {
		r.status = resp.StatusCode
	}
	return resp, err
}

// client follows no redirect, which would send the gateway's identity to another server.
func (r *recorder) client() *http.Client {
	return &http.Client{Transport: r, Timeout: fetchTimeout, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	}}
}

func (r *recorder) explain(vendor string, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return explain(vendor, err, r.status, r.err)
}
