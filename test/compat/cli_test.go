package compat

import (
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
)

// TestCommandsAndFlags compares the help of the released and current binaries. Every command and
// flag must remain, with its shorthand, type and default. Wording and additions are free.
func TestCommandsAndFlags(t *testing.T) {
	lane.E2E(t)
	old, err := cluster.ReleaseBinary(t.TempDir(), baseline)
	check(t, err)
	released, current := helpPages(t, old), helpPages(t, currentBinary(t))
	t.Logf("%d released commands, %d current", len(released), len(current))
	for _, change := range cliBreaks(released, current) {
		t.Error(change)
	}

	const command = "creto restore prepare"
	planted := maps.Clone(released)
	for _, e := range []edit{
		{"lifetime of the initial certificates", "certificate lifetime", ""},
		{"output directory (must be empty)", "directory (default: none)", ""},
		{"Flags:\n", "Flags:\n      --added int   new\n", ""},
		{"    --ttl duration", "-t, --ttl duration", ""},
		{"--ttl duration", "--life duration", "--ttl"},
		{"--node stringArray", "--node strings", "--node"},
		{"(default 720h0m0s)", "(default 24h0m0s)", "--ttl"},
		{"(loopback only)", "(default true)", "--plain-http"},
		{"-o, --output", "    --output", "--output"},
	} {
		planted[command] = e.apply(t, released[command])
		e.expect(t, cliBreaks(released, planted))
	}
	delete(planted, command)
	edit{command, "", command + ": removed"}.expect(t, cliBreaks(released, planted))
}

var (
	commandLine = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*)\t`)
	flagLine    = regexp.MustCompile(`(?m)^  (?:-(\w),|   ) (--[\w-]+)(?: (\S+))?  +(.*)$`)
	// flagDefault matches the values that pflag appends, but not prose such as "(default: all)".
	flagDefault = regexp.MustCompile(`\(default (".*"|\[.*\]|true|-?\d[\w.µ+-]*)\)$`)
)

// helpPages returns the help of every command, from its usage line on, by command path.
func helpPages(t *testing.T, bin string) map[string]string {
	t.Helper()
	home := t.TempDir()
	run := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), bin, args...)
		cmd.Dir, cmd.Env = home, []string{"HOME=" + home, "GOGC=off"}
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", cmd, err)
		}
		return string(out)
	}
	pages := make(map[string]string)
	for queue := []string{"creto"}; len(queue) > 0; queue = queue[1:] {
		path := queue[0]
		args := strings.Fields(path)[1:]
		_, page, _ := strings.Cut(run(append(args, "--help")...), "Usage:\n")
		if len(parseFlags(page)) == 0 {
			t.Fatalf("%s: cannot find the flags in its help", path)
		}
		pages[path] = page
		if strings.Contains(page, path+" [command]") {
			names := run(slices.Concat([]string{"__complete"}, args, []string{""})...)
			for _, m := range commandLine.FindAllStringSubmatch(names, -1) {
				queue = append(queue, path+" "+m[1])
			}
		}
	}
	return pages
}

// flagSpec is a flag as help shows it. Type is empty for a boolean.
type flagSpec struct{ Shorthand, Type, Default string }

func parseFlags(page string) map[string]flagSpec {
	flags := make(map[string]flagSpec)
	_, section, _ := strings.Cut(page, "Flags:\n")
	for _, m := range flagLine.FindAllStringSubmatch(section, -1) {
		f := flagSpec{Shorthand: m[1], Type: m[3]}
		if d := flagDefault.FindStringSubmatch(m[4]); d != nil {
			f.Default = d[1]
		}
		flags[m[2]] = f
	}
	return flags
}

func cliBreaks(released, current map[string]string) (breaks []string) {
	for command, page := range released {
		if current[command] == "" {
			breaks = append(breaks, command+": removed")
			continue
		}
		flags := parseFlags(current[command])
		for name, want := range parseFlags(page) {
			got, ok := flags[name]
			if want.Shorthand == "" {
				got.Shorthand = ""
			}
			if !ok {
				breaks = append(breaks, fmt.Sprintf("%s %s: removed", command, name))
			} else if got != want {
				breaks = append(breaks, fmt.Sprintf("%s %s: got %+v, want %+v", command, name, got, want))
			}
		}
	}
	slices.Sort(breaks)
	return breaks
}
