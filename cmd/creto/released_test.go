package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/creto-systems/creto/test/compat"
	"github.com/creto-systems/creto/test/lane"
)

// releasedScripts is testdata as of the latest release.
const releasedScripts = "../../test/compat/testdata/45d7268e/scripts.tar.gz"

// TestReleasedScripts runs the latest release's scripts against this binary, without their checks
// of wording. Their clusters are new, so they run at the current feature level. A script that
// checks the same as its namesake in testdata is left to TestScripts.
func TestReleasedScripts(t *testing.T) {
	lane.CLI(t)
	scripts := readReleasedScripts(t)
	for _, b := range compat.Breaks {
		if b.Test != t.Name() {
			continue
		}
		if strings.Count(scripts[b.Report], b.Old) != 1 {
			t.Fatalf("test/compat/breaks.go: %s must contain %q exactly once", b.Report, b.Old)
		}
		scripts[b.Report] = strings.Replace(scripts[b.Report], b.Old, b.New, 1)
	}
	for name, script := range scripts {
		current, err := os.ReadFile(filepath.Join("testdata", name))
		if err == nil && sameChecks(script, string(current)) {
			delete(scripts, name)
		}
	}
	t.Logf("%d released scripts differ from testdata", len(scripts))
	if len(scripts) > 0 {
		testscript.Run(t, releasedParams(t, scriptParams(t), scripts))
	}
}

func TestReleasedScriptsFindPlantedBreaks(t *testing.T) {
	lane.CLI(t)
	script, params := readReleasedScripts(t)["version.txt"], scriptParams(t)
	for _, c := range []struct {
		name, old, new string
		breaks         bool
	}{
		{"exit code", "exit 1 creto", "exit 2 creto", true},
		{"JSON field", `"platform"`, `"machine"`, true},
		{"shell code", "bash completion", "tcsh completion", true},
		{"table", "^version +", "^release +", false},
		{"error message", "no completion for", "cannot complete", false},
	} {
		planted := strings.Replace(script, c.old, c.new, 1)
		if planted == script {
			t.Fatalf("%s: %q not found", c.name, c.old)
		}
		var result scriptResult
		testscript.RunT(&result, releasedParams(t, params, map[string]string{"version.txt": planted}))
		if result.failed != c.breaks || sameChecks(script, planted) == c.breaks {
			t.Errorf("%s: got failure %v and same checks %v, want a break: %v\n%s",
				c.name, result.failed, sameChecks(script, planted), c.breaks, result.log)
		}
	}
}

// scriptResult records the failure of a script instead of failing the test.
type scriptResult struct {
	failed bool
	log    string
}

func (r *scriptResult) Run(_ string, f func(testscript.T)) {
	defer func() {
		if p := recover(); p != nil && p != r {
			panic(p)
		}
	}()
	f(r)
}
func (r *scriptResult) FailNow()          { r.failed = true; panic(r) }
func (r *scriptResult) Fatal(args ...any) { r.Log(args...); r.FailNow() }
func (r *scriptResult) Skip(args ...any)  { r.Fatal(args...) }
func (r *scriptResult) Log(args ...any)   { r.log += fmt.Sprintln(args...) }
func (r *scriptResult) Parallel()         {}
func (r *scriptResult) Verbose() bool     { return false }

// readReleasedScripts returns the released scripts by file name.
func readReleasedScripts(t *testing.T) map[string]string {
	t.Helper()
	file, err := os.Open(releasedScripts)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	scripts := make(map[string]string)
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) && len(scripts) > 0 {
			return scripts
		}
		text, readErr := io.ReadAll(archive)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatalf("%s: %v", releasedScripts, err)
		}
		if header.Typeflag == tar.TypeReg {
			scripts[path.Base(header.Name)] = string(text)
		}
	}
}

