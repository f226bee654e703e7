// Package gitwire reads and writes the parts of git's smart HTTP protocol that deciding a push needs.
// See gitprotocol-http(5) and gitprotocol-pack(5). It never parses a pack.
package gitwire

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/percent"
)

// The last segments of the three requests of the protocol.
const (
	InfoRefs    = "info/refs"
	UploadPack  = "git-upload-pack"
	ReceivePack = "git-receive-pack"
)

// A repository's name has escapes only for spaces and non-ASCII text, so all servers read it alike.
const repositorySyntax = `((?:/(?:[\w.~+@()-]|%20|%[89A-F][0-9A-F])+)*)`

var pathSyntax = regexp.MustCompile(`^` + repositorySyntax + `/(info/refs|git-upload-pack|git-receive-pack)$`)

// Normalize returns one spelling of a repository's path. Git hosts ignore case and the suffix .git.
func Normalize(repository string) string {
	return "/" + strings.TrimSuffix(strings.Trim(strings.ToLower(repository), "/"), ".git")
}

// RepositoryOf returns the repository of a path that git or Git LFS uses, as Normalize does, or "".
func RepositoryOf(path string) string {
	for _, parts := range [][]string{pathSyntax.FindStringSubmatch(path), lfsSyntax.FindStringSubmatch(path)} {
		if parts != nil {
			return Normalize(parts[1])
		}
	}
	return ""
}

// peek returns the start of a request's body, and leaves the whole body readable.
func peek(req *http.Request, size int64) ([]byte, error) {
	if req.Body == nil {
		return nil, nil
	}
	head, err := io.ReadAll(io.LimitReader(req.Body, size))
	req.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(head), req.Body), req.Body}
	return head, err
}

// Classify returns the repository and service of a request that has exactly the form that git sends.
// Otherwise the service is empty. The path is in the normal form of package target.
func Classify(req *http.Request, path string) (repository, service string) {
	parts := pathSyntax.FindStringSubmatch(path)
	if parts == nil {
		return "", ""
	}
	repository, service = parts[1], parts[2]
	query := req.URL.RawQuery
	valid := req.Method == http.MethodPost && query == "" && slices.Equal(req.Header["Content-Type"], []string{"application/x-" + service + "-request"})
	if service == InfoRefs {
		valid = req.Method == http.MethodGet && req.ContentLength == 0 && (query == "service="+UploadPack || query == "service="+ReceivePack)
	}
	if !valid {
		return "", ""
	}
	return repository, service
}

// MayPush reports whether some server could take a request for a push. Servers differ: some decode
// twice, ignore case, or allow a suffix such as a slash, ";x" or ".json".
func MayPush(req *http.Request, path string) bool {
	text := strings.Join(req.Header["Content-Type"], " ")
	if req.Method != http.MethodGet && req.Method != http.MethodHead || req.ContentLength != 0 {
		text += " " + percent.Decode(percent.Decode(path+"?"+req.URL.RawQuery))
	}
	return strings.Contains(strings.ToLower(text), ReceivePack)
}
