//go:build linux

package setup

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/internal/passphrase"
	"github.com/creto-systems/creto/test/lane"
)

// These tests compare the command's output, exit codes and files in each mode with testdata/*.golden.
// CRETO_UPDATE=1 rewrites those files.

// remoteHost is an address of the test's own network namespace that setup takes for another machine.
const remoteHost = "192.0.2.11"

// transcript is a site with one remote host, which the scripts in testdata/bin play.
type transcript struct {
	*site
	home string // of the host
	env  []string
	text strings.Builder
}

// newTranscript returns nil in the process that only starts the namespace.
func newTranscript(t *testing.T) *transcript {
	t.Setenv("CRETO_BIN", newSite(t).binary) // the namespace cannot build it
	if !lane.Offline(t) {
		return nil
	}
	r := &transcript{site: newSite(t), home: t.TempDir()}
	r.must(exec.Command("ip", "address", "add", remoteHost+"/32", "dev", "lo").Run())
	r.must(os.Mkdir(filepath.Join(r.home, "data"), 0o700))
	r.must(os.Symlink(r.binary, filepath.Join(r.home, "creto")))
	r.env = []string{
		"HOME=" + r.dir, "HOST_HOME=" + r.home, "CRETO_PASSPHRASE_FILE=passphrase",
		"PATH=" + orPanic(filepath.Abs("testdata/bin")) + ":" + r.home + ":" + os.Getenv("PATH"),
	}
	r.edit(r.host(0), remoteHost)
	r.edit("admins:", "backups: none\nadmins:")
	r.edit("  listen: {admin: \"off\"}\n", "")
	r.edit("50USD/month", "50USD/month, supervision: enforce")
	return r
}

// shell runs a command, and returns its output streams and its exit code.
func (r *transcript) shell(command string) (stdout, stderr string, code int) {
	var out, errOut strings.Builder
	cmd := exec.CommandContext(r.t.Context(), "sh", "-c", command)
	cmd.Dir = r.dir
	cmd.Env = r.env
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	_ = cmd.Run() // the exit code is -1 if it did not run
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

func (r *transcript) mustRun(command string) {
	r.t.Helper()
	if stdout, stderr, code := r.shell(command); code != 0 {
		r.t.Fatalf("%s: got exit code %d\n%s%s", command, code, stdout, stderr)
	}
}

// setup records a run under a heading, and returns its standard output.
func (r *transcript) setup(heading, flags string) string {
	command := strings.TrimSpace("creto setup creto.yaml " + flags)
	stdout, stderr, code := r.shell(command)
	fmt.Fprintf(&r.text, "# %s\n$ %s\n", heading, command)
	for line := range strings.Lines(stderr) {
		if !strings.HasPrefix(line, "Waiting for ") { // depends on timing
			r.text.WriteString("2> " + line)
		}
	}
	fmt.Fprintf(&r.text, "%sexit %d\n\n", stdout, code)
	r.lowerCost()
	return stdout
}

// lowerCost saves each later run the second that scrypt takes.
func (r *transcript) lowerCost() {
	if _, err := os.Stat(r.path("cheap")); err == nil {
		return
	}
	plain := orPanic(passphrase.Decrypt([]byte(r.read("creto.recovery")), func() (string, error) { return "secret", nil }))
	r.write("creto.recovery", string(orPanic(passphrase.Encrypt(plain, "secret", 1))))
	r.write("cheap", "")
}

// follow runs the commands that setup has printed.
func (r *transcript) follow(stdout string) {
	r.t.Helper()
	commands := regexp.MustCompile(`(?m)^  ((?:tar|ssh) .*)$`).FindAllStringSubmatch(stdout, -1)
	if len(commands) == 0 {
		r.t.Errorf("got no command in:\n%s", stdout)
	}
	for _, command := range commands {
		r.mustRun(command[1])
	}
}

func (r *transcript) awaitGateway() {
	r.await("the gateway", func() bool { return r.call(r.port, "unknown") == http.StatusUnauthorized })
}

func (r *transcript) drain() {
	r.mustRun("rm -rf keys; creto setup creto.yaml --export keys && CRETO_CONFIG=keys/admin/config.yaml creto cluster drain")
}

// listFiles records the files that setup has written for the hosts.
func (r *transcript) listFiles() {
	r.text.WriteString("# Files\n")
	r.must(fs.WalkDir(os.DirFS(r.dir), "cluster", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			fmt.Fprintln(&r.text, orPanic(d.Info()).Mode(), name)
		}
		return err
	}))
	r.text.WriteString("\n")
}

