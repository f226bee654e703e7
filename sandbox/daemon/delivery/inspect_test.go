package delivery

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/lane"
)

const commitAll = "; git add --force .; git commit -qm Work"

func TestFindings(t *testing.T) {
	lane.Integration(t)
	const add = "echo " + credential + " >"
	w := newReviewWorld(t, false, "git checkout -q main; seq 100 >fixture; "+add+">fixture; touch .npmrc"+commitAll+"; git push -q origin main")
	r := must(w.begin(7, &cretov1.BeginRunRequest{Deliver: true}))
	uploads := runspec.ListUploads([]string{` my "plan" é\`}, []string{w.sh(r.dir, "echo customers | git hash-object --stdin")})
	must(0, os.WriteFile(filepath.Join(r.dir, runspec.UploadsFile), []byte(uploads), 0o600))
	for script, want := range map[string]string{
		"echo x >>fixture; echo x >>.npmrc":                           "",
		"git mv fixture moved":                                        "",
		"git rm -q fixture":                                           "",
		"printf '\\0\\n' >binary; " + add + ">binary":                 `has a credential in "binary"`,
		add + "a; iconv -t UTF-16 a >ps1; rm a":                       `has a credential in "ps1"`,
		"head -c 3000000 /dev/urandom >photo":                         "",
		"touch .env.example; echo 'token: test' >a":                   "",
		add + "'é b'":                                                 `has a credential in "é b"`,
		"printf '++ b/x\\ncommit 1\\ndiff x\\n' >a; " + add + ">a":    `has a credential in "a"`,
		"echo '* -diff' >.gitattributes; " + add + "a":                `has a credential in "a"`,
		"git config color.ui always; " + add + "a":                    `has a credential in "a"`,
		"printf '%065520d ' 0 >a; " + add + ">a":                      `has a credential in "a"`,
		"echo customers >renamed":                                     `has a copy of an uploaded file in "renamed"`,
		"echo customers >fixture":                                     `has a copy of an uploaded file in "fixture"`,
		"mkdir a; echo x >a/ID_RSA":                                   `adds "a/ID_RSA"`,
		`echo x >' my "plan" é\'`:                                     "has the uploaded file",
		"git merge -q --no-ff --no-commit origin/colleague":           "",
		"git merge -q --no-ff --no-commit origin/fix; " + add + "new": `has a credential in "new"`,
	} {
		head := w.sh(r.dir, "git checkout -q --detach origin/main; "+script+commitAll+"; git rev-parse HEAD")
		findings, err := r.inspect(t.Context(), []string{head}, []string{strings.Repeat("1", 40)})
		if got := strings.Join(findings, "; "); err != nil || !strings.Contains(got, want) || len(findings) != min(len(want), 1) {
			t.Errorf("%s: got %q and the error %v, want %q", script, got, err, want)
		}
	}
	unknown := runspec.Push{Updates: []runspec.Update{{New: strings.Repeat("2", 40)}}, OwnBranches: true, RunRepository: true}
	if got := r.inspected(unknown); got.OwnBranches || !slices.Contains(got.Findings, uncheckedFinding) {
		t.Errorf("got %+v for a commit that the clone lacks", got)
	}
}

func TestApprovedCredentialIsAskedForOnce(t *testing.T) {
	lane.Integration(t)
	w := newReviewWorld(t, false, "")
	r := must(w.begin(7, &cretov1.BeginRunRequest{Review: 1}))
	head := w.sh(r.dir, "echo "+credential+" >new"+commitAll+"; git rev-parse HEAD")
	if _, err := r.keep(t.Context(), head); err == nil {
		t.Error("the commit went to a branch for reviewers")
	}
	problems, _ := r.finish() // the model's host approves each push
	wantText(t, problems, "")
	if err := r.checkFindings(t.Context(), head); err != nil || !w.isInPullRequest("new") {
		t.Errorf("got the error %v for a commit that the host has", err)
	}
}

func TestOwnCommit(t *testing.T) {
	lane.Integration(t)
	const edit, commit = "echo x >>settings; ", "git commit -qm Work --allow-empty; "
	for name, c := range map[string]struct{ visibility, script, files, withheld, problem string }{
		"private":           {private, edit + "touch new .env", "new settings", `".env", because`, ""},
		"after a commit":    {private, commit + edit + "mkdir a; touch a/new", "settings", `"a/", because the agent has left them out`, ""},
		"after a push":      {private, commit + "git push -q origin HEAD; touch new", "", `"new", because the agent has left them out`, ""},
		"internal":          {internal, edit + "touch new", "settings", `"new", because the agent has not committed them`, ""},
		"staged":            {public, "touch new a.key; git add .; git rm -q settings", "new settings", `"a.key", because`, ""},
		"only new files":    {public, "touch new", "", `"new", because`, "only in its saved work"},
		"only secret files": {public, "touch .env", "", `".env", because`, ""},
		"stash":             {private, commit + "touch new; git stash -qu", "", "the local stash", ""},
		"worktree":          {private, edit + "git worktree add -q --detach tree; touch tree/new", "settings", "changes in the worktree", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReviewWorld(t, false, "")
			w.host.visibility = c.visibility
			r := must(w.begin(7, &cretov1.BeginRunRequest{Deliver: true}))
			w.sh(r.dir, c.script)
			problems, _ := r.finish()
			wantText(t, problems, c.problem)
			wantText(t, strings.Join(r.finishing.result.Withheld, "; "), c.withheld)
			files := w.sh(filepath.Join(w.home, "app.git"), "git log --format= --name-only --branches=agent/run-7* --not main")
			if got := strings.Join(strings.Fields(files), " "); got != c.files {
				t.Errorf("got the files %q on the host, want %q", got, c.files)
			}
		})
	}
}

