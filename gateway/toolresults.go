package gateway

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// toolClient is a program that runs tools. Each has its own way to say that a call did not run.
type toolClient int

const (
	otherClient toolClient = iota
	claudeCodeClient
	codexClient
	copilotClient
)

// gatewayTools has the prefixes of the tools that `creto run` sends to the MCP gateway, which decides
// them without the model's call ID. A client that lies here could as well omit the results.
type gatewayTools []string

const maxGatewayServers = 1024

func (g gatewayTools) has(tool string) bool {
	return slices.ContainsFunc(g, func(prefix string) bool {
		return strings.HasPrefix(prefix, "mcp__creto") && strings.HasPrefix(tool, prefix)
	})
}

// needsDecision reports whether a result shows that a tool ran which a hook would have seen.
// The ledger has no decision on a call that was blocked or that the client itself rejected.
//
// A doubtful result needs none: a false alarm ends a supervised session, while a session without
// the hook is still caught at its next ordinary call.
func needsDecision(r wire.ToolResult, client toolClient, gateway gatewayTools) bool {
	switch {
	case gateway.has(r.Name):
		return false
	case client == copilotClient: // it names an MCP tool SERVER-TOOL
		server := r.Name[:max(0, strings.LastIndex(r.Name, "-"))]
		return !r.IsError && !skippedByCopilot.MatchString(r.Start) && !gateway.has("mcp__"+server+"__")
	case r.IsError: // Claude Code reports a failed command in the same way as a blocked one
		return strings.HasPrefix(r.Start, "Exit code ")
	case client == claudeCodeClient: // it marks every call that it blocked or interrupted as an error
		return true
	case interrupted.MatchString(r.Start):
		return false
	case client == codexClient && r.Name == "exec":
		return scriptRanTool(r.Input, r.Start, gateway)
	case client == codexClient && r.Name != "": // Codex does not mark errors
		return hookedByCodex.MatchString(r.Name) && codexResultHeader.MatchString(r.Start)
	}
	return !refusedByCreto.MatchString(r.Start)
}

// scriptRanTool reports whether a Codex script certainly ran a hooked tool. Naming one is not
// enough: a script can skip the call, or catch the hook's refusal and print anything.
func scriptRanTool(script, output string, gateway gatewayTools) bool {
	if !strings.HasPrefix(output, "Script ") { // a message from notify()
		return false
	}
	// write_stdin has no hook and returns the same fields, and load() can return an earlier result.
	if commandResult.MatchString(output) && strings.Contains(script, "tools.exec_command(") &&
		!strings.Contains(script, "write_stdin") && !strings.Contains(script, "load(") {
		return true
	}
	// A blocked call throws, so this script could not have completed.
	first := awaitsToolFirst.FindString(script) // ends in tools.NAME(
	return strings.HasPrefix(output, "Script completed") && first != "" && !gateway.has(first[strings.LastIndex(first, ".")+1:]) &&
		!strings.Contains(script, ".catch") && !strings.Contains(script, ".then")
}

const (
	// Codex runs its hook for every tool except exec, wait and write_stdin. These act on the machine.
	codexHookedTools = `(shell|shell_command|exec_command|apply_patch|view_image|mcp__\w+)`

	jsDeclaration = `(const|let|var)\s+(\w+|\[[\w\s,]*\]|\{[\w\s,]*\})\s*=\s*`
	jsString      = `("([^"\\]|\\.)*"|'([^'\\]|\\.)*'|` + "`([^`\\\\]|\\\\.)*`)"
)

var (
	// interrupted matches the whole of Codex's results for a call that it cancelled or lost.
	interrupted = regexp.MustCompile(`^(aborted|aborted by user after \d+\.\ds|Wall time: \d+\.\d seconds\naborted by user)$`)
	// refusedByCreto matches the start of a refusal by the SDK's adapters, an MCP gate or the hook. The
	// rest can be any text, such as an approver's reason.
	refusedByCreto = regexp.MustCompile(`^(This call was not run( again)?: |` +
		`(PreToolUse:\S+ hook error: (\[.*\]: )?|(Command|Tool call) blocked by PreToolUse hook: )?` +
		`Creto (did not run this call: |has not run this call yet\. ))`)

	// skippedByCopilot matches Copilot CLI's results for a call that no hook let through.
	skippedByCopilot = regexp.MustCompile(`^(Denied by |The arguments for the tool call |The execution of this tool, |` +
		`(The t|T)ool (execution|call) was )|have been cleared\. This tool call was NOT executed`)

	hookedByCodex     = regexp.MustCompile(`^` + codexHookedTools + `$`)
	codexResultHeader = regexp.MustCompile(`^(Chunk ID|Exit code|Wall time): `)
	commandResult     = regexp.MustCompile(`"chunk_id":"\w+","wall_time_seconds":`)
	// awaitsToolFirst matches a script that awaits a hooked tool after only comments and strings.
	awaitsToolFirst = regexp.MustCompile(`^(\s|//.*\n|` + jsDeclaration + jsString + `;?)*` +
		`(` + jsDeclaration + `|(text|image)\()?\(?await\s+(Promise\.all\(\[\s*)?tools\.` + codexHookedTools + `\(`)
)