func (r *transcript) showState() {
	fmt.Fprintf(&r.text, "# creto.state\n%s\n", r.read("creto.state"))
}

// variableText lists what differs between runs, with its replacement.
var variableText = [][2]string{
	{`/invitation#\S+`, "/invitation#SECRET"},
	{`\b[a-z2-7]{26}\b`, "ID"},
	{`\b[0-9a-f]{12,}\b`, "HASH"},
	{`localhost:\d+`, "localhost:PORT"},
	{`\d{4}-\d\d-\d\d \d\d:\d\d UTC`, "TIME"},
	{`version \S+ with`, "version VERSION with"},
	{`(does not answer): .*`, "$1: CAUSE"},
}

func (r *transcript) compare(name string) {
	got := r.text.String()
	for _, v := range variableText {
		got = regexp.MustCompile(v[0]).ReplaceAllString(got, v[1])
	}
	path := filepath.Join("testdata", name+".golden")
	if os.Getenv("CRETO_UPDATE") == "1" {
		r.must(os.WriteFile(path, []byte(got), 0o644))
	}
	if diff := cmp.Diff(string(orPanic(os.ReadFile(path))), got); diff != "" {
		r.t.Errorf("%s (-want +got):\n%s", path, diff)
	}
}

func TestPrintedTranscript(t *testing.T) {
	lane.E2E(t)
	r := newTranscript(t)
	if r == nil {
		return
	}
	r.setup("The first run", "")
	r.listFiles()
	r.follow(r.setup("The node has not started", ""))
	r.setup("Nobody confirms", "")
	r.setup("The tenant is created", "--yes")
	r.mustRun("rm -r cluster/node1")

	r.edit("50USD", "70USD")
	r.write("provider.key", "provider-key\n")
	printed := r.setup("A budget and a key change", "--yes")
	r.listFiles()
	r.follow(printed)

	r.edit("admins:", "label_repositories: true\nadmins:")
	r.follow(r.setup("A setting needs a restart", ""))
	r.awaitGateway()
	r.setup("Nothing changes", "")

	r.drain()
	r.follow(r.setup("The node is drained", ""))
	r.awaitGateway()
	r.setup("The node serves again", "")
	r.listFiles()
	r.showState()
	r.compare("printed")
}

func TestSSHTranscript(t *testing.T) {
	lane.E2E(t)
	r := newTranscript(t)
	if r == nil {
		return
	}
	r.setup("The first run", "--ssh --yes")
	r.listFiles()

	r.edit("50USD/month", "5USD/day")
	r.write("provider.key", "provider-key\n")
	r.setup("Nobody confirms", "--ssh")
	r.setup("A budget and a key change", "--ssh --yes")

	r.edit("  raft:", "  limits: {connections: 2000}\n  raft:")
	r.setup("A setting needs a restart", "--ssh --yes")
	r.setup("Nothing changes", "--ssh")

	r.drain()
	r.setup("The node is drained, and nobody confirms", "--ssh")
	r.mustRun("touch $HOST_HOME/stuck")
	r.setup("The drained node cannot restart", "--ssh --yes")
	r.mustRun("rm $HOST_HOME/stuck")
	r.setup("The drained node restarts", "--ssh --yes")
	r.listFiles()
	r.showState()
	r.compare("ssh")
}

// TestKubernetesGuide in test/helm covers pods that run.
func TestKubernetesTranscript(t *testing.T) {
	lane.E2E(t)
	r := newTranscript(t)
	if r == nil {
		return
	}
	r.edit(remoteHost, "creto-0.creto-peers.agents.svc")
	r.edit("http://localhost", "https://localhost")
	r.setup("The first run", "")
	r.listFiles()
	r.mustRun("rm -r cluster/kubernetes")
	r.setup("The pod has not started", "")
	r.listFiles()
	r.setup("Pods have no ssh", "--ssh")
	r.compare("kubernetes")
}
