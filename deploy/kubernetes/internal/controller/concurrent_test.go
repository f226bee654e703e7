//go:build linux

package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
)

// firstFakeID is above the IDs in the Sandboxes that earlier subtests leave behind.
const firstFakeID = 1_000_000

// fakeCreto has room for more sandboxes than a test machine, and fails on purpose. Like Creto, it
// repeats the first result for an idempotency key.
type fakeCreto struct {
	mu        sync.Mutex
	templates map[string]creto.Template
	results   map[string]*creto.Sandbox // by key; nil is a refusal
	sandboxes []*creto.Sandbox
	mute      bool // loses every response to a creation
}

func (f *fakeCreto) handler() http.Handler {
	type request struct {
		Template json.RawMessage
		Key      string `json:"idempotency_key"`
	}
	mux := http.NewServeMux()
	handle := func(method, path string, h func(r *http.Request, in request) (int, any)) {
		mux.HandleFunc(method+" /v1/tenants/tenant/"+path, func(w http.ResponseWriter, r *http.Request) {
			var in request
			if json.NewDecoder(r.Body).Decode(&in) != nil && method == "POST" || r.Header.Get("Authorization") != "Bearer fake" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			status, out := h(r, in)
			w.WriteHeader(status)
			json.NewEncoder(w).Encode(out)
		})
	}
	handle("GET", "sandbox-templates", func(*http.Request, request) (int, any) {
		var pools []creto.Pool
		for _, t := range f.templates {
			pools = append(pools, creto.Pool{Template: t, Nodes: 1, Ready: t.Warm})
		}
		return 200, map[string]any{"pools": pools}
	})
	handle("POST", "sandbox-templates", func(_ *http.Request, in request) (int, any) {
		var t creto.Template
		json.Unmarshal(in.Template, &t)
		f.templates[t.Name] = t
		return 200, nil
	})
	handle("DELETE", "sandbox-templates/{name}", func(r *http.Request, _ request) (int, any) {
		delete(f.templates, r.PathValue("name"))
		return 200, nil
	})
	handle("POST", "sandboxes", func(_ *http.Request, in request) (int, any) {
		s, repeated := f.results[in.Key]
		if !repeated {
			if len(f.results)%7 != 6 {
				s = &creto.Sandbox{ID: uint64(firstFakeID + len(f.sandboxes)), Template: must(strconv.Unquote(string(in.Template)))}
				s.Session.Expires = time.Now().Add(lease).UnixNano()
				f.sandboxes = append(f.sandboxes, s)
			}
			f.results[in.Key] = s
		}
		switch {
		case f.mute || !repeated && len(f.results)%10 == 0:
			return 503, creto.Error{Kind: "unavailable"}
		case s == nil:
			return 429, creto.Error{Kind: "no_capacity"}
		}
		return 200, map[string]any{"sandbox": s}
	})
	byID := func(r *http.Request, _ request) (int, any) {
		i := must(strconv.Atoi(r.PathValue("id"))) - firstFakeID
		if i < 0 {
			return 404, creto.Error{Kind: "no_sandbox"}
		}
		if r.Method == "POST" {
			f.sandboxes[i].Session.EndReason = "killed"
		}
		return 200, map[string]any{"sandbox": f.sandboxes[i]}
	}
	handle("GET", "sandboxes/{id}", byID)
	handle("POST", "sandboxes/{id}/kill", byID)
	return mux
}

func (f *fakeCreto) setMute(mute bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mute = mute
}

func (f *fakeCreto) count() (created, running int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.sandboxes {
		if s.Session.EndReason == "" {
			running++
		}
	}
	return len(f.sandboxes), running
}

// testConcurrentClaims makes claims while requests are refused, responses are lost, and one
// controller overlaps its successor.
func testConcurrentClaims(t *testing.T, c *cluster, total int) {
	fake := &fakeCreto{templates: map[string]creto.Template{}, results: map[string]*creto.Sandbox{}}
	server := httptest.NewServer(fake.handler())
	t.Cleanup(server.Close)
	api, token := must(creto.New(server.URL, "tenant", "")), writeFile(t, "token", "fake\n")
	stop := c.startController(t, api, token, 0)
	n := c.namespace(t, "concurrent", "fake")
	n.create(templates, "python", "spec: {%s}", pod(testImage, ""))
	n.create(pools, "pool", "spec: {replicas: 10, sandboxTemplateRef: {name: python}}")

	// The sandbox of a request that was never answered is killed with its Sandbox.
	fake.setMute(true)
	n.create(sandboxes, "lost", "spec: {%s}", pod(testImage, ""))
	n.awaitReason(sandboxes, "lost", "Unavailable", "")
	n.delete(sandboxes, "lost")
	n.awaitReason(sandboxes, "lost", "Unavailable", "")
	fake.setMute(false)
	n.awaitGone(sandboxes, "lost")
	if created, running := fake.count(); created != 1 || running != 0 {
		t.Fatalf("got %d sandboxes, %d of them running, want one that was killed", created, running)
	}

	var wg sync.WaitGroup
	for i := range total {
		wg.Go(func() { n.create(claims, fmt.Sprint("claim-", i), "spec: {warmPoolRef: {name: pool}}") })
	}
	awaitCreated := func(want int) {
		eventually(t, func() error {
			if got, _ := fake.count(); got < want {
				return fmt.Errorf("got %d sandboxes, want %d", got, want)
			}
			return nil
		})
	}
	awaitCreated(total / 10)
	c.startController(t, api, token, 0)
	awaitCreated(total / 3)
	stop()
	wg.Wait()

	eventually(t, func() error {
		for _, u := range must(n.client(claims).List(t.Context(), metav1.ListOptions{})).Items {
			if ready := decode(&u).condition(conditionReady); ready == nil || ready.Status != metav1.ConditionTrue {
				time.Sleep(time.Second) // listing is expensive
				return fmt.Errorf("%s: got %v, want it ready", u.GetName(), ready)
			}
		}
		return nil
	})
	ids := map[uint64]bool{}
	for _, u := range must(n.client(sandboxes).List(t.Context(), metav1.ListOptions{})).Items {
		ids[idOf(decode(&u))] = true
	}
	if _, running := fake.count(); len(ids) != total || running != total {
		t.Errorf("got %d distinct IDs and %d running sandboxes, want %d of each", len(ids), running, total)
	}

	for i := range maxTemplates {
		n.create(templates, fmt.Sprint("extra-", i), "spec: {%s}", pod(testImage, fmt.Sprintf("resources: {limits: {cpu: %d}}", i+2)))
	}
	eventually(t, func() error {
		if len(must(n.client(events).List(t.Context(), metav1.ListOptions{FieldSelector: "reason=TooManyTemplates"})).Items) == 0 {
			return fmt.Errorf("got no Event about more than %d templates", maxTemplates)
		}
		return nil
	})
}
