package outproxy

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestRoundTrip(t *testing.T) {
	for _, tc := range []struct{ name, scheme, status, want string }{
		{"refused", "https", "403 Forbidden", "(Forbidden)"},
		{"password", "https", "407 Proxy Authentication Required", "Authentication Required"},
		{"password without TLS", "http", "407 No", "(HTTP_PROXY)"},
		{"control characters", "https", "403 a\x1b[2Jb", "(a [2Jb)"},
		{"down", "https", "", "refused"},
		{"silent", "https", "", "(HTTPS_PROXY)"},
		{"broken after the request was sent", "http", "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				if tc.name == "silent" {
					<-t.Context().Done()
				}
				fmt.Fprintf(conn, "HTTP/1.1 %s\r\n\r\n", tc.status)
			}))
			defer server.Close()
			proxy := &url.URL{Scheme: "http", Host: server.Listener.Addr().String(), User: url.UserPassword("user", "secret")}
			client := http.Client{Transport: Transport{&http.Transport{Proxy: http.ProxyURL(proxy)}}}
			switch tc.name {
			case "down":
				server.Close()
			case "silent":
				client.Timeout = time.Second
			}
			resp, err := client.Get(tc.scheme + "://server.test")
			if err == nil {
				resp.Body.Close()
				t.Fatal("the request succeeded")
			}
			if tc.want == "" {
				if errors.As(err, new(*Error)) {
					t.Errorf("got %v, which says that nothing was sent", err)
				}
				return
			}
			for _, want := range []string{tc.want, proxy.Host, "NO_PROXY"} {
				if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
					t.Errorf("got %q, want %q and no password", err, want)
				}
			}
		})
	}
}

func TestPasswordThatIsNotEncoded(t *testing.T) {
	for _, text := range []string{"http://user:123#x@proxy", "http://user:123/x@proxy", "http://user:123?x@proxy"} {
		proxy, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := route(proxy, "https"); strings.Contains(got, "123") || !strings.Contains(got, "percent-encode") {
			t.Errorf("%s: got %q", text, got)
		}
	}
}
