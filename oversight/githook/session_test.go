package githook

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestProcessThatOutlivesItsRunCannotPush(t *testing.T) {
	c := newClone(t)
	s := c.install(t)
	if got := c.shell(t, "git config --get-all include.path"); strings.Count(got, "git-ended") != 1 {
		t.Errorf("got the includes %q, want none of an enclosing session", got)
	}
	c.shell(t, "git remote set-url --push origin git.example.com:remote.git")
	if err := s.StopPushes(c.state); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(string(s)); err != nil {
		t.Fatal(err)
	}
	for _, push := range []string{"git push -f --no-verify", "git push --no-verify --recurse-submodules=no git.example.com:remote.git +main"} {
		if got := c.shell(t, "! "+push); !strings.Contains(got, "has ended; push from another shell") {
			t.Errorf("%s: got %q, want the reason", push, got)
		}
	}
	got := c.shell(t, `! git send-pack --force git.example.com:remote.git main 2>/dev/null
		git fetch -q && git commit -q --allow-empty -m Late && git status -s -uno && git -C remote.git rev-parse main`)
	if got != c.old {
		t.Errorf("got %q, want the remote at %s, and no error from other commands", got, c.old)
	}
}

func TestPushWithoutTraceIsAnEscape(t *testing.T) {
	c := newClone(t)
	s := c.install(t)
	c.shell(t, "git remote add local ./remote.git")
	for script, want := range map[string]string{
		"git push -f": "", "git push --no-verify origin HEAD:topic": "", "git push -f --no-verify local main": "",
		"git fetch -f": "", "git branch -f push": "",

		"git push -f --no-verify":                          "git push -f --no-verify",
		"git push --no-verify origin +main +main:second":   "git push --no-verify origin +main +main:second",
		"git push --no-verify origin :gone":                "git push --no-verify origin :gone",
		"git -c alias.p='push -f --no-verify' p":           "git push -f --no-verify",
		"git -c remote.origin.push=+main push --no-verify": "git -c remote.origin.push=+main push --no-verify",
	} {
		c.shell(t, "git -C remote.git branch -f gone "+c.old+"; git -C remote.git update-ref refs/heads/main "+c.old+"; git fetch -q\nexport GIT_TRACE2_EVENT=0\n"+script)
		var got string
		for _, trace := range s.EndedPushes(false) {
			if trace.Escaped() {
				got += trace.Command()
			}
			trace.Done()
		}
		if left, _ := os.ReadDir(s.path("trace")); got != want || len(left) > 0 {
			t.Errorf("%s: got the escape %q and the files %v, want %q and none", script, got, left, want)
		}
	}
}

func TestInstalledHooksMoveToTheirRepository(t *testing.T) {
	c := newClone(t)
	s := c.install(t)
	c.shell(t, `git init -q other && mkdir -p .git/hooks && echo mine >.git/hooks/pre-commit
		printf '#!/bin/sh\necho "ran ${0##*/}"\n' >hook && chmod +x hook && git -C other rev-parse --git-path hooks && sleep 0.05
		dir=$(git rev-parse --path-format=absolute --git-path hooks)
		mv "$dir/pre-commit" "$dir/pre-commit.old" && install hook "$dir/pre-commit" && install hook "$dir/pre-push"
		ln -sf ../../hook "$dir/post-commit"`)
	if !s.Ready() { // as another session's tool call does
		t.Fatal("the hooks are not restored")
	}
	s.EndedPushes(false)
	if err := s.AdoptHooks(t.Context(), c.state); err != nil {
		t.Fatal(err)
	}
	got := c.shell(t, "git -C other commit -q --allow-empty -m Other && git commit -q --allow-empty -m Own && git push -qf && cat checked .git/hooks/pre-commit.old")
	if want := "ran pre-commit\nran post-commit\nran pre-push\nhook git -- origin git.example.com:remote.git\nmine"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

const oldCommit = "GIT_COMMITTER_DATE=2020-01-01T00:00:00Z git commit -q --allow-empty -m Old"

func TestCloneOfATunneledHostHasNoTestServer(t *testing.T) {
	c := newClone(t)
	s := c.install(t)
	s.AddProject(c.dir)
	c.shell(t, "git init -q host && cd host && "+oldCommit+" && git commit -q --allow-empty -m New && cd .. && git init -q fixture && git -C fixture commit -q --allow-empty -m New")
	for script, want := range map[string]bool{
		"git clone -q fixture DIR": true, "git clone -q host DIR": false, `git clone -q --depth 1 "file://$PWD/host" DIR`: false,
		"git clone -q host DIR && cd DIR && git checkout -q --orphan new && git commit -q --allow-empty -m Again": false,
	} {
		dir := t.TempDir()
		c.shell(t, strings.ReplaceAll(script, "DIR", "'"+dir+"'"))
		if got := s.IsTestServer(t.Context(), dir, "ssh://git@localhost:2222/acme/billing.git"); got != want {
			t.Errorf("%s: got a test server: %t, want %t", script, got, want)
		}
	}
}

func TestIsTestServer(t *testing.T) {
	c := newClone(t)
	s, fixture := c.install(t), t.TempDir()
	c.shell(t, "git remote add tunnel http://localhost:3000/acme/shop.git && cd '"+fixture+"' && git init -q && "+oldCommit)
	const server = "git://127.0.0.1:9517/r.git"
	if s.IsTestServer(t.Context(), fixture, server) {
		t.Error("a session without a project has a test server")
	}
	s.AddProject(c.dir)
	for url, want := range map[string]bool{
		server: true, "http://ada:secret@localhost:8000/r": true, "ssh://[::1]:2222/r.git": true,

		"http://127.0.0.1:3000/acme/other.git": false, "ssh://git@localhost:2222/acme/shop": false, "https://git.example.com:9517/r.git": false,
		"http://localhost:80@example.com/r": false, "localhost:r.git": false, "https://localhost/r.git": false,
	} {
		if got := s.IsTestServer(t.Context(), fixture, url); got != want {
			t.Errorf("%s: got %t, want %t", url, got, want)
		}
	}
	for _, dir := range []string{c.dir, filepath.Join(c.dir, "remote.git"), "/home/ada/other", ""} {
		if s.IsTestServer(t.Context(), dir, server) {
			t.Errorf("a push from %q goes to a test server", dir)
		}
	}
}

func TestHasUnpredictableForcePush(t *testing.T) {
	for command, want := range map[string]bool{
		"git fetch -q && git rebase -q origin/main && git push --force-with-lease origin feat": true,
		"export A=1; make && git push -f": true, "git push -f origin $BRANCH": true, `git push origin "+$(git branch --show-current)"`: true,
		"git fetch && git push -f --all": true, "cd $APP && git push -f": true, "for b in a c; do git push $REMOTE :$b; done": true,
		"git checkout main; git push origin --delete old":       true,
		"make test && git -C app push origin +main 2>&1 | tail": true,

		"cd app && git push -f | tail": false, "git commit -m x && git push": false, "git status && git push -fn": false,
		"git commit -m 'git push -f'": false, ". ./env && git push -f": false, "git push origin $BRANCH": false, "git push -f --all": false,
	} {
		if got := HasUnpredictableForcePush(command); got != want {
			t.Errorf("%s: got %t, want %t", command, got, want)
		}
	}
}
