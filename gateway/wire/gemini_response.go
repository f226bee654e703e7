package wire

import (
	"bytes"
	"strings"

	"github.com/creto-systems/creto/meter/genai"
)

// geminiEvent reads a chunk. No event marks the end of the stream: the response is complete once every
// candidate has finished, and the usage has arrived with or after the last of them.
func (o *observer) geminiEvent(v value) (forward bool) {
	if len(v) > 0 && !wellFormed(v) {
		o.problem = problemMalformed
		return true
	}
	o.geminiResponse(v)
	o.ended = o.geminiAnswered() && o.usage != nil && !o.partial
	return true
}

func (o *observer) geminiAnswered() bool { return uint64(len(o.finishReasons)) >= o.request.choices }

// geminiResponse reads a response or a chunk of one.
func (o *observer) geminiResponse(v value) {
	var usage value
	for key, member := range v.pairs() {
		switch string(key.unquote()) {
		case "candidates":
			for candidate := range member.elements() {
				o.candidate(candidate)
			}
		case "promptFeedback":
			// A blocked prompt has no candidates, so its reason ends all of them.
			reason := member.get("blockReason")
			for blocked := isReason(reason); blocked && !o.geminiAnswered(); {
				o.finishReasons = append(o.finishReasons, "content_filter")
			}
		case "usageMetadata":
			usage = member
		case "modelVersion":
			o.describe([]byte("model"), member)
		case "responseId":
			o.describe([]byte("id"), member)
		case "error":
			o.fail(member)
		}
	}
	// Vertex AI sends only the traffic type until the last chunk.
	if allZero(usage) {
		return
	}
	// The counts are cumulative. The prompt's can be corrected, and output can become a tool's input.
	// They restart after one of Google's tools, and then only the last chunk has the totals.
	if !o.report.toolCall && geminiOutput(usage) < geminiOutput(o.usage) && usage.count("totalTokenCount") < o.usage.count("totalTokenCount") {
		o.problem = problemInconsistent
	}
	o.setUsage(usage)
}

func geminiOutput(usage value) uint64 {
	return add(usage.count("candidatesTokenCount"), usage.count("thoughtsTokenCount"))
}

// isReason reports whether an enum of finish or block reasons is set.
func isReason(v value) bool {
	return !v.empty() && string(v) != "0" && !strings.HasSuffix(v.text(), "_UNSPECIFIED")
}

func (o *observer) candidate(v value) {
	index := v.count("index")
	for part := range v.get("content").get("parts").elements() {
		for key, member := range part.pairs() {
			switch string(key.unquote()) {
			case "thought":
				continue
			case "thoughtSignature":
				keepDistinct(&o.carried.Reasoning, protoBytes(member))
				continue
			case "executableCode":
				o.report.otherTool = true
			case "toolCall":
				o.serverToolCall(member, index)
			case "functionCall":
				// Only the first piece of a call with streamed arguments has its name. A call without an
				// ID is not recorded, because its FunctionCallID would confirm a guess of its arguments.
				if !member.get("name").empty() {
					o.propose(member.get("id"))
					o.keepGeminiCall(member)
				}
			}
			if !member.empty() {
				o.output, o.partial = true, true
			}
		}
	}
	o.report.otherTool = o.report.otherTool || !v.get("urlContextMetadata").empty()
	o.grounding(v.get("groundingMetadata"), index)
	// Indexes above 63 have no bit, and no model has that many candidates.
	if reason := v.get("finishReason"); isReason(reason) && o.finished&(1<<index) == 0 {
		o.finished, o.partial = o.finished|1<<index, true
		o.finish(bytes.ToLower(reason))
	}
}

func (o *observer) geminiUsage() (*genai.Call, string) {
	// Google omits a count that is zero, so only these checks tell a missing count from none.
	if o.usage.get("promptTokenCount").null() || o.usage.get("totalTokenCount").null() {
		return nil, problemMissing
	}
	calls, err := o.parse(o.usage)
	if err != nil || calls[0].Tokens.Prompt() == 0 {
		return nil, usageProblem(err)
	}
	c := &calls[0]
	if o.output && c.Tokens.Sum() == c.Tokens.Prompt() {
		return nil, problemMissing
	}
	if c.Model = o.model; c.Grounded {
		o.unbilled = o.usage.count("toolUsePromptTokenCount")
	}
	return c, ""
}
