package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/oversight/hook"
)

func helpText(t *testing.T, line string) string {
	t.Helper()
	// Cobra reads os.Args if the arguments are nil.
	code, out, err := runApp(t, nil, append([]string{}, strings.Fields(line)...)...)
	if code != exit.OK || err != "" {
		t.Fatalf("creto %s: got exit code %d and stderr %q", line, code, err)
	}
	return out
}

func TestOverviewFitsOneScreen(t *testing.T) {
	text := helpText(t, "help")
	for _, line := range []string{"", "--help", "-h"} {
		if got := helpText(t, line); got != text {
			t.Errorf("creto %s differs from creto help:\n%s", line, got)
		}
	}
	// The next prompt takes the last of 24 lines.
	if strings.Count(text, "\n") > 23 || regexp.MustCompile(`.{80}`).MatchString(text) {
		t.Errorf("the overview does not fit 24 lines of 80 characters:\n%s", text)
	}
	listed := strings.Fields(strings.Join(regexp.MustCompile(`(?m)^  \w+`).FindAllString(text, -1), ""))
	if got, want := strings.Join(listed, " "), "demo dev setup login agent run budget usage policy approval verify"; got != want {
		t.Errorf("got commands %q, want %q", got, want)
	}
}

func TestFullHelp(t *testing.T) {
	full := helpText(t, "help --all")
	_, completions, _ := runApp(t, nil, "__complete", "")
	for _, c := range root(&cmdenv.Env{Getenv: func(string) string { return "" }}).Commands() {
		if !strings.Contains(full, "\n  "+c.Name()+" ") || !strings.Contains("\n"+completions, "\n"+c.Name()+"\t") {
			t.Errorf("help --all or completion lacks %s", c.Name())
		}
	}
	const description = "--tenant string "
	names := regexp.MustCompile(`(?m)^Global Flags: .*--addr .*--tenant `)
	for _, path := range []string{"token", "token create"} {
		if short := helpText(t, path+" --help"); !names.MatchString(short) || strings.Contains(short, description) {
			t.Errorf("%s --help does not name the global flags in one line:\n%s", path, short)
		}
		if !strings.Contains(helpText(t, "help --all "+path), description) {
			t.Errorf("help --all %s does not describe the global flags", path)
		}
	}
	if !strings.Contains(full, description) || !strings.Contains(full, "-v, --version") {
		t.Errorf("help --all does not describe the root command's flags:\n%s", full)
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	var walk func(c *cobra.Command)
	walk = func(c *cobra.Command) {
		path := strings.TrimPrefix(c.CommandPath(), "creto ")
		var lines []string
		for _, arg := range append([]string{""}, c.ValidArgs...) {
			words := path + " " + arg
			lines = append(lines, words+" --help", words+" -h", "help "+words)
		}
		// Only a command with subcommands can mistake an argument for an unknown command.
		if c.HasSubCommands() {
			example := regexp.MustCompile(`(?m)^  creto (` + path + `(?: \w\S*)+)`)
			for _, m := range example.FindAllStringSubmatch(c.Example, -1) {
				if found, _, _ := c.Root().Find(strings.Fields(m[1])); found == c {
					lines = append(lines, m[1]+" --help")
				}
			}
		}
		for _, line := range lines {
			if text := helpText(t, line); !strings.Contains(text, "Usage:\n  "+c.CommandPath()) {
				t.Errorf("creto %s does not show the usage of %s:\n%s", line, c.CommandPath(), text)
			}
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	for _, c := range root(&cmdenv.Env{Getenv: func(string) string { return "" }}).Commands() {
		walk(c)
	}
}

func TestHookBlocksOnBadArguments(t *testing.T) {
	for _, line := range []string{"hook", "hook cursor", "hook cursor --help", "hook claude extra", "hook claude --hlep", "hook claude --help=maybe"} {
		if code, out, _ := runApp(t, nil, strings.Fields(line)...); code != hook.ExitBlock || out != "" {
			t.Errorf("creto %s: got exit code %d and stdout %q, want %d and none", line, code, out, hook.ExitBlock)
		}
	}
}
