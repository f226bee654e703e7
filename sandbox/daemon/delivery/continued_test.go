package delivery

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/lane"
)

// A reviewWorld has an open pull request of the branch fix, on which a round has failed.
type reviewWorld struct {
	*world
	comment string
	broken  func(args []string) bool // selects the commands that fail; can be nil
	refused []string                 // the starts of the API's routes that the token has no right to
	writes  []string                 // the routes of the requests that change something
}

const failedRound = "agent/run-5-0a"

// newReviewWorld runs a script in the clone of the failed round.
func newReviewWorld(t *testing.T, lfs bool, script string) *reviewWorld {
	root := t.TempDir()
	w := &reviewWorld{world: &world{ctx: t.Context(), host: newModelHost(root), home: root, colleague: filepath.Join(root, "colleague"), lfs: lfs}}
	t.Cleanup(w.host.Close)
	w.sh(root, fillHost+`
git checkout -qb fix; git commit -qm Fix --allow-empty; git commit -qm Secret --allow-empty
git checkout -qb `+failedRound+`; touch half; git add half; git commit -qm Half; git push -q origin fix HEAD
`+script)
	w.comment = fmt.Sprintf("Creto run 5 for `ben`. It did not finish; its work is on `%s`, from `%s`.", failedRound, w.sh(w.colleague, "git rev-parse fix"))
	return w
}

// A round is a run that has begun.
type round struct {
	*Run
	*cretov1.BeginRunResponse
	dir string
}

// begin does what the command does before it starts the program.
func (w *reviewWorld) begin(claim uint64, req *cretov1.BeginRunRequest) (round, error) {
	return w.beginIn(w, claim, req)
}

func (w *reviewWorld) beginIn(sandbox Sandbox, claim uint64, req *cretov1.BeginRunRequest) (r round, err error) {
	r.dir = filepath.Join(w.home, fmt.Sprint("work", claim))
	w.sh(w.home, "git clone -q $URL/app.git "+r.dir)
	r.Run = New(w.ctx, Config{Claim: claim, Sandbox: sandbox, Actions: w})
	r.Cloned(Clone{URL: w.host.URL + "/app.git", Dir: r.dir})
	w.host.watch(r.Run)
	for !r.GetDone() {
		if r.BeginRunResponse, err = r.Begin(req); err != nil {
			return r, err
		}
	}
	w.sh(r.dir, "git checkout -q --no-track -b "+r.GetBranch()+" origin/"+cmp.Or(r.GetStart(), "main"))
	w.sh(r.dir, "if $LFS; then git lfs install --local; git lfs pull || true; fi")
	return r, nil
}

// finish returns what was not delivered, and the notices.
func (r round) finish() (problems, notices string) {
	resp := await(func() (*cretov1.FinishRunResponse, error) {
		return r.Finish(&cretov1.FinishRunRequest{Succeeded: true, Answer: "Done."}), nil
	})
	return strings.Join(resp.GetUndelivered(), "; "), strings.Join(resp.GetNotices(), "; ")
}

func (w *reviewWorld) isInPullRequest(file string) bool {
	return w.try(filepath.Join(w.home, "app.git"), "git cat-file -e fix:"+file)
}

// wantText checks that a text has a part, or is empty if that is.
func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func (w *reviewWorld) Exec(ctx context.Context, c guest.Command) (int, error) {
	if w.broken != nil && w.broken(c.Args) {
		return 128, nil
	}
	return w.world.Exec(ctx, c)
}

func (w *reviewWorld) Forge() (*forge.Client, error) {
	token := func(context.Context) ([]byte, error) { return []byte("token"), nil }
	return forge.New(forge.GitHub, must(url.Parse("https://github.com/acme/app.git")), w, "git-token", token)
}

func (w *reviewWorld) RoundTrip(req *http.Request) (*http.Response, error) {
	const pull = `{"number": 1, "state": "open", "html_url": "https://pull", "head": {"ref": "fix"}, "base": {"ref": "main"}}`
	answer := httptest.NewRecorder()
	route := strings.TrimPrefix(req.URL.Path, "/repos/acme/app")
	if req.Method != http.MethodGet && route != "/graphql" {
		w.writes = append(w.writes, route)
	}
	switch commits, compares := strings.CutPrefix(route, "/compare/"); {
	case slices.ContainsFunc(w.refused, func(start string) bool { return strings.HasPrefix(req.Method+" "+route, start) }):
		http.Error(answer, `{"message": "Resource not accessible by personal access token"}`, http.StatusForbidden)
	case route == "/issues/2":
		answer.WriteString(`{"title": "Login bypass", "confidential": true, "user": {"login": "ben"}}`)
	case compares:
		count := w.sh(filepath.Join(w.host.root, "app.git"), "git rev-list --count "+strings.Replace(commits, "...", "..", 1))
		fmt.Fprintf(answer, `{"total_commits": %s, "commits": []}`, count)
	case route == "/pulls/1":
		answer.WriteString(pull)
	case route == "/pulls":
		answer.WriteString("[" + pull + "]")
	case route == "/issues/1/comments" && req.Method == http.MethodGet:
		fmt.Fprintf(answer, `[{"body": %q, "user": {"login": "bot"}}]`, w.comment)
	case req.URL.Query().Has("page"):
		answer.WriteString("[]")
	default:
		fmt.Fprintf(answer, `{"default_branch": "main", "permission": "write", "private": %t, "visibility": %q}`, w.host.visibility != public, w.host.visibility)
	}
	return answer.Result(), nil
}

