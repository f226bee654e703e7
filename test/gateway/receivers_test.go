//go:build linux

package gateway

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/test/fakes/slack"
)

// The paths of the channels' receivers.
const (
	slackPath   = "/api/"
	webhookPath = "/tickets"
	retiredPath = "/retired" // always answers 410
)

// hang is the failure of a receiver that does not answer.
const hang = -1

var invoicePattern = regexp.MustCompile(`invoice:[a-z0-9-]+`)

// receivers serves Slack's API and a webhook, records what they were told, and fails on demand.
type receivers struct {
	url   string
	slack *slack.Server

	mu       sync.Mutex
	failures map[string]int // by path: an HTTP status, or hang
	healed   chan struct{}
	failed   map[string]int    // requests by path
	notified map[string]string // path that first announced a request, by its resource or ID
}

func startReceivers(t *testing.T) *receivers {
	r := &receivers{slack: slack.Start(t), failed: map[string]int{}, notified: map[string]string{}}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	t.Cleanup(r.heal) // Close waits for hanging requests
	r.url = server.URL
	return r
}

// fail makes the receivers at some paths fail until heal, and resets the counts of failed requests.
func (r *receivers) fail(status int, paths ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures, r.failed, r.healed = map[string]int{}, map[string]int{}, make(chan struct{})
	for _, path := range paths {
		r.failures[path] = status
	}
}

func (r *receivers) heal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failures != nil {
		close(r.healed)
	}
	r.failures = nil
}

func (r *receivers) failedRequests(path string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed[path]
}

// announcedBy returns the path of a receiver that has a request's notification, or "".
func (r *receivers) announcedBy(resource, id string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if path := r.notified[resource]; path != "" {
		return path
	}
	return r.notified[id]
}

func (r *receivers) record(key, path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notified[key] = path
}

func (r *receivers) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	path := req.URL.Path
	if strings.HasPrefix(path, slackPath) {
		path = slackPath
	}
	r.mu.Lock()
	status, healed := r.failures[path], r.healed
	if status != 0 {
		r.failed[path]++
	}
	r.mu.Unlock()

	switch {
	case status == hang:
		<-healed
		panic(http.ErrAbortHandler)
	case status == http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(status)
	case status != 0:
		w.WriteHeader(status)
	case path == slackPath:
		resource := invoicePattern.FindString(req.FormValue("blocks"))
		r.slack.ServeHTTP(w, req)
		if resource != "" && req.URL.Path == slackPath+"chat.postMessage" {
			r.record(resource, path)
		}
	case path == webhookPath:
		var event struct {
			Type string
			Data struct {
				Request string `json:"request_id"`
			}
		}
		if json.NewDecoder(req.Body).Decode(&event) == nil && event.Type == "approval.requested" {
			r.record(event.Data.Request, path)
		}
	default:
		w.WriteHeader(http.StatusGone)
	}
}