// releasedParams returns parameters that run scripts without their checks of wording.
func releasedParams(t *testing.T, params testscript.Params, scripts map[string]string) testscript.Params {
	t.Helper()
	params.Dir, params.UpdateScripts = t.TempDir(), false
	for name, script := range scripts {
		commands, files := withoutWording(script)
		if err := os.WriteFile(filepath.Join(params.Dir, name), []byte(commands+files), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return params
}

// sameChecks reports whether two scripts differ at most in comments and checks of wording.
func sameChecks(a, b string) bool {
	commandsA, filesA := withoutWording(a)
	commandsB, filesB := withoutWording(b)
	return filesA == filesB && noCommand.ReplaceAllString(commandsA, "") == noCommand.ReplaceAllString(commandsB, "")
}

var (
	noCommand = regexp.MustCompile(`(?m)^(#.*)?\n`)
	// statement splits a line into its command and arguments, after any condition and "!".
	statement  = regexp.MustCompile(`^(?:\[\S+\] )*(?:! )?(\w+) ?(.*)`)
	background = regexp.MustCompile(`&(\w+)&$`)

	runsCreto = regexp.MustCompile(`\bcreto( |$)|doctor\.py`)
	// forPrograms matches the flags and commands that select JSON, YAML, CSV, IDs, shell code or
	// the output of another program. Other output of creto is a table or prose.
	forPrograms = regexp.MustCompile(`(-o|--output)[ =](json|yaml)| -q\b| --quiet\b|--as (csv|focus)|--cedar|` +
		`creto (__complete|completion|env|agent env|auth token|run|hook|export|sandbox run|channel manifest|` +
		`(usage|quota) watch|price (import|show)|policy show)\b`)
	forPeople = regexp.MustCompile(`-o table|--diff`)

	jsonField   = regexp.MustCompile(`^'\^?\{?"\w+":`)
	jsonProse   = regexp.MustCompile(`("(?:message|hint|caution)": ?")[^"']* [^"']*`)
	fileOfProse = regexp.MustCompile(`(\.err|\.html|checklist\.txt)$`)
)

// withoutWording splits a script into its commands and its files, and blanks the checks of text
// that is meant for people. Line numbers stay the same.
func withoutWording(script string) (commands, files string) {
	if i := strings.Index(script, "\n-- "); i >= 0 {
		script, files = script[:i+1], script[i+1:]
	}
	var last string                    // the command whose output is being checked
	started := make(map[string]string) // background commands by name
	lines := strings.Split(script, "\n")
	for i, line := range lines {
		m := statement.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		wording := false
		switch command, args := m[1], m[2]; command {
		case "exec", "exit", "records":
			last = args
			if name := background.FindStringSubmatch(args); name != nil {
				started[name[1]] = args
			}
		case "wait":
			last = started[args]
		case "stdout":
			// "stdout ." checks only whether there is output.
			wording = args != "." && runsCreto.MatchString(last) && (forPeople.MatchString(last) || !forPrograms.MatchString(last))
			lines[i] = jsonProse.ReplaceAllString(line, "$1.*")
		case "stderr":
			wording = !jsonField.MatchString(args)
			lines[i] = jsonProse.ReplaceAllString(line, "$1.*")
		case "grep":
			wording = fileOfProse.MatchString(args)
		}
		if wording {
			lines[i] = ""
		}
	}
	return strings.Join(lines, "\n"), files
}

func TestWithoutWording(t *testing.T) {
	// Lines that begin with "-" check wording.
	const marked = `exit 7 creto approval request pay -o json
stderr '"rule":"not_needed"'
-stderr 'hint: '
exec creto dev -o json &dev&
exec creto agent list
-! stdout active
! stdout .
wait dev
stdout '"read_token"'
exec creto invoice show invoice.json --as csv
stdout '^base,'
exec creto price show list --diff
-stdout '^added '
exec python3 call.py
stdout model_not_priced
grep total invoice.json
-grep total invoice.html
`
	script := regexp.MustCompile(`(?m)^-`).ReplaceAllString(marked, "")
	want := regexp.MustCompile(`(?m)^-.*`).ReplaceAllString(marked, "")
	const file = "-- file --\nstderr is data here\n"
	commands, files := withoutWording(script + `stderr '"name":"unavailable","message":"no connection'` + "\n" + file)
	if want += `stderr '"name":"unavailable","message":".*'` + "\n"; commands != want || files != file {
		t.Errorf("got:\n%s%swant:\n%s%s", commands, files, want, file)
	}
}
