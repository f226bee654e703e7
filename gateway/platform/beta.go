package platform

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
)

const (
	commonFlags = `compact-2026-01-12 computer-use-2025-01-24 computer-use-2025-11-24 context-1m-2025-08-07
		context-management-2025-06-27 dangerous-tool-use-2026-09-03 interleaved-thinking-2025-05-14
		mid-conversation-output-config-2026-07-01 mid-conversation-tool-changes-2026-07-01
		per-turn-control-2026-07-01 thinking-binding-controls-2026-08-01
		thinking-display-updates-2026-08-18 thinking-token-count-2026-05-13 tool-search-tool-2025-10-19 `

	cacheScopeFlag = "prompt-caching-scope-2026-01-05"
)

// knownFlags has the beta flags that each platform accepts. Both refuse a request with any other
// flag, and Claude Code sends all of Anthropic's.
var knownFlags = map[Name][]string{
	Bedrock: strings.Fields(commonFlags + `computer-use-2024-10-22 dev-full-thinking-2025-05-14
		effort-2025-11-24 fine-grained-tool-streaming-2025-05-14 output-128k-2025-02-19
		token-efficient-tools-2025-02-19 tool-examples-2025-10-29`),
	Vertex: strings.Fields(commonFlags + "claude-code-20250219 compact-2026-09-04 web-search-2025-03-05"),
}

// renamedFlags has the platforms' names for Anthropic's flags.
var renamedFlags = map[string]string{"advanced-tool-use-2025-11-20": "tool-search-tool-2025-10-19"}

// splitFlags returns the flags of comma-separated lists.
func splitFlags(lists []string) []string {
	var flags []string
	seen := map[string]bool{"": true}
	for flag := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		if flag = strings.TrimSpace(flag); !seen[flag] {
			flags, seen[flag] = append(flags, flag), true
		}
	}
	return flags
}

func (e Endpoint) acceptedFlags(flags []string) []string {
	var accepted []string
	for _, flag := range flags {
		if name, ok := renamedFlags[flag]; ok && !slices.Contains(e.BetaFlags, flag) {
			flag = name
		}
		if (slices.Contains(knownFlags[e.Platform], flag) || slices.Contains(e.BetaFlags, flag)) && !e.removes(flag) {
			accepted = append(accepted, flag)
		}
	}
	return splitFlags(accepted)
}

// removes reports whether the deployment lists a flag with a leading minus.
func (e Endpoint) removes(flag string) bool { return slices.Contains(e.BetaFlags, "-"+flag) }

// RemoveFlags removes from a header the flags that the deployment lists with a leading minus.
func (e Endpoint) RemoveFlags(h http.Header) {
	flags := splitFlags(h.Values("Anthropic-Beta"))
	if !slices.ContainsFunc(flags, e.removes) {
		return
	}
	h.Del("Anthropic-Beta")
	if flags = slices.DeleteFunc(flags, e.removes); len(flags) > 0 {
		h.Set("Anthropic-Beta", strings.Join(flags, ","))
	}
}

// DroppedFlags returns the flags of a header that the endpoint does not receive from a caller on a
// platform's route.
func (e Endpoint) DroppedFlags(from Name, api wire.API, h http.Header) []string {
	if !api.Anthropic() {
		return nil
	}
	return slices.DeleteFunc(splitFlags(h.Values("Anthropic-Beta")), func(flag string) bool {
		return !e.removes(flag) && (!e.Wraps(api) || from == e.Platform || len(e.acceptedFlags([]string{flag})) > 0)
	})
}

// removeHints removes the cache hints that the platforms refuse without their flag. They do not
// change the answer. Any other field stays, so that the platform refuses what it cannot honor.
func removeHints(o *object, flags []string) {
	if !slices.ContainsFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, "cache-diagnosis-") }) {
		o.remove("diagnostics")
	}
	for i, m := range *o {
		if (m.name == "system" || m.name == "tools") && !slices.Contains(flags, cacheScopeFlag) {
			(*o)[i].value = withoutCacheScope(m.value)
		}
	}
}

func withoutCacheScope(list []byte) []byte {
	var elements []json.RawMessage
	if !bytes.Contains(list, []byte(`"scope"`)) || json.Unmarshal(list, &elements) != nil {
		return list
	}
	out := make([][]byte, len(elements))
	for i, element := range elements {
		out[i] = element
		block, _ := parseObject(element)
		if control := block.child("cache_control"); control.get("scope") != nil {
			control.remove("scope")
			block.set("cache_control", control.encode())
			out[i] = block.encode()
		}
	}
	return slices.Concat([]byte("["), bytes.Join(out, []byte(",")), []byte("]"))
}
