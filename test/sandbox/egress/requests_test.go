//go:build linux

package egress

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

func TestRunShowsItsOwnRequests(t *testing.T) {
	lane.Long(t)
	host := githost.Start(t)
	url := host.Create("acme/app.git", nil)
	c, _ := startPushCluster(t, host)
	agent := c.Agent(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // ends a read that would wait forever
	defer cancel()
	command := func(script string, flags ...string) *exec.Cmd {
		args := append([]string{"run", "--agent", agent.Name, "--sandbox", sandboxtest.Template}, flags...)
		return c.Command(ctx, append(args, "--", "sh", "-c", script)...)
	}
	awaitRequest := func(r *bufio.Reader, want, ending string) string {
		t.Helper()
		for {
			line, err := r.ReadString('\n')
			must(t, err)
			if strings.HasPrefix(line, "creto: request ") {
				if !strings.Contains(line, want) || !strings.HasSuffix(line, ending) {
					t.Fatalf("got %q, want %q", line, want)
				}
				return strings.Fields(line)[2]
			}
		}
	}

	post := command(`python3 -c 'import urllib.request as u; u.urlopen("https://` + githost.Name + `/x", b"x")' 2>/dev/null & read line`)
	terminal, err := pty.Start(post)
	must(t, err)
	defer terminal.Close()
	screen := bufio.NewReader(terminal)
	awaitRequest(screen, "(egress.request) waits for approval: writes http", "\r\n")

	push := command("git push -q origin HEAD:one 2>/dev/null; git push -q origin HEAD:two 2>/dev/null", "--repo", url, "--secret", "git-token")
	pipe, err := push.StderrPipe()
	must(t, err)
	must(t, push.Start())
	stderr := bufio.NewReader(pipe)
	const waits = "(git.push) waits for approval: It changes a shared branch. http"
	c.Run(t, "approval", "approve", awaitRequest(stderr, waits, "\n"), "--as", "dev-approver", "--yes")
	denied := awaitRequest(stderr, waits, "\n")
	c.Run(t, "approval", "deny", denied, "--as", "dev-approver", "--yes", "--reason", "no")
	awaitRequest(stderr, denied+" (git.push) did not run: denied", "\n")
	rest, _ := io.ReadAll(stderr)
	if err := push.Wait(); err == nil || !strings.Contains(string(rest), "/sandboxes/") || strings.Contains(string(rest), "egress.request") {
		t.Errorf("got %v and %s, want a failure, the run's page and nothing about egress", err, rest)
	}

	// The first run has said nothing about the pushes, and names its undecided request despite exit code 0.
	_, err = io.WriteString(terminal, "\n")
	must(t, err)
	awaitRequest(screen, "(egress.request) did not run", "\r\n")
	must(t, post.Wait())

	for flag, wantHint := range map[string]bool{"--secret=git-token": false, "--tty=false": true} {
		out, _ := command("true", "--repo", url+"x", flag).CombinedOutput()
		if text := string(out); !strings.Contains(text, "git exited") || strings.Contains(text, "needs --secret") != wantHint || strings.Contains(text, "policy") {
			t.Errorf("%s: got %s, want a hint about --secret: %t", flag, out, wantHint)
		}
	}
}