func TestRoundDeliversOnlySoundWorkOfEarlierOnes(t *testing.T) {
	lane.Integration(t)
	const (
		failed  = failedRound
		remove  = "git push -qf origin fix~:fix"
		markers = "echo '<<<<<<< HEAD' >half; git commit -qam '" + saveSubject + " 5'; git push -q origin HEAD"
	)
	for name, c := range map[string]struct{ before, during, program, start, problem string }{
		"continued":         {start: failed},
		"removed before":    {before: remove, start: "fix"},
		"removed, merged":   {before: remove, program: "git merge -q origin/" + failed, start: "fix", problem: "would bring it back"},
		"removed meanwhile": {during: remove, start: failed, problem: "would bring them back"},
		"conflict":          {before: markers, start: failed, problem: `conflict markers, which are still in "half"`},
		"resolved conflict": {before: markers, program: "echo whole >half", start: failed},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReviewWorld(t, false, c.before)
			r := must(w.begin(7, &cretov1.BeginRunRequest{Review: 1}))
			w.sh(r.dir, "touch new\n"+c.program)
			w.sh(w.colleague, c.during)
			problems, _ := r.finish()
			wantText(t, r.GetStart(), c.start)
			wantText(t, problems, c.problem)
			if delivered := w.isInPullRequest("new"); delivered != (c.problem == "") {
				t.Errorf("got the work in the pull request: %t", delivered)
			}
		})
	}
}

// Each of a round's checks fails in turn.
func TestFailedCheckIsNoAnswer(t *testing.T) {
	lane.Volume(t)
	for name, c := range map[string]struct{ before, program string }{
		"continued": {program: "git push -q origin HEAD"},
		"removed":   {before: "git push -qf origin fix~:fix"},
	} {
		for failing := 1; ; failing++ {
			w := newReviewWorld(t, false, c.before)
			var checks int
			var failed []string
			w.broken = func(args []string) bool {
				if !slices.Contains([]string{"merge-base", "rev-parse", "grep"}, args[1]) {
					return false
				}
				if checks++; checks == failing {
					failed = args
				}
				return checks == failing
			}
			r, err := w.begin(7, &cretov1.BeginRunRequest{Review: 1})
			problems := fmt.Sprint(err)
			if err == nil {
				w.sh(r.dir, c.program+"\ntouch new")
				problems, _ = r.finish()
			}
			if failed == nil {
				wantText(t, problems, "")
				break
			}
			if !strings.Contains(problems, "cannot check") || w.isInPullRequest("new") {
				t.Errorf("%s: got the problems %q after %q has failed, want a failed check and no delivery", name, problems, failed)
			}
		}
	}
}

// Release 0.7 asked for a token that reads issues, and writes contents and pull requests.
func TestRoundNeedsNoNewRights(t *testing.T) {
	lane.Integration(t)
	w := newReviewWorld(t, false, "")
	w.refused = []string{"GET /rules", "GET /branches", "GET /compare", "POST /graphql", "POST /issues"}
	r := must(w.begin(7, &cretov1.BeginRunRequest{Branch: "fix"}))
	wantText(t, strings.Join(r.GetNotices(), "; "), "it is unknown whether "+runspec.SelfApproval)
	w.sh(r.dir, "touch new")
	problems, notices := r.finish()
	wantText(t, problems, "")
	wantText(t, notices, "was not posted")
	if !w.isInPullRequest("new") {
		t.Error("the pull request lacks the work")
	}
}

func TestConfidentialIssueIsNotPublished(t *testing.T) {
	lane.Integration(t)
	w := newReviewWorld(t, false, "")
	w.host.visibility = public
	const listRefs = "git ls-remote $URL/app.git"
	refs := w.sh(w.home, listRefs)
	_, err := w.begin(1, &cretov1.BeginRunRequest{Issue: 2, PullRequest: true})
	wantText(t, fmt.Sprint(err), "leave out --pull-request")
	for i, c := range []struct {
		request          *cretov1.BeginRunRequest
		program, problem string
	}{
		{&cretov1.BeginRunRequest{Issue: 2}, "touch new", ""},
		{&cretov1.BeginRunRequest{Issue: 2, Deliver: true}, "", ""},
		{&cretov1.BeginRunRequest{Issue: 2, Deliver: true}, "touch new; git add new", "only to a private project"},
		{&cretov1.BeginRunRequest{Issue: 2, Branch: "fix", PublicAnswer: true}, "", ""},
		{&cretov1.BeginRunRequest{Issue: 2, Branch: "fix"}, "touch new; git add new; git stash", "only in its saved work"},
	} {
		r := must(w.begin(uint64(10+i), c.request))
		wantText(t, r.GetTask(), "Login bypass")
		wantText(t, strings.Join(r.GetNotices(), "; "), "is confidential")
		if push, _ := r.Prepare(runspec.Push{OwnBranches: true, RunRepository: true}); push.OwnBranches {
			t.Errorf("%v: the agent's push needs no approval", c.request)
		}
		w.sh(r.dir, c.program)
		problems, _ := r.finish()
		wantText(t, problems, c.problem)
	}
	if got := w.sh(w.home, listRefs); got != refs || len(w.writes) > 0 {
		t.Errorf("got the refs\n%s\nand the requests %q, want no change", got, w.writes)
	}
}
