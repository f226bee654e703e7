//go:build linux

package company

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// leaveWork makes a commit, changes a tracked file, and adds a file.
const leaveWork = "echo committed >status && git commit -qam Work && echo logo-changed >logo.bin && echo untracked >notes"

// restore fetches a run's work, follows the command's advice in a new clone, and runs a script there.
func (s *shop) restore(t *testing.T, owner *shell, id, script string) string {
	t.Helper()
	steps := []string{"git clone -q " + shopURL + " . && git lfs install --local"}
	for _, command := range regexp.MustCompile(`(?m)^  (.*)`).FindAllStringSubmatch(owner.creto(t, "sandbox", "fetch", id), -1) {
		steps = append(steps, command[1])
	}
	return s.Shell(strings.Join(append(steps, script), "\n"))
}

func (s *shop) wantWork(t *testing.T, owner *shell, id string) {
	t.Helper()
	wantText(t, s.restore(t, owner, id, "git log -1 --format=%s HEAD^ && cat status logo.bin notes"), "Work\ncommitted\nlogo-changed\nuntracked")
}

// startWork returns a run, and its ID, once the agent has left its work and goes on.
func (c runCompany) startWork(t *testing.T, s *shell, flags ...string) (*backgroundRun, string) {
	t.Helper()
	prompt := "Work without end " + rand.Text()
	r := startRun(t, s, inShop(prompt, filepath.Join(t.TempDir(), "evidence"), flags...))
	expect.Until(t, "the agent's second turn", func() bool {
		if len(r.ended) > 0 {
			t.Fatalf("the run has ended:\n%s", <-r.ended)
		}
		for _, call := range c.bills() {
			if bytes.Contains(call.Body, []byte(prompt)) && bytes.Contains(call.Body, []byte(`"type":"tool_result"`)) {
				return true
			}
		}
		return false
	})
	return r, find(t, readFile(t, r.log), `creto: run (\d+)`)
}

func signalCommand(t *testing.T, s *shell, signal syscall.Signal) {
	pid, err := strconv.Atoi(strings.TrimSpace(readFile(t, s.path("run.pid"))))
	expect.NoError(t, err)
	expect.NoError(t, syscall.Kill(pid, signal))
}

