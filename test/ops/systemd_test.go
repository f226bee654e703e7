//go:build linux

package ops

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/hosts"
	"github.com/creto-systems/creto/test/lane"
)

var readmeCommands = regexp.MustCompile("(?s)```text\n(useradd.*?)```.*?```text\n(chown.*?)```")

// The unit under a real systemd: process 1 of a container of namespaces, in which the commands of deploy/README.md are run as they stand
// there, and three nodes are started, killed, hung, restarted and stopped.
func TestUnitUnderSystemd(t *testing.T) {
	lane.System(t)
	transcript, _ := underSystemd(t, machine{script: "drive.sh"})
	t.Logf("%d things held", strings.Count(transcript, "\n  ok  "))
}

// Commands of pages that the drill does not run, and why.
var notRun = map[string]string{
	"systemctl status systemd-journald": "of the machine's own journal, not of a node",
	"creto key rotate":                  "TestAirGap runs it on nodes",
	"creto ledger archive":              "the drill's cluster has no archive; TestDataLoss runs it",
	"creto cluster finalize":            "the drill's cluster is at the highest level; TestFault16 runs it",
}

// The runbooks, gone through: faults in a cluster under systemd make alerts of a Prometheus fire, the commands of the pages are run as they
// stand there, and the alerts end. Every command of a page for creto, systemctl, journalctl, df and du is run.
func TestRunbooksUnderSystemd(t *testing.T) {
	lane.System(t)
	tool(t, "prometheus", "prometheus")
	transcript, share := underSystemd(t, machine{script: "drill.sh"})
	b, err := os.ReadFile(filepath.Join(share, "ran"))
	if err != nil {
		t.Fatal(err)
	}
	ran := make(map[string]bool)
	for line := range strings.Lines(string(b)) {
		_, command, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		ran[command] = true
	}
	pages, err := filepath.Glob(filepath.Join(root, "docs/runbooks/*.md"))
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, page := range pages {
		name := "docs/runbooks/" + filepath.Base(page)
		// The pages about backups, restores and what no node survives have drills of their own.
		if text := read(t, name); !strings.Contains(text, "\nAlert") && !strings.Contains(text, "TestRunbooksUnderSystemd") {
			continue
		}
		// test/gateway runs the first page's commands. The second's are in the CLI scripts, which can move the clock.
		if base := filepath.Base(page); base == "gateway.md" || base == "access-expires.md" {
			continue
		}
		for _, m := range codeSpan.FindAllStringSubmatch(read(t, name), -1) {
			command := strings.Join(strings.Fields(m[1]), " ")
			if !runnable.MatchString(command) {
				continue
			}
			n++
			if !ran[command] && notRun[command] == "" {
				t.Errorf("%s: nothing has run `%s`", name, command)
			}
		}
	}
	var did []string
	for _, r := range rules(t) {
		fires, over := strings.Contains(transcript, "ok  "+r.Alert+" fires\n"), strings.Contains(transcript, "ok  "+r.Alert+" is over\n")
		if fires && over {
			did = append(did, r.Alert)
		} else if fires {
			t.Errorf("%s fires and is never over", r.Alert)
		}
	}
	slices.Sort(did)
	if diff := gocmp.Diff(drilledBy(t, "TestRunbooksUnderSystemd"), did); diff != "" {
		t.Errorf("alerts that fired and ended (-%s +here):\n%s", drillsFile, diff)
	}
	t.Logf("%d commands of pages, %d things held", n, strings.Count(transcript, "\n  ok  "))
}

var (
	codeSpan = regexp.MustCompile("`([^`]+)`")
	runnable = regexp.MustCompile(`^(creto|systemctl|journalctl|df|du) `)
)

// binary is the program, built once.
var binary = sync.OnceValues(func() (string, error) { return cluster.Binary(scratch) })

// machine says what a container does.
type machine struct {
	script   string            // of testdata/systemd
	limit    time.Duration     // it ends after it; default 8 minutes
	programs map[string]string // more of them, by their names there; files here
	files    map[string]string // and texts
}

// underSystemd boots the container and runs a script in it. It returns what was shown, and the folder that both share.
func underSystemd(t *testing.T, m machine) (transcript, share string) {
	t.Helper()
	hosts.Require(t)
	tool(t, "python3", "python3")
	commands := readmeCommands.FindStringSubmatch(read(t, "deploy/README.md"))
	if commands == nil {
		t.Fatal("deploy/README.md has no block of commands that begins with useradd, followed by one that begins with chown")
	}
	share = t.TempDir()
	for _, dir := range []string{"bin", "deploy/systemd", "deploy/prometheus", "runbooks"} {
		if err := os.MkdirAll(filepath.Join(share, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	bin, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	programs := map[string]string{"creto": bin}
	maps.Copy(programs, m.programs)
	for name, path := range programs {
		if out, err := exec.CommandContext(t.Context(), "cp", path, filepath.Join(share, "bin", name)).CombinedOutput(); err != nil {
			t.Fatalf("copy binary: %v\n%s", err, out)
		}
	}
	var alerts strings.Builder
	for _, r := range rules(t) {
		fmt.Fprintf(&alerts, "%s\t%s\n", r.Alert, strings.Join(strings.Fields(quick(r.Expr)), " "))
	}
	files := map[string]string{"commands": commands[1] + commands[2], "alerts": alerts.String()}
	maps.Copy(files, m.files)
	for from, to := range map[string]string{
		"test/ops/testdata/systemd": "", "deploy/systemd": "deploy/systemd/", "deploy/prometheus": "deploy/prometheus/", "docs/runbooks": "runbooks/",
	} {
		entries, err := os.ReadDir(filepath.Join(root, from))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			files[to+e.Name()] = read(t, from+"/"+e.Name())
		}
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(share, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	start := time.Now()
	transcript, err = hosts.Boot(t, hosts.Config{Share: share, Script: m.script, Limit: m.limit}).Wait()
	if keep := os.Getenv("CRETO_TRANSCRIPT"); keep != "" {
		if err := os.WriteFile(keep, []byte(transcript), 0o644); err != nil {
			t.Error(err)
		}
	}
	if err != nil || !strings.HasSuffix(transcript, "\nall held\n") || strings.Contains(transcript, "\n  NOT ") {
		t.Errorf("%v\n%s", err, transcript)
	}
	t.Logf("it took %v", time.Since(start).Round(time.Second))
	return transcript, share
}
