package egress

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

func TestOutboundProxy(t *testing.T) {
	f := newFixture(t)
	api := f.serveHTTP("api.test:443", nil).Listener.Addr().String()
	proxy := f.serveHTTP("proxy.test:80", func(w http.ResponseWriter, r *http.Request) {
		switch credentials := r.Header.Get("Proxy-Authorization"); {
		case credentials != "Basic bm9kZTpwQHNz" || strings.HasPrefix(r.Host, "blocked."):
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.Method != http.MethodConnect:
			fmt.Fprint(w, r.RequestURI, " ", credentials)
		default:
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			if r.Host == "db.test:5432" {
				io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\nready\n")
				return
			}
			io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
			host := must(net.Dial("tcp", api))
			defer host.Close()
			go io.Copy(conn, host)
			io.Copy(host, conn)
		}
	}).Listener.Addr().String()
	clear(f.cfg.Hosts)
	f.cfg.InferenceURL = f.serveHTTP("mapped.test:80", nil).URL
	f.cfg.Proxy, f.cfg.NoProxy = "http://node:p%40ss@"+proxy, []string{".direct.test"}
	f.answers = [][]string{{"203.0.113.7", "10.0.0.1"}, nil} // and then no DNS
	named := "through the proxy " + proxy + " (egress.proxy)"

	f.do(f.open(permitAll, permitDB).client(true), "GET https://api.test/", 403, "not a public host")
	wantRead(t, f.connect("db.test", 5432), "ready\n")
	for _, policies := range [][]string{{permitAll}, {permitAll, forbidDelete}} {
		c := f.open(policies...).client(true)
		f.do(c, "GET https://api.test/", 200, "ok")
		f.do(c, "GET http://api.test/a?b", 200, "http://api.test/a?b Basic ***")
		f.do(c, "GET https://blocked.test/", 502, named)
		f.do(c, "GET http://blocked.test/", 502, named)
		f.do(c, "GET http://wiki.internal/", 403, "not a public host")
		f.do(c, "GET https://a.direct.test/", 502, "cannot resolve")
		f.do(c, "GET http://mapped.test/", 200, "ok")
		f.do(c, "GET http://"+InferenceHost+"/v1/models", 200, "ok")
	}

	images := &http.Client{Transport: must(f.cfg.ImageTransport())}
	defer images.CloseIdleConnections()
	f.do(images, "GET https://api.test/v2/", 200, "ok")
	f.cfg.Proxy = "http://node:pass/word@proxy.test"
	if _, err := New(f.cfg); err == nil || strings.Contains(err.Error(), "pass/") {
		t.Errorf("got %v, want an error without the password", err)
	}
}
