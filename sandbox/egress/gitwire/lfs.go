package gitwire

import (
	"encoding/json"
	"net/http"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// maxBatch is far above a batch request of git-lfs, which lists 100 objects.
const maxBatch = 1 << 20

// The second group is a route of the LFS API. Hosts choose the URLs of objects: Gitea adds a size or
// a file name, and GitLab has its own directory.
var lfsSyntax = regexp.MustCompile(`^` + repositorySyntax +
	`/(?:info/lfs/(objects/batch|locks/verify|verify)|(?:info/lfs|gitlab-lfs)/objects/[0-9a-f]{64}(?:/[\w=-]+)?)$`)

// ClassifyLFS returns the repository of a request that Git LFS sends to fetch or to push, or "".
// upload is true if the request is a step of storing an object. It leaves the whole body readable.
func ClassifyLFS(req *http.Request, path string) (repository string, upload bool) {
	parts := lfsSyntax.FindStringSubmatch(path)
	if parts == nil || req.URL.RawQuery != "" {
		return "", false
	}
	repository, route := parts[1], parts[2]
	switch {
	case route == "" && (req.Method == http.MethodGet || req.Method == http.MethodPut):
		return repository, req.Method == http.MethodPut
	case route == "" || !isLFSCall(req):
		return "", false
	case route != "objects/batch":
		return repository, route == "verify" // locks/verify only lists locks
	}
	var batch struct{ Operation string }
	body, err := peek(req, maxBatch)
	if err != nil || json.Unmarshal(body, &batch) != nil {
		return "", false
	}
	return repository, batch.Operation != "download"
}
