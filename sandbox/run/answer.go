package run

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const (
	maxAnswer = 32 << 10 // the limit of FinishRunRequest
	maxTail   = 4 << 20
)

// terminalCodes matches what a program adds to its output on a terminal.
var terminalCodes = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(\x07|\x1b\\))|\r`)

// An outputTail keeps at least the last maxTail bytes of an output.
type outputTail []byte

func (t *outputTail) Write(p []byte) (int, error) {
	if *t = append(*t, p...); len(*t) > 2*maxTail {
		*t = slices.Clone((*t)[len(*t)-maxTail:])
	}
	return len(p), nil
}

// Prints reports whether the program is Claude Code with -p, whose output is its last answer.
func (c *Config) Prints() bool {
	return c.Options.HookClient != "" && (slices.Contains(c.Command.Args, "-p") || slices.Contains(c.Command.Args, "--print"))
}

// answer returns the agent's last answer, or "" if the program has none.
func (r *run) answer() string {
	if !r.Prints() {
		return ""
	}
	return claudeAnswer(r.Command.Args, string(r.output))
}

// claudeAnswer finds the answer in each of Claude Code's output formats. The others in JSON can have
// tool results, which must not be posted.
func claudeAnswer(args []string, output string) string {
	answer := strings.TrimSpace(terminalCodes.ReplaceAllString(output, ""))
	line := " " + strings.Join(args, " ") + " "
	if jsonFormat.MatchString(line) {
		last := []byte(answer[strings.LastIndexByte(answer, '\n')+1:])
		if !bytes.HasPrefix(last, []byte("[")) { // with --verbose, json is a list of all messages
			last = slices.Concat([]byte("["), last, []byte("]"))
		}
		var messages []struct{ Type, Result string }
		_ = json.Unmarshal(last, &messages) // a program that was stopped has no answer
		if answer = ""; len(messages) > 0 && messages[len(messages)-1].Type == "result" {
			answer = messages[len(messages)-1].Result
		}
	}
	return strings.ToValidUTF8(answer[:min(len(answer), maxAnswer)], "")
}

var jsonFormat = regexp.MustCompile(` --output-format[ =](stream-)?json `)
