package gateway

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// hookNames maps the tools that act on a machine, in lower case, to the names that policies know.
var hookNames = map[string]string{
	"bash": "Bash", "shell": "Bash", "shell_command": "Bash", "exec_command": "Bash", "local_shell_call": "Bash", "shell_call": "Bash",
	"monitor": "Monitor", "powershell": "PowerShell", "apply_patch": "apply_patch", "apply_patch_call": "apply_patch",
	"write": "Write", "create": "Write", "edit": "Edit", "multiedit": "MultiEdit", "notebookedit": "NotebookEdit",
	"run_shell_command": "Bash", "read": "Read", "view": "Read", "webfetch": "WebFetch", "web_fetch": "WebFetch",
}

// actsOnMachine reports whether a call needs a hook even if it gets no result. Clients also define
// tools only to get structured output, and never run those.
func actsOnMachine(call wire.ToolCall, client toolClient, gateway gatewayTools) bool {
	switch name := call.Name; {
	case client == codexClient && name == "exec":
		script, _ := call.Arguments()
		return slices.ContainsFunc(scriptTool().FindAllSubmatch(script, -1), func(m [][]byte) bool { return !gateway.has(string(m[1])) })
	case client == copilotClient && strings.Contains(name, "-"): // SERVER-TOOL
		return !gateway.has("mcp__" + name[:strings.LastIndex(name, "-")] + "__")
	case strings.HasPrefix(name, "mcp__"):
		return !gateway.has(name)
	}
	return hookNames[strings.ToLower(call.Name)] != ""
}

var (
	scriptTool    = regexp.MustCompile(`tools\.` + codexHookedTools + `\(`)
	scriptCommand = regexp.MustCompile(`\b(?:cmd|command)["']?\s*:\s*` + jsString)
)

// asHookReports returns the tool and the JSON object that the client's hook would have sent for a call.
// The arguments are nil if the gateway could not read them.
func asHookReports(call wire.ToolCall, client toolClient) (tool string, arguments []byte) {
	tool = call.Name
	if known := hookNames[strings.ToLower(tool)]; known != "" {
		tool = known
	}
	text, ok := call.Arguments()
	if !ok {
		return tool, nil
	}
	var members map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	switch {
	case len(text) == 0:
		members = map[string]any{}
	case decoder.Decode(&members) == nil && members != nil:
	case tool == "apply_patch":
		members = map[string]any{"command": string(text)}
	default:
		members = map[string]any{"input": string(text)}
	}
	switch tool {
	case "exec":
		if commands := commandsOfScript(text); client == codexClient && commands != "" {
			tool, members["command"] = "Bash", commands
		}
	case "Bash":
		if command := shellCommand(members); command != "" {
			members["command"] = command
		}
	case "Read", "Write", "Edit":
		if path, ok := members["path"]; ok && members["file_path"] == nil {
			members["file_path"] = path
		}
	}
	arguments, _ = json.Marshal(members) // it was decoded from JSON
	return tool, arguments
}

// shellCommand returns the command of a shell tool that has it in another form than Claude Code's, or "".
func shellCommand(members map[string]any) string {
	if command, ok := members["cmd"].(string); ok {
		return command
	}
	var lines, words []string
	commands, _ := members["commands"].([]any)
	for _, command := range commands {
		line, _ := command.(string)
		lines = append(lines, line)
	}
	argv, _ := members["command"].([]any)
	for _, arg := range argv {
		word, _ := arg.(string)
		words = append(words, "'"+strings.ReplaceAll(word, "'", `'\''`)+"'")
	}
	return strings.TrimSpace(strings.Join(append(lines, strings.Join(words, " ")), "\n"))
}

// commandsOfScript returns the commands that a Codex script has as literals, one on each line.
func commandsOfScript(script []byte) string {
	var lines []string
	for _, m := range scriptCommand().FindAllSubmatch(script, -1) {
		literal := string(m[1])
		line, err := strconv.Unquote(literal)
		if err != nil {
			line = scriptEscapes.Replace(literal[1 : len(literal)-1])
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

var scriptEscapes = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\'`, "'", `\"`, `"`)
