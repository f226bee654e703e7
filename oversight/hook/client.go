package hook

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/toolcheck"
)

// Client is a coding agent that supports hooks.
type Client string

// The supported clients.
const (
	Claude  Client = "claude"
	Codex   Client = "codex"
	Copilot Client = "copilot"
)

// A descriptor has all in which one client's hook differs from another's. A function that is nil does
// not apply to the client.
type descriptor struct {
	wait   time.Duration // see DefaultWait
	events []string

	// normalize gives a call the tool name and the arguments that policies know.
	normalize func(*event) error
	// lacksCallIDs means that an outcome is matched to its call by the arguments.
	lacksCallIDs bool
	// conversation returns the ID that the client also sends to the inference gateway.
	conversation func(*Hook, *event) string
	// version returns the client's version, or "".
	version         func(*Hook, *event) string
	projectVariable string // names the directory in which the session started

	// canPrompt reports whether the answer "ask" makes the client ask its user.
	canPrompt func(*Hook, *event) bool
	// watched reports whether a person is looking at a client that shows no output of a running hook.
	watched func(*Hook, *event) bool
	// showsProgress means that the client shows lines of standard output while the hook runs, and
	// showsMessage that it shows a systemMessage in full.
	showsProgress, showsMessage bool
	// deny writes the reason for a block, if the model does not get standard error.
	deny func(io.Writer, error)
	// runsOnTimeout means that the client runs a tool whose hook has timed out.
	runsOnTimeout bool
	// reportEarlier reports the calls that have ended without an event.
	reportEarlier func(*Hook, context.Context, *toolcheck.Checker, runningCalls, *event)

	namesServer bool   // an event says which MCP server has its tool
	hyphen      string // replaces a hyphen of a server's name in the names of its tools
}

var (
	claudeVersion = regexp.MustCompile(`^claude-code_(\d+-\d+-\d+)`)
	codexVersion  = regexp.MustCompile(`"cli_version":"([\w.+-]+)"`)
)

// claudeEvents include those of the other clients.
var claudeEvents = []string{preToolUse, preSkillCommand, postToolUse, postToolUseFailure, permissionDenied}

var descriptors = map[Client]descriptor{
	Claude: {
		wait:   2 * time.Minute,
		events: claudeEvents,

		conversation: func(_ *Hook, e *event) string { return e.Session }, // also of a sub-agent
		version: func(h *Hook, _ *event) string {
			if m := claudeVersion.FindStringSubmatch(h.getenv("AI_AGENT")); m != nil {
				return strings.ReplaceAll(m[1], "-", ".")
			}
			return ""
		},
		projectVariable: "CLAUDE_PROJECT_DIR",

		canPrompt:     claudeCanPrompt,
		watched:       func(h *Hook, e *event) bool { return h.Attended == "1" && e.Transcript != "" },
		showsMessage:  true, // it shortens the reason for a block
		reportEarlier: (*Hook).reportDeclined,

		namesServer: true,
		hyphen:      "-",
	},
	Codex: {
		wait:   25 * time.Second, // it returns control to the model after 30, without the hook's message
		events: []string{preToolUse, postToolUse},

		conversation: func(_ *Hook, e *event) string { return cmp.Or(e.Agent, e.Session) }, // each sub-agent has a thread
		version: func(_ *Hook, e *event) string {
			if m := codexVersion().FindSubmatch(readPart(e.Transcript, transcriptHead, false)); m != nil {
				return string(m[1])
			}
			return ""
		},

		watched: func(_ *Hook, e *event) bool {
			return bytes.Contains(readPart(e.Transcript, transcriptHead, false), []byte(`"originator":"codex-tui"`))
		},

		hyphen: "_",
	},
	Copilot: {
		wait:   2 * time.Minute,
		events: []string{preToolUse, postToolUse, postToolUseFailure},

		normalize:       (*event).fromCopilot,
		lacksCallIDs:    true,
		conversation:    func(h *Hook, e *event) string { return cmp.Or(h.Conversation, e.Session) },
		version:         func(h *Hook, _ *event) string { return h.getenv("COPILOT_CLI_BINARY_VERSION") },
		projectVariable: "COPILOT_PROJECT_DIR",

		showsProgress: true,
		deny:          denyCopilot,
		runsOnTimeout: true,

		hyphen: "-",
	},
}

// Clients returns the names of the supported clients.
func Clients() (names []string) {
	for _, c := range slices.Sorted(maps.Keys(descriptors)) {
		names = append(names, string(c))
	}
	return names
}

// DefaultWait returns how long a call waits for approval before the model is told to repeat it.
func (c Client) DefaultWait() time.Duration { return descriptors[c].wait }

// Events returns the events for which the client must run the hook.
func (c Client) Events() []string { return descriptors[c].events }

// RunsOnTimeout reports whether the client runs a tool whose hook has timed out.
func (c Client) RunsOnTimeout() bool { return descriptors[c].runsOnTimeout }

// Deny gives the reason for a block to a client that does not read it from standard error.
func (c Client) Deny(out io.Writer, reason error) {
	if deny := descriptors[c].deny; deny != nil {
		deny(out, reason)
	}
}

// ToolPrefix returns the start of the client's names for an MCP server's tools.
func (c Client) ToolPrefix(server string) string {
	return mcpPrefix(strings.ReplaceAll(server, "-", descriptors[c].hyphen))
}

func mcpPrefix(server string) string { return "mcp__" + server + "__" }
