package rfc3161_test

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/rfc3161"
	"github.com/creto-systems/creto/test/lane"
)

const opensslConfig = `
[req]
distinguished_name = dn
x509_extensions = ext
prompt = no
[dn]
CN = authority of a test
[ext]
basicConstraints = critical,CA:false
keyUsage = critical,digitalSignature
extendedKeyUsage = critical,timeStamping
[tsa]
default_tsa = t
[t]
serial = serial
signer_digest = sha256
default_policy = 1.2.3.4.1
digests = sha256
accuracy = secs:1, millisecs:500
ess_cert_id_chain = no
ess_cert_id_alg = sha256
`

// An authority of another make, OpenSSL's, is understood: its token verifies, and its time and accuracy are read.
func TestOpenSSLAuthority(t *testing.T) {
	lane.System(t)
	lane.Race(t)
	openssl, err := exec.LookPath("openssl")
	if err != nil {
		lane.Missing(t, "openssl is not installed")
	}
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) error {
		c := exec.CommandContext(t.Context(), openssl, args...)
		c.Dir = dir
		out, err := c.CombinedOutput()
		if err != nil {
			t.Logf("openssl %v: %s", args, out)
		}
		return err
	}
	write("conf", opensslConfig)
	write("serial", "01\n")
	if err := run("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key", "-out", "cert", "-days", "2", "-config", "conf"); err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q, err := io.ReadAll(io.LimitReader(r.Body, 1<<16))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "query"), q, 0o600)
		}
		if err == nil {
			err = run("ts", "-reply", "-queryfile", "query", "-signer", "cert", "-inkey", "key", "-config", "conf", "-section", "t", "-out", "reply")
		}
		var reply []byte
		if err == nil {
			reply, err = os.ReadFile(filepath.Join(dir, "reply"))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = w.Write(reply)
	}))
	defer srv.Close()
	pem, err := os.ReadFile(filepath.Join(dir, "cert"))
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		t.Fatal("certificate cannot be read", err)
	}
	digest := sha256.Sum256([]byte("head"))
	a := &rfc3161.Authority{URL: srv.URL, Roots: roots, Client: srv.Client()}
	tok, err := a.Stamp(t.Context(), digest, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if off := time.Since(tok.Time); off.Abs() > time.Minute || tok.Accuracy != 1500*time.Millisecond {
		t.Errorf("got a time %v ago ± %v, want that of now ± 1.5s", off, tok.Accuracy)
	}
	if _, err := rfc3161.Verify(tok.Raw, digest, roots); err != nil {
		t.Error(err)
	}
}
