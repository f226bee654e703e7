package delivery

import (
	"path/filepath"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// The failed round has pushed a commit without its object.
const withoutObject = `git lfs install --local; mkdir art; echo logo >'art/new, [é].bin'; git add art
git commit -qm Logo -m "$TRAILER"; git push -q --no-verify origin HEAD`

func TestRoundNeedsTheLFSObjectsOfEarlierOnes(t *testing.T) {
	lane.Volume(t)
	lane.Program(t, "git-lfs")
	const byRun, upload = "TRAILER='Creto-Run: 5'; " + withoutObject, "; git lfs push --all $URL/app.git HEAD"
	const lacks = `lacks the Git LFS objects of "art/new, [é].bin"`
	for name, c := range map[string]struct {
		before, program string
		fault           string
		retry           bool // with --branch and --pull-request
		problem, notice string
	}{
		"missing":               {before: byRun, program: "touch new", problem: lacks},
		"without a trailer":     {before: withoutObject, program: "touch new", problem: lacks},
		"retry without changes": {before: byRun, retry: true, problem: lacks},
		"made again":            {before: byRun, program: "echo logo >'art/new, [é].bin'; touch new"},
		"deleted":               {before: byRun, program: "rm -r art; touch new"},
		"not downloaded":        {before: byRun + upload, program: "git config lfs.fetchexclude art; git status; rm -r .git/lfs/objects; git update-index --assume-unchanged art/*; touch new"},
		"host refuses":          {before: byRun, program: "touch new", fault: noLFS, problem: "cannot check that the git host has"},
		"a person's file":       {before: withoutObject, program: "touch new", fault: noLFS, notice: "warning: cannot check"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReviewWorld(t, true, c.before)
			request := &cretov1.BeginRunRequest{Review: 1}
			if c.retry {
				request = &cretov1.BeginRunRequest{Branch: failedRound, PullRequest: true}
			}
			r := must(w.begin(7, request))
			w.sh(r.dir, c.program)
			w.host.fail(c.fault)
			problems, notices := r.finish()
			wantText(t, problems, c.problem)
			if c.notice != "" {
				wantText(t, notices, c.notice)
			} else if c.problem == "" {
				w.sh(w.home, "git clone -q -b fix $URL/app.git check; cd check; git lfs install --local; git lfs pull; test -e new")
			} else if w.isInPullRequest("new") || c.retry && len(w.writes) > 0 {
				t.Errorf("got the work in a pull request, and the requests %q", w.writes)
			}
		})
	}
}

func TestAdviceSuppliesMissingLFSObjects(t *testing.T) {
	lane.Integration(t)
	lane.Program(t, "git-lfs")
	w := newReviewWorld(t, true, withoutObject)
	round := func(claim uint64) (problems string) {
		r := must(w.begin(claim, &cretov1.BeginRunRequest{Review: 1}))
		w.sh(r.dir, "touch new")
		problems, _ = r.finish()
		return problems
	}
	command := strings.Split(round(7), "`")[1]
	w.sh(w.home, "git clone -q $URL/app.git mine; cd mine; cp -R "+filepath.Join(w.colleague, ".git/lfs")+" .git; "+command)
	wantText(t, round(8), "")
}
