// Package effect tells what an HTTP request of a sandbox can do at its destination. Policies read
// the result as context.effect.
package effect

import (
	"net/http"
	"strings"

	"github.com/creto-systems/creto/internal/githost"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
)

// The effects of a request.
const (
	Read    = "read"       // GET, HEAD, a fetch of git or Git LFS, or the audit of "npm install"
	Upload  = "lfs_upload" // Git LFS stores an object of a run's allowed push
	MoveRef = "move_ref"   // a push, or a write to a route of a git host that can change a ref or its protection
	Write   = "write"      // any other request
)

// npmAudit matches the audit endpoints of a registry, which can be below a path of its host.
var npmAudit = regexp.MustCompile(`^(/[\w.~@-]+)*/-/npm/v1/security/(advisories/bulk|audits/quick)$`)

// Of returns the effect of a request. The host and path are in the normal forms of package target.
// It does not recognize Git LFS, whose effects depend on the body and on the run.
func Of(req *http.Request, host, path string) string {
	safe := req.Method == http.MethodGet || req.Method == http.MethodHead
	_, service := gitwire.Classify(req, path)
	switch {
	case gitwire.MayPush(req, path):
		return MoveRef
	case safe && !strings.EqualFold(req.Header.Get("Upgrade"), "websocket"):
		return Read
	case service == gitwire.UploadPack && !gitwire.InAPI(host, path):
		return Read
	case githost.MayMoveRef(host, path):
		return MoveRef
	case req.Method == http.MethodPost && req.URL.RawQuery == "" && npmAudit.MatchString(path):
		return Read
	}
	return Write
}

// Expected returns the effect of a request of which only these parts are known, if it has the
// headers that git would send to that path.
func Expected(method, host, path string, websocket bool) string {
	req, _ := http.NewRequest(http.MethodGet, "/", nil) // both arguments are valid
	req.Method = method
	if strings.HasSuffix(path, "/"+gitwire.UploadPack) {
		req.Header.Set("Content-Type", "application/x-"+gitwire.UploadPack+"-request")
	}
	if websocket {
		req.Header.Set("Upgrade", "websocket")
	}
	return Of(req, host, path)
}