// TestRunEndings ends runs of real Claude Code in each way. Their people then fetch the work with a login.
func TestRunEndings(t *testing.T) {
	lane.System(t)
	c := startRunCompany(t, size{people: len(cast), teams: 2})
	ada, ben, cleo, s := c.people["ada"], c.people["ben"], c.people["cleo"], c.forge
	for _, p := range []*person{ada, ben, cleo} {
		p.login(t)
	}
	var cleos string // one of her runs

	t.Run("a denied push", func(t *testing.T) {
		mails := len(c.mail.Mails())
		r := startRun(t, ada.shell, inShop("Tag the fix", "tag.creto-run", "--wait"))
		ben.decide(t, c.awaitRequest(t, mails, "git.push", r.ended), "deny")
		ended := <-r.ended
		wantText(t, ended.String(), "(exit code 8)")
		denied := find(t, ended.stderr, `creto sandbox fetch (\d+)`)
		s.wantWork(t, ada.shell, denied)
		wantText(t, ben.try(t, "sandbox", "fetch", denied).String(), "(exit code 2)", "neither its owner nor the starter")
	})

	t.Run("a stop on the page", func(t *testing.T) {
		r, id := c.startWork(t, ada.shell)
		ada.browser.Post(t, c.console("/runs/"+id+"/stop"), url.Values{})
		wantText(t, (<-r.ended).stderr, "somebody has stopped the run", "creto sandbox fetch "+id)
		s.wantWork(t, ada.shell, id)
		link := find(t, ada.browser.Get(t, c.console("/sandboxes/"+id)).Body, `href="[^"]*(/runs/\d+/work)"`)
		file := ada.browser.Get(t, c.console(link)).Body
		files, err := zip.NewReader(strings.NewReader(file), int64(len(file)))
		expect.NoError(t, err)
		_, err = fs.Stat(files, "work.bundle")
		expect.NoError(t, err)
		resp, err := ben.browser.Client.Get(c.console(link))
		expect.NoError(t, err)
		if resp.Body.Close(); resp.StatusCode != http.StatusForbidden {
			t.Errorf("a teammate's download got %s", resp.Status)
		}
	})

	t.Run("an interrupted job", func(t *testing.T) {
		r, id := c.startWork(t, c.job)
		signalCommand(t, c.job, syscall.SIGTERM)
		wantText(t, (<-r.ended).String(), "(exit code 130)", "creto sandbox fetch "+id)
		ben.creto(t, "sandbox", "kill", id) // it waits for the end
		s.wantWork(t, ben.shell, id)        // he has started the job
		s.wantWork(t, ada.shell, id)        // she owns the workload
		for _, other := range []*shell{c.job, cleo.shell} {
			wantText(t, other.try(t, "sandbox", "fetch", id).String(), "(exit code 2)")
		}
	})

	t.Run("a timeout", func(t *testing.T) {
		r, id := c.startWork(t, ada.shell, "--timeout", "45s")
		wantText(t, (<-r.ended).stderr, "stopped after 45s", "creto sandbox fetch "+id)
		s.wantWork(t, ada.shell, id)
	})

	t.Run("an upload without a repository", func(t *testing.T) {
		expect.NoError(t, os.Mkdir(ada.path("papers"), 0o700))
		for _, name := range []string{"report", "outline", "figures"} {
			ada.write(t, "papers/"+name, "first\n")
		}
		r := ada.try(t, "run", "--sandbox", "coder", "--upload", "papers", "--", "claude", "-p", "Edit the report", "--model", provider.Claude)
		wantText(t, r.String(), "(exit code 0)")
		wantText(t, ada.creto(t, "sandbox", "fetch", find(t, r.stderr, `creto sandbox fetch (\d+)`), "edited"), "The run deleted outline")
		wantText(t, readFile(t, ada.path("edited/files/report"))+readFile(t, ada.path("edited/files/charts/sales")), "revised\nbars\n")
	})

	t.Run("a lost command, a lost server and the host's shutdown", func(t *testing.T) {
		lost, first := c.startWork(t, ada.shell)
		signalCommand(t, ada.shell, syscall.SIGKILL)
		<-lost.ended
		r, second := c.startWork(t, cleo.shell)
		c.hosts[0].kill()
		c.box.stop(t)
		wantText(t, (<-r.ended).stderr, "the node is shutting down", "creto sandbox fetch "+second)
		c.hosts[0].start(t) // it lacks both saves
		c.hosts[0].awaitListener(t)
		c.hosts[0].awaitGateway(t, c.company)
		c.hosts[1].kill()
		expect.Eventually(t, "the cluster has a leader", func() error {
			if r := ada.try(t, "sandbox", "runs"); r.code != 0 {
				return errors.New(r.String())
			}
			return nil
		})
		s.wantWork(t, ada.shell, first)
		s.wantWork(t, cleo.shell, second)
		c.hosts[1].start(t)
		cleos = second
	})

	t.Run("an erasure", func(t *testing.T) {
		copies := func(id string) []string {
			files, _ := filepath.Glob(c.hosts[2].path("data/local/work/*-" + id + "-*"))
			return files
		}
		if len(copies(cleos)) != 1 {
			t.Fatalf("got the copies %q of Cleo's work, want one", copies(cleos))
		}
		c.operator.authority.creto(t, "erase", "subject", "cleo@example.com", "--as", "keys/authority/authority.key")
		expect.Until(t, "the erasure of the key", func() bool { return strings.Contains(cleo.try(t, "sandbox", "fetch", cleos).stderr, "it was erased") })
		c.hosts[1].awaitListener(t)
		c.hosts[1].awaitGateway(t, c.company)
		c.hosts[2].stop(t)
		c.hosts[2].start(t) // it would otherwise look within five minutes
		expect.Until(t, "the deletion of the copy", func() bool { return len(copies(cleos)) == 0 })
		if len(copies("*")) == 0 {
			t.Error("the others' work was deleted too")
		}
	})
}
