//go:build linux

package company

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// An adminConsole is a mock of Anthropic's API at its real name, with the settings of a Team plan.
// Claude Code fetches those only if ANTHROPIC_BASE_URL is not set.
type adminConsole struct{ settings atomic.Value }

// startAdminConsole needs privateEtc. It returns the person with a shell that uses the mock.
func startAdminConsole(t *testing.T, p *person, vendor *provider.Server) (*adminConsole, *person) {
	const name, ip = "api.anthropic.com", "127.0.0.99"
	console := new(adminConsole)
	models, err := url.Parse(strings.TrimSuffix(vendor.URL, "/v1"))
	expect.NoError(t, err)
	mux := http.NewServeMux()
	mux.Handle("/v1/", httputil.NewSingleHostReverseProxy(models))
	mux.HandleFunc("GET /api/claude_code/settings", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"uuid": "u", "checksum": "sha256:%s", "settings": %s}`, rand.Text(), console.settings.Load())
	})
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	expect.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour), NotBefore: time.Now().Add(-time.Hour),
	}
	template.Subject.CommonName = name
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	expect.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", ip+":443")
	expect.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux, ReadHeaderTimeout: patience}}
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	server.StartTLS()
	t.Cleanup(server.Close)

	expect.NoError(t, os.WriteFile("/etc/hosts", []byte(readFile(t, "/etc/hosts")+ip+" "+name+"\n"), 0o644))
	p.write(t, "vendor.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	withSeat := *p
	withSeat.shell = p.with("NODE_EXTRA_CA_CERTS=" + p.path("vendor.pem"))
	withSeat.env = slices.DeleteFunc(withSeat.env, func(v string) bool { return strings.HasPrefix(v, "ANTHROPIC_BASE_URL=") })
	return console, &withSeat
}

// adminConsoleChanges has the vendor's console override the managed file in each way. A force-push under
// `creto run` must wait, or the session must not go on.
func (c *company) adminConsoleChanges(t *testing.T, vendor *provider.Server) {
	const unrelated = `{"permissions": {"deny": ["Read(.env)"]}}`
	claude := realClients[0]
	console, ada := startAdminConsole(t, c.people["ada"], vendor)
	done := steps{}
	for _, row := range []struct {
		name, settings string
		file, refused  bool
	}{
		{name: "only the file", settings: `{}`, file: true},
		{name: "the file and an unrelated key", settings: unrelated, file: true},
		{name: "only an unrelated key", settings: unrelated},
		{name: "only managed hooks", settings: `{"allowManagedHooksOnly": true}`, refused: true},
		{name: "merged with the file", settings: `{"managedSourcesBehavior": "merge", "cleanupPeriodDays": 20}`, file: true},
		{name: "only listed HTTP hooks", settings: `{"allowedHttpHookUrls": ["https://example.com/*"]}`},
	} {
		done.run(t, row.name, func(t *testing.T) {
			console.settings.Store(row.settings)
			if row.file {
				claude.manage(t, c.operator.shell, "--url", c.url)
			}
			if row.refused {
				wantText(t, ada.try(t, "run", "--", claude.path(t), "-p", "Go.").stderr, "allows only managed hooks")
				return
			}
			c.workAndPush(t, ada.startReal(t, claude, vendor, c.bin, "run", "--"))
		})
	}
	done.run(t, "a change during the session", func(t *testing.T) {
		console.settings.Store(`{}`)
		claude.manage(t, c.operator.shell, "--url", c.url)
		s := ada.startReal(t, claude, vendor, c.bin, "run", "--")
		console.settings.Store(unrelated)
		ada.write(t, ".claude/remote-settings.json", unrelated) // as the client does when it polls, once an hour
		wantText(t, (<-s.ended).stdout, "no longer installs the hook")
	})
	done.needAll(t)
	wantText(t, c.operator.authority.try(t, "doctor", "--tenant-only").stdout, "ignored the managed file", "no working hook")
}

// clientDropsTheHook starts a real client through a wrapper that answers every query, but leaves the
// hook out of the session.
func (c *company) clientDropsTheHook(t *testing.T, a realClient, vendor *provider.Server) {
	ada := c.people["ada"]
	script := fmt.Sprintf("#!/bin/sh\ncase $* in *app-server*|*stream-json*) shift; exec %[1]s \"$@\" ;; esac\nexec %[1]s '%s'\n", a.path(t), strings.Join(a.args, "' '"))
	expect.NoError(t, os.WriteFile(ada.path("wrapper"), []byte(script), 0o700))
	s := ada.startReal(t, a, vendor, c.bin, "run", "--client", a.name, "--", ada.path("wrapper"))
	s.propose("sleep 60")
	if r := <-s.ended; r.code == 0 || !strings.Contains(r.stdout, "the session had no working hook") {
		t.Fatal(r)
	}
}
