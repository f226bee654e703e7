package hook

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/oversight/toolcheck"
)

// AttendedVariable is the variable in which Claude Code tells a hook whether it has a user: 1 or 0.
const AttendedVariable = "CLAUDE_CODE_SESSION_ATTENDED"

// How much of a transcript's start and end is read.
const (
	transcriptHead = 16 << 10
	transcriptTail = 256 << 10
)

// canPrompt reports whether the answer "ask" makes the client ask its user. Codex runs the call after
// that answer. Claude Code refuses the call if it has no user, or if the call is a skill's command.
func (h *Hook) canPrompt(e *event) bool {
	if h.Client != Claude || e.Name != preToolUse {
		return false
	}
	switch e.Mode {
	case "", "default", "acceptEdits", "plan":
		return h.Attended != "0"
	case "auto", "dontAsk", "bypassPermissions": // versions without the variable are not known to ask
		return h.Attended == "1"
	}
	return false
}

// watched reports whether the event comes from a client that a person is looking at. Neither client
// shows a hook's output before the hook has ended.
func (h *Hook) watched(e *event) bool {
	if h.Client == Claude {
		return h.Attended == "1" && e.Transcript != ""
	}
	return bytes.Contains(readPart(e.Transcript, transcriptHead, false), []byte(`"originator":"codex-tui"`))
}

// reportDeclined reports the earlier calls that ended without an event. Claude Code sends none when its
// user declines a prompt, but it records an error as the call's result.
func reportDeclined(ctx context.Context, checker *toolcheck.Checker, calls runningCalls, e *event) {
	path := e.Transcript
	if e.Agent != "" {
		path = filepath.Join(strings.TrimSuffix(path, ".jsonl"), "subagents", "agent-"+e.Agent+".jsonl")
	}
	for _, id := range failedCalls(readPart(path, transcriptTail, true)) {
		earlier := &event{Session: e.Session, CallID: id}
		if execution, _ := calls.get(earlier); execution != nil {
			calls.remove(earlier)
			if checker.Report(ctx, execution, false) != nil {
				return // the outcome stays unknown, which must not block this call
			}
		}
	}
}

// failedCalls returns the IDs of the calls whose result in a Claude Code transcript is an error.
func failedCalls(transcript []byte) (ids []string) {
	for line := range bytes.Lines(transcript) {
		var entry struct {
			Message struct {
				Content []struct {
					CallID  string `json:"tool_use_id"`
					IsError bool   `json:"is_error"`
				}
			}
		}
		if !bytes.Contains(line, []byte(`"is_error":true`)) || json.Unmarshal(line, &entry) != nil {
			continue
		}
		for _, block := range entry.Message.Content {
			if block.IsError {
				ids = append(ids, block.CallID)
			}
		}
	}
	return ids
}

// readPart returns up to n bytes from the start or the end of a regular file, or nil.
func readPart(path string, n int64, fromEnd bool) []byte {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	var offset int64
	if fromEnd {
		offset = max(0, info.Size()-n)
	}
	data, _ := io.ReadAll(io.NewSectionReader(f, offset, n)) // a part is enough
	return data
}
