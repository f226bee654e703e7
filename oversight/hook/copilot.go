package hook

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// ConversationVariable is the variable in which `creto run` states the session that Copilot CLI sends to
// the gateway. The session in its events differs, and changes with each sub-agent and with /clear.
const ConversationVariable = "CRETO_CONVERSATION"

// copilotTools maps Copilot CLI's tools to the closest ones of Claude Code. Its events already use
// Claude Code's names for the shell, files, the web and sub-agents.
var copilotTools = map[string]string{
	"write_bash": "Bash", "read_bash": "BashOutput", "stop_bash": "KillShell", "list_bash": "TaskList",
	"write_agent": "Agent", "read_agent": "TaskOutput", "list_agents": "ListAgents",
	"skill": "Skill", "fetch_copilot_cli_documentation": "Skill", "tool_search_tool": "ToolSearch",
	"exit_plan_mode": "ExitPlanMode", "report_intent": "TaskUpdate", "task_complete": "TaskUpdate",
	"sql": "TodoWrite", // the session's own database, which cannot open other files
}

// copilotArguments maps the arguments of Copilot CLI's tools to the names that policies know.
var copilotArguments = map[string]map[string]string{
	"Read":       {"path": "file_path"},
	"Write":      {"path": "file_path", "file_text": "content"},
	"Edit":       {"path": "file_path", "old_str": "old_string", "new_str": "new_string"},
	"Grep":       {"paths": "path"},
	"Glob":       {"paths": "path"},
	"Agent":      {"agent_type": "subagent_type"},
	"write_bash": {"input": "command"},
}

// fromCopilot gives a call the tool name and the arguments that the other clients use.
func (e *event) fromCopilot() (err error) {
	e.copilotTool = e.Tool
	if e.Tool == "Edit" && !e.hasObjectInput() {
		e.Tool, e.Input = "apply_patch", fmt.Appendf(nil, `{"command":%s}`, e.Input)
		return nil
	}
	if i := strings.LastIndex(e.Tool, "-"); i > 0 { // only MCP tools have one: SERVER-TOOL
		e.Tool = mcpPrefix(e.Tool[:i]) + e.Tool[i+1:]
	}
	e.Tool = cmp.Or(copilotTools[e.Tool], e.Tool)
	e.Input, err = renameArguments(e.Input, copilotArguments[e.copilotTool])
	return err
}

// renameArguments refuses input that already has a new name, because policy and the tool could then
// read different values. The exception is the "path" of a search, which Copilot CLI also accepts.
func renameArguments(input json.RawMessage, names map[string]string) (json.RawMessage, error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(input, &members) != nil {
		return nil, errors.New("its arguments must be a JSON object")
	}
	for from, to := range names {
		value := members[from]
		if members[to] != nil && (value != nil || from != "paths") {
			return nil, fmt.Errorf("the argument %q is ambiguous; pass only %q", to, from)
		}
		if list := []json.RawMessage(nil); json.Unmarshal(value, &list) == nil && len(list) > 0 {
			if len(list) > 1 { // a policy reads one path
				return nil, fmt.Errorf("%q has several values; make one call for each", from)
			}
			value = list[0]
		}
		if value != nil {
			members[to] = value
			delete(members, from)
		}
	}
	return json.Marshal(members)
}

// denyCopilot writes the reason for a block, because Copilot CLI's model does not get standard error.
func denyCopilot(out io.Writer, reason error) {
	answer := map[string]string{"permissionDecision": "deny", "permissionDecisionReason": reason.Error()}
	_ = json.NewEncoder(out).Encode(answer) // the exit code blocks the call in any case
}
