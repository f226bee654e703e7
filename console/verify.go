package console

import (
	"net/http"
	"os"
	"path/filepath"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// verifierFile is the browser verifier, which cmd/verifypage builds. It is not embedded, so that
// building the server needs no second compilation.
const verifierFile = "verify.html"

// findVerifier looks where archives and `make wasm` put the verifier, and then where packages and
// the image do. It returns "" if there is none.
func findVerifier() string {
	paths := []string{"/usr/share/creto/" + verifierFile}
	if program, err := os.Executable(); err == nil {
		paths = []string{filepath.Join(filepath.Dir(program), verifierFile), paths[0]}
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			return path
		}
	}
	return ""
}

func (c *Console) trust(r *request) (*cretov1.GetTrustResponse, error) {
	return cretov1.NewLedgerServiceClient(c.cfg.Conn).GetTrust(r.Context(), new(cretov1.GetTrustRequest))
}

func (c *Console) verifyPage(r *request) error {
	trust, err := c.trust(r)
	if err != nil {
		return err
	}
	return c.render(r, "verify", page{Title: "Verify", Section: "verify", Data: struct {
		Fingerprint string
		Installed   bool
	}{trust.GetFingerprint(), findVerifier() != ""}})
}

func (c *Console) trustFile(r *request) error {
	trust, err := c.trust(r)
	if err != nil {
		return err
	}
	return download(r, "trust.txt", "text/plain; charset=utf-8", []byte(trust.GetTrust()))
}

func serveVerifier(r *request) error {
	path := findVerifier()
	if path == "" {
		return errNotFound
	}
	// The page has its own policy, which allows its inline scripts. The sandbox keeps them out of the
	// console's origin. Browsers refuse a sandboxed page that has an opener policy.
	r.w.Header().Set("Content-Security-Policy", "sandbox allow-scripts; frame-ancestors 'none'")
	r.w.Header().Del("Cross-Origin-Opener-Policy")
	r.w.Header().Set("Cache-Control", "private, no-cache")
	http.ServeFile(r.w, r.Request, path)
	return nil
}
