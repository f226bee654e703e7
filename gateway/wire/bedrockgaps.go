package wire

import (
	"cmp"
	"fmt"
	"strings"
)

// bedrockFieldGaps has the top-level fields with text that AWS does not say a guardrail checks.
var bedrockFieldGaps = table(map[string]string{
	GapTools: "tools toolConfig",
	GapOther: "additionalModelRequestFields outputConfig output_config output_format promptVariables",
})

// bedrockBlockGaps classifies content blocks by their type, or by their key in Converse.
var bedrockBlockGaps = table(map[string]string{
	GapTools:     "toolResult toolUse tool_result tool_use",
	GapFile:      "audio document video",
	GapImage:     "image", // it depends on the guardrail's filters and the region
	GapReasoning: "reasoningContent redacted_thinking thinking",
})

// BedrockGaps returns what a Bedrock guardrail does not check in a Messages or Converse request. Only
// plain text blocks count as checked.
func (r *Request) BedrockGaps() Gaps {
	gaps := r.newGaps()
	if r.API != Converse {
		gaps.add(GapPromptAttack, "an InvokeModel request")
	}
	for key, member := range r.pairs(r.root) {
		switch name := key.text(); {
		case member.empty():
		case name == "system" && r.API == Converse:
			gaps.add(GapSystem, name)
		case name == "messages":
			i := 0
			for message := range r.elements(member) {
				r.addBlockGaps(gaps, fmt.Sprintf("messages[%d]", i), r.get(message, "content"))
				i++
			}
		case bedrockFieldGaps[name] != "":
			gaps.add(bedrockFieldGaps[name], name)
		}
	}
	return gaps
}

func (r *Request) addBlockGaps(gaps Gaps, part string, content value) {
	add := func(kind string) {
		if kind != "text" && kind != "cachePoint" {
			gaps.add(cmp.Or(bedrockBlockGaps[strings.TrimPrefix(kind, "server_")], GapOther), part)
		}
	}
	if content.kind() == '{' {
		gaps.add(GapOther, part)
	}
	for block := range r.elements(content) {
		if r.API != Converse {
			add(r.get(block, "type").text())
			continue
		}
		for key, member := range r.pairs(block) {
			if !member.null() {
				add(key.text())
			}
		}
	}
}
