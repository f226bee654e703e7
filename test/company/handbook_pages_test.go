//go:build linux

package company

import (
	"bufio"
	"context"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/test/docs"
	"github.com/creto-systems/creto/test/internal/expect"
)

const (
	handbookDir      = "../../docs/handbook"
	handbookMaxWords = 9000
)

var (
	fencedBlock  = regexp.MustCompile("(?ms)^ *```([^\n]*)\n(.*?)^ *```")
	cretoCommand = regexp.MustCompile(`(?m)(?:^|[\s(])creto [a-z]`)
)

// A handbook has the fences of its pages, and the people who type them.
type handbook struct {
	fences []*fence
	next   int // the index of the first fence that the story has not passed

	c          *company
	people     map[string]*person // by the label of their fences: "sh admin"
	teams      string             // that key of the set-up file
	reportsKey string             // the API key of the agent "reports"
}

type fence struct {
	page, info, text string
	used             bool
}

// readHandbook reads the pages, which must be all that the handbook has, and checks their length.
func readHandbook(t *testing.T, pages ...string) *handbook {
	files, err := os.ReadDir(handbookDir)
	expect.NoError(t, err)
	if len(files) != len(pages) {
		t.Fatalf("%s has %v, want only the pages %q", handbookDir, files, pages)
	}
	h, words := &handbook{}, 0
	for _, page := range pages {
		text := readFile(t, filepath.Join(handbookDir, page+".md"))
		words += len(strings.Fields(text))
		for _, banned := range []string{"creto dev", "--export keys"} {
			if strings.Contains(text, banned) {
				t.Errorf("%s.md has %q, want only a company's cluster and logins", page, banned)
			}
		}
		h.addPage(page, text)
	}
	if words > handbookMaxWords {
		t.Errorf("the handbook has %d words, want at most %d", words, handbookMaxWords)
	}
	return h
}

func (h *handbook) addPage(page, text string) {
	for _, m := range fencedBlock.FindAllStringSubmatch(text, -1) {
		h.fences = append(h.fences, &fence{page: page, info: m[1], text: m[2]})
	}
}

// readPage returns a handbook of one other page, which is named like guides/grpc-quota.
func readPage(t *testing.T, page string) *handbook {
	h := new(handbook)
	h.addPage(page, readFile(t, "../../docs/"+page+".md"))
	return h
}

// take returns the next fence that has a text, so the story keeps the order of the pages.
func (h *handbook) take(t *testing.T, text string) *fence {
	t.Helper()
	i := slices.IndexFunc(h.fences[h.next:], func(f *fence) bool { return strings.Contains(f.text, text) })
	if i < 0 {
		t.Fatalf("the rest of the handbook has no fence with %q", text)
	}
	f := h.fences[h.next+i]
	f.used, h.next = true, h.next+i+1
	return f
}

func (h *handbook) skip(t *testing.T, text, reason string) {
	t.Helper()
	t.Logf("not run, because %s:\n%s", reason, h.take(t, text).text)
}

func (h *handbook) wantAllRun(t *testing.T) {
	for _, f := range h.fences {
		if !f.used && cretoCommand.MatchString(f.text) {
			t.Errorf("%s.md has commands that the test neither runs nor skips with a reason:\n%s", f.page, f.text)
		}
	}
}

// run gives the next fence that has a text to Bash, as the person whom its label names. Their browser
// opens sign-in links, and confirms the requests that have a code; the deputy seconds the protected ones.
// Only the example's URL and month are replaced. It returns the output and the confirmed pages, which
// must have the wanted parts.
func (h *handbook) run(t *testing.T, text string, want ...string) string {
	t.Helper()
	return h.runFence(t, h.take(t, text), want...)
}

// runFence is run for a fence that the caller has taken, and may have edited.
func (h *handbook) runFence(t *testing.T, f *fence, want ...string) string {
	t.Helper()
	p := h.people[strings.TrimPrefix(f.info, "sh ")]
	if p == nil {
		t.Fatalf("%s.md has a fence marked %q, want sh and a person:\n%s", f.page, f.info, f.text)
	}
	script := strings.NewReplacer("https://creto.example.org", h.c.url, "2026-11", time.Now().UTC().Format("2006-01")).
		Replace(docs.FencedScript("```sh\n"+f.text+"```", "sh"))
	programs := t.TempDir()
	expect.NoError(t, os.Symlink(h.c.bin, filepath.Join(programs, "creto")))
	standIns, err := filepath.Abs("testdata/bin")
	expect.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var stdout, stderr, pages strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = p.home
	cmd.Env = p.with("BROWSER=/bin/true", "PATH="+programs+":"+standIns+":"+os.Getenv("PATH")).env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // also a command that waits
	// Setup prints its requests on standard output, and does not wait for the second admin.
	isSetup := strings.HasPrefix(f.text, "creto setup ")
	pipe, err := cmd.StderrPipe()
	expect.NoError(t, err)
	if cmd.Stdout = &stdout; isSetup {
		cmd.Stdout = cmd.Stderr
	}
	expect.NoError(t, cmd.Start())
	var waiting []string // the pages of setup's requests
	for lines := bufio.NewScanner(io.TeeReader(pipe, &stderr)); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		if m := requestLink.FindStringSubmatch(line); m != nil && m[1] != "" {
			page := p.confirm(t, &sender{code: m[1], page: m[2]})
			pages.WriteString(page)
			if protected := strings.Contains(page, needsTwoAdmins); protected && isSetup {
				waiting = append(waiting, m[2])
			} else if protected {
				h.people["deputy"].second(t, m[2])
			}
		} else if strings.HasPrefix(line, h.c.url+"/oauth/") {
			resp, err := p.browser.Client.Get(line) // the command reports a refusal
			expect.NoError(t, err)
			expect.NoError(t, resp.Body.Close())
		}
	}
	_ = cmd.Wait() // the result has the exit code
	r := result{p.owner + "$ " + strings.TrimSpace(script), stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
	if r.code != 0 {
		t.Fatalf("%s.md: %s", f.page, r)
	}
	if *transcriptFlag {
		t.Log(r)
	}
	for _, page := range waiting {
		h.people["deputy"].second(t, page)
	}
	seen := r.stdout + r.stderr + pages.String()
	wantText(t, seen, want...)
	return seen
}

// copyKeys copies top-level keys from a YAML text to the set-up file: the named ones, or else all.
// A named key that the text lacks is deleted.
func (o *operator) copyKeys(t *testing.T, text string, keys ...string) {
	t.Helper()
	var file, edit map[string]yaml.Node
	expect.NoError(t, yaml.Unmarshal([]byte(readFile(t, o.path("creto.yaml"))), &file))
	expect.NoError(t, yaml.Unmarshal([]byte(text), &edit))
	maps.DeleteFunc(file, func(key string, _ yaml.Node) bool { return slices.Contains(keys, key) })
	maps.DeleteFunc(edit, func(key string, _ yaml.Node) bool { return len(keys) > 0 && !slices.Contains(keys, key) })
	maps.Copy(file, edit)
	edited, err := yaml.Marshal(file)
	expect.NoError(t, err)
	o.write(t, "creto.yaml", string(edited))
}
