package egress

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/lane"
)

// A cloneSender sends all objects of the fixture's clone.
type cloneSender struct {
	*gitFixture
	url  atomic.Pointer[string] // of the upload in progress
	full atomic.Bool
}

func (s *cloneSender) SendObjects(_ context.Context, a runspec.Push) error {
	if s.full.Load() {
		return errors.New("no room")
	}
	url := fmt.Sprintf("https://%s:%d%s", a.Host, a.Port, a.Repository)
	s.url.Store(&url)
	defer s.url.Store(nil)
	return s.command("git lfs push --object-id " + url + " $(git lfs ls-files --long | cut -c-64)").Run()
}

func (s *cloneSender) ReleasedTo(string) []string {
	if url := s.url.Load(); url != nil {
		return []string{*url}
	}
	return nil
}

func (s *cloneSender) HasObject(_ context.Context, id string) bool {
	_, err := os.Stat(filepath.Join(s.dir, ".git/lfs/objects", id[:2], id[2:4], id))
	return err == nil
}

func TestLFSObjectsArriveBetweenTheApprovalAndTheRefs(t *testing.T) {
	lane.Integration(t)
	lane.Program(t, "git-lfs")
	f := newGitFixture(t, true)
	sender := &cloneSender{gitFixture: f}
	f.hooks.LFS = sender
	f.soft = []string{softPush, `forbid (principal, action == Action::"egress.request", resource) when { context.effect == "write" }`}
	var mu sync.Mutex
	var arrived []string
	f.host.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		switch repository, route, isLFS := strings.Cut(r.URL.Path, "/info/lfs/"); {
		case strings.HasSuffix(r.URL.Path, "/git-receive-pack"):
			arrived = append(arrived, "refs")
			return false
		case route == "objects/batch":
			var batch struct{ Objects []map[string]any }
			must(0, json.NewDecoder(r.Body).Decode(&batch))
			for _, o := range batch.Objects {
				o["actions"] = map[string]any{"upload": map[string]any{"href": fmt.Sprint("https://", r.Host, repository, "/info/lfs/objects/", o["oid"])}}
			}
			arrived = append(arrived, "batch")
			w.Header().Set("Content-Type", "application/vnd.git-lfs+json")
			must(0, json.NewEncoder(w).Encode(map[string]any{"objects": batch.Objects}))
		case r.Method == http.MethodPut:
			arrived = append(arrived, "object")
		case isLFS:
			http.NotFound(w, r)
		default:
			return false
		}
		return true
	})
	wantArrived := func(want string) {
		t.Helper()
		mu.Lock()
		defer mu.Unlock()
		if got := strings.Join(arrived, " "); got != want {
			t.Fatalf("the host got %q, want %q", got, want)
		}
		arrived = nil
	}
	const addFile = "git lfs install --local; git lfs track '*.bin'; pwd >a.bin; git add .; " + commit
	other := f.host.Create("acme/other.git", nil)
	f.clone("").sh(addFile+"git lfs push origin main; git push", false, "(needs approval)")
	f.sh("git clone -q "+f.url+" .git/second; cd .git/second; "+addFile+"git push", false, "only the objects in .git/lfs of its clone")
	f.do(f.client(false), "PUT "+f.url+"/info/lfs/objects/"+strings.Repeat("a", 64)+" data", http.StatusForbidden, "only with an allowed push")
	wantArrived("")

	f.ledger.set(1, "approved")
	f.sh("git push", true)
	wantArrived("batch object refs")
	f.ledger.want(t, "executed executed executed")

	f.sh("git push "+other+" HEAD:copy", false, "(needs approval)")
	wantArrived("")
	f.ledger.set(4, "approved")
	f.sh("git push "+other+" HEAD:copy", true)
	wantArrived("batch object refs")

	sender.full.Store(true)
	f.sh(commit+"git push origin HEAD:agent/a", false, "nothing was pushed: no room")
	wantArrived("")
	f.ledger.want(t, strings.Repeat("executed ", 6)+"failed")
}
