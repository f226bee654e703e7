package compat

import (
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestCommandsAndFlags compares the released and current CLI references, which TestCLIReference
// keeps equal to the full help. Every command and flag must remain, with its shorthand, type and
// default. Wording and additions are free.
func TestCommandsAndFlags(t *testing.T) {
	const reference = "docs/reference/cli.md"
	old, err := exec.Command("tar", "-xzOf", fixture(baseline, "docs.tar.gz"), reference).Output()
	check(t, err)
	released, current := flagTables(t, string(old)), flagTables(t, readText(t, moduleRoot, reference))
	failOnBreaks(t, cliBreaks(released, current))

	const command = "creto restore prepare"
	planted := maps.Clone(released)
	for _, e := range []edit{
		{"lifetime of the initial certificates", "certificate lifetime", ""},
		{"output directory (must be empty)", "directory (default: none)", ""},
		{"      --ttl", "      --added int   new\n      --ttl", ""},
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
	referenceSection = regexp.MustCompile("(?s)\n###? (Global flags|creto [^\n]+)\n\n```text\n(.*?)\n```\n")
	sharedSection    = regexp.MustCompile("(?s)\n## Shared flags\n.*?```text\n(.*?)\n```\n")
	sharedNames      = regexp.MustCompile(`\n\nShared flags: (.*)`)
	wrappedLine      = regexp.MustCompile(`\n {7,}`)
	flagLine         = regexp.MustCompile(`(?m)^  (?:-(\w),|   ) (--[\w-]+)(?: (\S+))?  +(.*)$`)
	// flagDefault matches the values that pflag appends, but not prose such as "(default: all)".
	flagDefault = regexp.MustCompile(`\(default (".*"|\[.*\]|true|-?\d[\w.µ+-]*)\)$`)
)

// flagTables returns the flags of every command in a CLI reference, one per line, by command path.
// The global flags come first, so that a command's own flag of the same name replaces them.
func flagTables(t *testing.T, reference string) map[string]string {
	t.Helper()
	reference = strings.ReplaceAll(wrappedLine.ReplaceAllString(reference, " "), "[=true|false]", "")
	shared := make(map[string]string)
	if section := sharedSection.FindStringSubmatch(reference); section != nil {
		for _, m := range flagLine.FindAllStringSubmatch(section[1], -1) {
			shared[m[2]] = m[0]
		}
	}
	sections := referenceSection.FindAllStringSubmatch(reference, -1)
	if len(sections) != 1+strings.Count(reference, "## creto ") || sections[0][1] != "Global flags" {
		t.Fatal("cannot find the global flags and every command in the CLI reference")
	}
	tables := make(map[string]string)
	for _, s := range sections[1:] {
		_, own, _ := strings.Cut(sharedNames.ReplaceAllString(s[2], ""), "\nFlags:\n")
		own, _, _ = strings.Cut(own, "\nExamples:\n")
		table := sections[0][2] + "\n" + strings.TrimRight(own, "\n")
		if names := sharedNames.FindStringSubmatch(s[2]); names != nil {
			for name := range strings.SplitSeq(names[1], ", ") {
				table = strings.TrimRight(table, "\n") + "\n" + shared[name]
			}
		}
		if len(flagLine.FindAllString(table, -1)) != 1+strings.Count(strings.TrimSpace(table), "\n") {
			t.Fatalf("%s: cannot parse its flags:\n%s", s[1], table)
		}
		tables[s[1]] = table
	}
	return tables
}

// flagSpec is a flag as help shows it. Type is empty for a boolean.
type flagSpec struct{ Shorthand, Type, Default string }

func parseFlags(table string) map[string]flagSpec {
	flags := make(map[string]flagSpec)
	for _, m := range flagLine.FindAllStringSubmatch(table, -1) {
		f := flagSpec{Shorthand: m[1], Type: m[3]}
		if d := flagDefault.FindStringSubmatch(m[4]); d != nil {
			f.Default = d[1]
		}
		flags[m[2]] = f
	}
	return flags
}

func cliBreaks(released, current map[string]string) (breaks []string) {
	for command, table := range released {
		if current[command] == table {
			continue
		}
		if current[command] == "" {
			breaks = append(breaks, command+": removed")
			continue
		}
		flags := parseFlags(current[command])
		for name, want := range parseFlags(table) {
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
