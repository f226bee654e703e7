package gitwire

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const lfsType = "application/vnd.git-lfs+json"

var (
	objectRoute = regexp.MustCompile(`/(?:info/lfs|gitlab-lfs)/objects/([0-9a-f]{64})(?:/|$)`)
	lfsID       = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// An LFSObject is an object of Git LFS, as the batch API names it.
type LFSObject struct {
	ID    string    `json:"oid"`
	Size  int64     `json:"size"`
	Error *LFSError `json:"error,omitempty"`
}

// An LFSError is a batch reply's refusal of one object.
type LFSError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

// HasValidID reports whether the ID is a SHA-256 digest.
func (o LFSObject) HasValidID() bool { return lfsID.MatchString(o.ID) }

// An LFSUpload is a step of storing objects: asking for their URLs, sending one, or verifying it.
type LFSUpload struct {
	IsBatch bool
	Objects []LFSObject
}

// ReadLFSUpload returns nil for any other request. It also finds the batch requests to a server that
// lfs.url names, whose path can be any. It leaves the whole body readable.
func ReadLFSUpload(req *http.Request, path string) *LFSUpload {
	if parts := objectRoute.FindStringSubmatch(path); parts != nil && req.Method == http.MethodPut {
		return &LFSUpload{Objects: []LFSObject{{ID: parts[1]}}}
	}
	isBatch, isVerify := strings.HasSuffix(path, "/objects/batch"), strings.HasSuffix(path, "/info/lfs/verify")
	if !isLFSCall(req) || !isBatch && !isVerify {
		return nil
	}
	var call struct {
		Operation string
		Objects   []LFSObject
		LFSObject // of a verification
	}
	body, err := peek(req, maxBatch)
	switch {
	case err != nil || json.Unmarshal(body, &call) != nil:
		return nil
	case isVerify:
		return &LFSUpload{Objects: []LFSObject{call.LFSObject}}
	case call.Operation == "download":
		return nil
	}
	return &LFSUpload{IsBatch: true, Objects: call.Objects}
}

func isLFSCall(req *http.Request) bool {
	return req.Method == http.MethodPost && strings.HasPrefix(req.Header.Get("Content-Type"), lfsType)
}

// SkipObjects answers a batch request without any URL. Git LFS then sends nothing, and succeeds unless
// an object has an error.
func SkipObjects(w http.ResponseWriter, objects []LFSObject) {
	w.Header().Set("Content-Type", lfsType)
	_ = json.NewEncoder(w).Encode(map[string]any{"objects": objects}) // fails if the client has left
}
