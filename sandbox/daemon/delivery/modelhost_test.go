package delivery

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/fakes/githost"
)

// The ways in which the host fails once the program has ended.
const (
	healthy    = "no fault"
	twoErrors  = "two 502s"
	lostAnswer = "a 502 after the push"
	oneHang    = "a request that hangs"
	pushRule   = "a push rule"
	outage     = "an outage"
	noLFS      = "no room in LFS"
)

var faults = []string{healthy, healthy, healthy, twoErrors, lostAnswer, oneHang, pushRule, outage, noLFS}

const ruleText = "commits must be signed"

// A modelHost is a git host with Git LFS and a part of GitHub's API. It also reports pushes to the run,
// as the egress proxy does.
type modelHost struct {
	*httptest.Server
	root             string
	visibility       string // empty means private
	refusesApprovals bool   // otherwise every push is approved

	mu       sync.Mutex
	run      *Run
	fault    string
	requests int // since the fault began
	objects  map[string][]byte
	pulls    []string // their branches
	posted   []string // the bodies of the API's requests
}

func newModelHost(root string) *modelHost {
	h := &modelHost{root: root, objects: map[string][]byte{}}
	h.Server = httptest.NewServer(h)
	return h
}

func (h *modelHost) watch(run *Run) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.run = run
}

func (h *modelHost) fail(fault string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fault, h.requests = fault, 0
	if fault == pushRule {
		must(0, os.WriteFile(filepath.Join(h.root, "app.git/hooks/pre-receive"), []byte("#!/bin/sh\necho "+ruleText+"\nexit 1\n"), 0o700))
	}
}

func (h *modelHost) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body) // package cgi refuses a chunked body
	req.Body, req.ContentLength, req.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	isPush := req.Method == http.MethodPost && strings.HasSuffix(req.URL.Path, "/git-receive-pack")
	h.mu.Lock()
	if isPush || h.fault == twoErrors {
		h.requests++
	}
	run, fault, n := h.run, h.fault, h.requests
	h.mu.Unlock()
	isLFS := strings.Contains(req.URL.Path, "/info/lfs/")
	isRun := run != nil && req.UserAgent() != "colleague"
	upload := gitwire.ReadLFSUpload(req, req.URL.Path)
	isHeld := func(o gitwire.LFSObject) bool { return len(run.ReleasedTo(o.ID)) == 0 }
	switch {
	case isRun && upload != nil && slices.ContainsFunc(upload.Objects, isHeld):
		gitwire.SkipObjects(w, upload.Objects)
	case fault == noLFS && isLFS, fault == outage && isLFS: // git-lfs would repeat a 503 for a long time
		http.Error(w, `{"message": "quota exceeded"}`, http.StatusForbidden)
	case isLFS:
		h.serveLFS(w, req, body)
	case fault == outage, fault == twoErrors && n <= 2:
		http.Error(w, "try later", http.StatusBadGateway)
	case !isPush || !isRun:
		h.serveGit(w, req)
	default:
		head := must(gitwire.ReadPush(req))
		a := runspec.Push{Updates: head.Updates, OwnBranches: true, RunRepository: true}
		for _, u := range head.Updates {
			a.Refs = append(a.Refs, u.Ref)
		}
		a, _ = run.Prepare(a)
		reply := &gitwire.Reply{ResponseWriter: w, Push: head}
		if !a.OwnBranches && h.refusesApprovals {
			reply.Reject("denied", "nobody approves it")
			run.Done(a, nil, errors.New("nobody approves it"))
			return
		}
		if err := reply.KeepAlive(stallTime/8, func() error { return run.SendObjects(req.Context(), a) }); err != nil {
			reply.Reject("denied", err.Error())
			run.Done(a, nil, err)
			return
		}
		switch {
		case fault == oneHang && n == 1:
			<-req.Context().Done()
		case fault == lostAnswer && n == 1:
			h.serveGit(httptest.NewRecorder(), req)
			reply.WriteHeader(http.StatusBadGateway)
		default:
			h.serveGit(reply, req)
		}
		updated, _ := reply.Outcome()
		run.Done(a, updated, nil)
	}
}

func (h *modelHost) serveGit(w http.ResponseWriter, req *http.Request) {
	env := append(githost.Env(), "GIT_PROJECT_ROOT="+h.root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=bot")
	(&cgi.Handler{Path: must(exec.LookPath("git")), Args: []string{"http-backend"}, Env: env, Stderr: io.Discard}).ServeHTTP(w, req)
}

func (h *modelHost) serveLFS(w http.ResponseWriter, req *http.Request, body []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.Header().Set("Content-Type", "application/vnd.git-lfs+json")
	switch name := path.Base(req.URL.Path); name {
	case "verify":
		http.NotFound(w, req)
	case "batch":
		var batch struct {
			Operation string
			Objects   []map[string]any
		}
		must(0, json.Unmarshal(body, &batch))
		for _, o := range batch.Objects {
			switch _, stored := h.objects[fmt.Sprint(o["oid"])]; {
			case !stored && batch.Operation == "download":
				o["error"] = map[string]any{"code": http.StatusNotFound, "message": "Object does not exist"}
			case !stored || batch.Operation == "download":
				o["actions"] = map[string]any{batch.Operation: map[string]any{"href": fmt.Sprint(h.URL, "/app.git/info/lfs/objects/", o["oid"])}}
			}
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"objects": batch.Objects})
	default:
		if req.Method == http.MethodPut {
			h.objects[name] = body
		} else {
			_, _ = w.Write(h.objects[name])
		}
	}
}

// RoundTrip answers the API's requests.
func (h *modelHost) RoundTrip(req *http.Request) (*http.Response, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w, body := httptest.NewRecorder(), must(io.ReadAll(req.Body))
	h.posted = append(h.posted, string(body))
	switch route := strings.TrimPrefix(req.URL.Path, "/repos/acme/app"); {
	case route == "":
		fmt.Fprintf(w, `{"default_branch": "main", "private": %t, "visibility": %q}`, h.visibility != public, cmp.Or(h.visibility, private))
	case route == "/pulls" && req.Method == http.MethodPost:
		var pull struct{ Head string }
		must(0, json.Unmarshal(body, &pull))
		h.pulls = append(h.pulls, pull.Head)
		w.WriteString(`{"number": 1, "html_url": "https://pull"}`)
	case req.Method == http.MethodPost:
		w.WriteString("{}")
	default:
		w.WriteString("[]")
	}
	return w.Result(), nil
}
