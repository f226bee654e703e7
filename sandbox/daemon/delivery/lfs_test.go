package delivery

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/lane"
)

// The failed round has pushed a commit without its object.
const withoutObject = `git lfs install --local; mkdir art; echo ${LOGO-logo} >'art/new, [é].bin'; git add art
git commit -qm Logo -m "$TRAILER"; git push -q --no-verify origin HEAD`

func TestRoundNeedsTheLFSObjectsOfEarlierOnes(t *testing.T) {
	lane.Volume(t)
	lane.Program(t, "git-lfs")
	const byRun, upload = "TRAILER='Creto-Run: 5'; " + withoutObject, "; git lfs push --all $URL/app.git HEAD"
	const secret = "LOGO=" + credential + "; "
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
		"made again, secretly":  {before: secret + byRun, program: secret + "echo $LOGO >'art/new, [é].bin'; touch new", problem: lacks},
		"an approved secret":    {before: secret + byRun + upload, program: "touch new"},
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
	w.host.watch(nil) // a person's upload passes no proxy
	w.sh(w.home, "git clone -q $URL/app.git mine; cd mine; cp -R "+filepath.Join(w.colleague, ".git/lfs")+" .git; "+command)
	wantText(t, round(8), "")
}

func TestLFSObjectsLeaveOnlyWithAnAllowedPush(t *testing.T) {
	lane.Integration(t)
	lane.Program(t, "git-lfs")
	const (
		secret  = "echo " + credential + " >a.bin; echo logo >b.bin" + commitAll
		pushes  = "; git lfs push origin HEAD; ! git push -q origin HEAD:refs/heads/agent/x"
		finding = `has a credential in "a.bin"`
	)
	for name, c := range map[string]struct {
		program, fault string
		approves       bool
		problem        string
		objects        int
	}{
		"a credential":         {program: secret + pushes, problem: finding},
		"approved":             {program: secret, approves: true, objects: 2},
		"binary":               {program: "printf '\\0' >a.bin; echo " + credential + " >>a.bin" + commitAll, problem: finding},
		"UTF-16":               {program: "echo " + credential + " | iconv -t UTF-16 >a.bin" + commitAll, problem: finding},
		"an image":             {program: "head -c 3000000 /dev/urandom >a.bin" + commitAll, objects: 1},
		"no room":              {program: "echo logo >a.bin" + commitAll, fault: noLFS, problem: "its Git LFS objects could not be uploaded"},
		"an object is deleted": {program: "echo logo >a.bin" + commitAll + "; git rm -q a.bin; git commit -qm Delete; rm -r .git/lfs/objects/*", problem: "404"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReviewWorld(t, true, "")
			w.host.refusesApprovals = !c.approves
			r := must(w.begin(7, &cretov1.BeginRunRequest{Review: 1}))
			w.sh(r.dir, c.program)
			w.host.fail(c.fault)
			problems, _ := r.finish()
			wantText(t, problems, c.problem)
			hasCommits := w.sh(filepath.Join(w.home, "app.git"), "git log --all --format=%H -- a.bin") != ""
			if len(w.host.objects) != c.objects || hasCommits != (c.objects > 0) {
				t.Errorf("got %d objects and the commits: %t, want %d objects", len(w.host.objects), hasCommits, c.objects)
			}
		})
	}
}

func TestCopyOfAnUploadInLFSIsAFinding(t *testing.T) {
	lane.Integration(t)
	lane.Program(t, "git-lfs")
	w := newReviewWorld(t, true, "")
	r := must(w.begin(7, &cretov1.BeginRunRequest{Deliver: true}))
	uploads := runspec.ListUploads(nil, []string{w.sh(r.dir, "echo customers | git hash-object --stdin")})
	must(0, os.WriteFile(filepath.Join(r.dir, runspec.UploadsFile), []byte(uploads), 0o600))
	head := w.sh(r.dir, "echo customers >a.bin"+commitAll+"; git rev-parse HEAD")
	wantText(t, fmt.Sprint(r.checkFindings(t.Context(), head)), `has a copy of an uploaded file in "a.bin"`)
}