func TestSecretFilesAreThoseOfTheStarter(t *testing.T) {
	starter := string(must(os.ReadFile("../../../oversight/policy/starters/coding-agents/soft.cedar")))
	_, rule, _ := strings.Cut(starter, `@id("secret-files")`)
	rule, _, _ = strings.Cut(rule, "@id(")
	var paths []string
	for _, call := range regexp.MustCompile(`(?s)names\.contains(Any|All)\(\[(.*?)\]`).FindAllStringSubmatch(rule, -1) {
		names := strings.FieldsFunc(call[2], func(c rune) bool { return strings.ContainsRune("\", \n", c) })
		if call[1] == "All" {
			names = []string{strings.Join(names, "/")}
		}
		paths = append(paths, slices.DeleteFunc(names, func(name string) bool { return name[0] == '/' })...) // outside any repository
	}
	if len(paths) < len(secretNames) {
		t.Fatalf("got only the names %q from the rule", paths)
	}
	for _, path := range paths {
		if got := secretPrefix("a/" + path + "/b"); got != "a/"+path {
			t.Errorf("got %q for %s", got, path)
		}
	}
}

func TestBinaryFilesDoNotCountTowardTheLimit(t *testing.T) {
	s := patchScanner{inDiff: true, file: "model", scanned: maxPatches - 1}
	_, _ = contentWriter{&s}.Write([]byte(strings.Repeat("\x00the name of a layer\x00", scanChunk) + credential))
	if findings, err := s.finish(); err != nil || len(findings) != 1 {
		t.Errorf("got %q and the error %v, want the credential at the file's end", findings, err)
	}
}

// The findings do not depend on how the output is cut into writes.
func FuzzPatchScanner(f *testing.F) {
	f.Add("commit 1\n x\ndiff --git a/a b/a\nnew file mode 1\n+++ \"b/\\303\"\n@@ -0,0 +1 @@\n+"+credential+"\n", 7)
	f.Add("diff --cc a\n+++ \n@@@\n++\n@@\n@\n", 1)
	f.Fuzz(func(t *testing.T, text string, size int) {
		var whole, parts patchScanner
		_, _ = whole.Write([]byte(text))
		for part := range slices.Chunk([]byte(text), max(size, 1)) {
			_, _ = parts.Write(part)
		}
		want, _ := whole.finish()
		if got, _ := parts.finish(); len(text) < scanChunk && !slices.Equal(got, want) || len(got) > maxFindings+1 {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
