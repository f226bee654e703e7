package wire

import "strings"

// modelFields is the Converse field whose members Bedrock merges into the model's own request. They
// can replace the output limit or the prompt, so only known ones are bounded.
const modelFields = "additionalModelRequestFields"

var modelFieldRules = table(map[fieldRule]string{
	harmless: `anthropic_beta anthropic_version frequency_penalty k metadata min_p p presence_penalty random_seed
		repetition_penalty seed stop stop_sequences temperature topK topP top_k top_p`,
	inPrompt: "output_config output_format parallel_tool_calls reasoning_effort response_format tool_choice verbosity",
})

func (p *parser) modelFields(v value) {
	if v.kind() != '{' {
		p.fail("has a value of the wrong type: expected an object")
	}
	p.findS3(v)
	for key, member := range v.pairs() {
		switch name := key.text(); {
		case member.null(), modelFieldRules[name] == harmless:
		case modelFieldRules[name] == inPrompt:
			p.size += jsonSize(member)
		default:
			p.modelField(name, member)
		}
	}
}

func (p *parser) modelField(name string, v value) {
	switch name {
	case "thinking", "reasoning_config":
		p.size += jsonSize(v)
		p.thinkingBudget = max(p.thinkingBudget, v.count("budget_tokens"))
	case "reasoningConfig":
		p.size += jsonSize(p.converseObject(v))
	case "reasoning":
		p.reasoning(p.object(v))
	case "cache_control":
		p.cache(v)
	case "tools":
		p.asMessages((*parser).tools, v)
	case "context_management":
		p.features |= truncates // a Converse response does not list the edits that were applied
		p.asMessages((*parser).contextManagement, v)
	case "inferenceConfig": // Amazon Nova's place for topK
		for key := range p.converseObject(v).pairs() {
			if name := key.text(); modelFieldRules[name] != harmless {
				p.addUnbounded(modelFields+".inferenceConfig.", name)
			}
		}
	default:
		p.size += jsonSize(v)
		p.addUnknown(modelFields+".", name, !mayRaiseCost(name))
	}
}

// asMessages reads a field that Claude takes in the format of the Messages API.
func (p *parser) asMessages(read func(*parser, value), v value) {
	api := p.API
	p.API = Messages
	read(p, v)
	p.API = api
}

// mayRaiseCost reports whether an unknown field must not be forwarded on an estimate. Each model
// family has its own names for the output limit, the number of answers and the prompt.
func mayRaiseCost(name string) bool {
	name = strings.ToLower(strings.ToUpper(name))
	return raisesCost[name] || messagesFields[name] != 0 || containsAny(name,
		"token", "max", "len", "num", "count", "config", "param", "beta", "tier", "tool", "search",
		"prompt", "input", "message", "history", "document", "reasoning", "cache")
}

// checkReasoningLimit finds Amazon Nova's highest reasoning effort, which works only without an
// output limit.
func (p *parser) checkReasoningLimit(fields value) {
	config := fields.get("reasoningConfig")
	if p.limit == 0 && config.get("type").text() == "enabled" && config.get("maxReasoningEffort").text() == "high" {
		p.refusesLimit = true
		p.addUnbounded(modelFields+".reasoningConfig.", "maxReasoningEffort")
	}
}

// Betas returns the Anthropic beta flags in the body of a Converse request. They have the effect of
// the Anthropic-Beta header.
func (r *Request) Betas() (flags []string) {
	if r.API.Family() != Converse {
		return nil
	}
	for _, s := range r.settings {
		if s.name != modelFields {
			continue
		}
		list := s.value.get("anthropic_beta")
		if list.kind() == '"' {
			flags = append(flags, list.text())
		}
		for flag := range list.elements() {
			flags = append(flags, flag.text())
		}
	}
	return flags
}
