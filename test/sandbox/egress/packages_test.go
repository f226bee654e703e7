//go:build linux

package egress

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/docs"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

const buildWheel = `
mkdir -p files idna-1.0.dist-info
echo 'origin = "the local index"' >idna.py
printf 'Metadata-Version: 2.1\nName: idna\nVersion: 1.0\n' >idna-1.0.dist-info/METADATA
printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n' >idna-1.0.dist-info/WHEEL
touch idna-1.0.dist-info/RECORD
python3 -m zipfile -c files/idna-1.0-py3-none-any.whl idna.py idna-1.0.dist-info
`

func TestPipRecipe(t *testing.T) {
	lane.System(t)
	runPackagesRecipe(t, `
creto sandbox exec "$ID" --agent bot --env PYTHONPATH=deps -- python3 -c 'import idna; print(idna.origin)' | grep 'the local index'
`)
}

func TestNpmAndGitRecipe(t *testing.T) {
	lane.Long(t)
	lane.Program(t, "npm")
	runPackagesRecipe(t, `
mkdir package
echo '{"name": "@example/lib", "version": "1.0.0"}' >package/package.json
tar czf files/lib.tgz package
creto sandbox exec "$ID" --agent bot -- sh -c 'echo cafile=/etc/ssl/certs/ca-certificates.crt >.npmrc' # as some images do
creto sandbox exec "$ID" --agent bot -- sh -c 'npm install --no-audit @example/lib && test -s node_modules/@example/lib/package.json'

git init -q files/example/app
git -C files/example/app config http.receivepack true
git -C files/example/app -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m first
creto sandbox exec "$ID" --agent bot -- git clone https://github.com/example/app
creto sandbox exec "$ID" --agent bot -- git -C app push origin HEAD:refs/heads/new 2>pushed && exit 1
grep "HTTP 403" pushed # git does not print the body of a refused POST
test -z "$(git -C files/example/app branch --list new)"
`)
}

// runPackagesRecipe runs the guide's recipe and then checks, with its hosts mapped to a local server.
func runPackagesRecipe(t *testing.T, checks string) {
	sandboxtest.Binary(t)
	dir := t.TempDir()
	files := filepath.Join(dir, "files")
	mux := http.NewServeMux()
	mux.HandleFunc("pypi.org/simple/idna/", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<!DOCTYPE html><a href="https://files.pythonhosted.org/idna-1.0-py3-none-any.whl">idna</a>`)
	})
	mux.HandleFunc("registry.npmjs.org/@example%2flib", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"name": "@example/lib", "dist-tags": {"latest": "1.0.0"}, "versions": {"1.0.0":
			{"name": "@example/lib", "version": "1.0.0", "dist": {"tarball": "https://registry.npmjs.org/lib.tgz"}}}}`)
	})
	mux.Handle("github.com/", &cgi.Handler{
		Path: lane.Program(t, "git"), Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + files, "GIT_HTTP_EXPORT_ALL=1"},
	})
	mux.Handle("/", http.FileServer(http.Dir(files)))
	serveHosts(t, dir, mux, "pypi.org", "files.pythonhosted.org", "registry.npmjs.org", "github.com")

	recipe := docs.GuideScript(t, "../../../docs/guides/sandbox-egress.md", "sh sandbox")
	sandboxtest.RunScript(t, dir, buildWheel+strings.Replace(recipe, "--sandbox", "--sandbox --sandbox-config node.yaml", 1)+checks)
}

// serveHosts starts an HTTPS server, and writes a node.yaml in dir that maps the hosts to it.
func serveHosts(t *testing.T, dir string, handler http.Handler, hosts ...string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "test"}, DNSNames: hosts, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	server := httptest.NewUnstartedServer(handler)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}}
	server.StartTLS()
	t.Cleanup(server.Close)

	config := []byte("egress:\n  ca_files: [ca.pem]\n  hosts:\n")
	for _, host := range hosts {
		config = fmt.Appendf(config, "    %s: %s\n", host, server.Listener.Addr())
	}
	must(t, os.WriteFile(filepath.Join(dir, "node.yaml"), config, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "ca.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o600))
}
