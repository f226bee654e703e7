package launch

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/session"
)

// RelayAPI serves each https URL of a comma-separated list on loopback until ctx ends, and returns
// the new list. A relay adds no credential.
//
// The Python and TypeScript SDKs verify the HTTP API with only CRETO_CA, which gRPC clients need to
// be the cluster's CA. They would reject a TLS proxy with another CA's certificate.
func RelayAPI(ctx context.Context, list string, transport http.RoundTripper) (string, error) {
	urls := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	for i, text := range urls {
		target, err := url.Parse(strings.TrimSuffix(strings.TrimRight(text, "/"), "/v1"))
		if err != nil || target.Scheme != "https" {
			continue
		}
		listener, err := session.ListenLoopback(ctx)
		if err != nil {
			return "", err
		}
		silent := log.New(io.Discard, "", 0) // the terminal belongs to the program
		server := &http.Server{ReadHeaderTimeout: 30 * time.Second, ErrorLog: silent, Handler: &httputil.ReverseProxy{
			Rewrite:   func(r *httputil.ProxyRequest) { rewrite(r, target) },
			Transport: transport, FlushInterval: -1, ErrorLog: silent,
			// The SDKs try the next URL after a broken connection.
			ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		}}
		go server.Serve(listener) //nolint:errcheck // it ends with Close
		context.AfterFunc(ctx, func() { _ = server.Close() })
		urls[i] = "http://" + listener.Addr().String()
	}
	return strings.Join(urls, ","), nil
}
