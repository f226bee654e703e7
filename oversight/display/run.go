package display

import (
	"encoding/json"
	"strings"

	"github.com/creto-systems/creto/sandbox/mergerule"
)

// CommandLine joins the words of a run's command. It leaves out the settings that `creto run` puts
// before the user's arguments.
func CommandLine(argv []string) string {
	var words []string
	for i, arg := range argv {
		const ownFiles = "/.claude/creto"
		namesOwnFile := arg == "--settings" && i+1 < len(argv) && strings.Contains(argv[i+1], ownFiles)
		isOwnFile := strings.HasSuffix(arg, ownFiles+".json") || strings.HasSuffix(arg, ownFiles+"-mcp.json")
		if argv[0] == "claude" && (strings.HasPrefix(arg, "--managed-settings=") || namesOwnFile || isOwnFile) {
			continue
		}
		if arg == "" || strings.ContainsAny(arg, " \t\n'\"") {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		words = append(words, arg)
	}
	return strings.Join(words, " ")
}

// joinArgv turns the words of a run.command into one string.
func joinArgv(members object) {
	var argv []string
	if json.Unmarshal(members["argv"], &argv) != nil || len(argv) == 0 {
		return
	}
	members["argv"], _ = json.Marshal(CommandLine(argv)) // a string always encodes
}

// mergeWarning adds what a sandbox node has read about the merge of a run's pull request.
func (s *Summary) mergeWarning(r Request, rest object) {
	if !r.InRun || r.Parameters == nil {
		return
	}
	delete(rest, "merge")
	if text := mergerule.Of(r.Operation, r.Parameters).Warning(); text != "" {
		s.warn("Merge: %s.", Line(text))
	}
}
