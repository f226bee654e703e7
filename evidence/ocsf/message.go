package ocsf

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/twoadmins"
)

// maxSummary bounds the phrase in a message, so that an event without a body fits into syslog.
const maxSummary = 512

var choicePhrases = map[any]string{
	oversight.Approve.String():    "approve/approved",
	oversight.Deny.String():       "deny/denied",
	oversight.Abstain.String():    "abstain/abstained on",
	oversight.Edit.String():       "suggest/suggested other parameters for",
	oversight.Respond.String():    "respond/responded to",
	oversight.BreakGlass.String(): "use/used break-glass on",
	oversight.Retract.String():    "withdraw/withdrew an approval of",
}

// phraseOf returns a kind's phrase, or another one if a field changes what the event means.
func phraseOf(kind string, body, detail object) string {
	phrase := kinds.Of(kind).OCSF
	switch {
	case kind == oversight.Decide:
		return cmp.Or(choicePhrases[body["choice"]], phrase) + " " + ballots(body, detail)
	case kind == oversight.Vote:
		return cmp.Or(choicePhrases[body["choice"]], phrase) + " " + ballot(body, detail)
	case kind == oversight.Stop:
		if body["resume"] == true {
			phrase = "clear/cleared the kill switch of"
		}
		if body["agent"] == nil {
			return phrase + " the whole tenant"
		}
		return phrase + " agent {agent}"
	case kind == oversight.Granted && body["break_glass"] == true:
		return phrase + " by break-glass"
	case kind == oversight.Claim && body["prompted"] == true:
		return phrase + " to ask the agent's owner in the client"
	case kind == oversight.Standing && body["always"] == true:
		return "allow/allowed[ {command} in] {operation} always, for the agents of {agent}"
	case kind == oversight.Request && detail["request"] == uint64(0):
		return "request/requested to {action.operation} {action.resource}, allowed without approval"
	case kind == oversight.Request && detail["claimed"] != nil:
		return "request/requested to {action.operation} {action.resource}, allowed without approval[, request {detail.request}]"
	case kind == ledger.KindTenantRestored && body["stopped"] == true:
		return phrase + ", the kill switch of the whole tenant is set"
	case kind == oversight.Away && body["until"] == nil:
		return "end/ended the absence of {human}"
	case kind == oversight.Join && body["different"] == true:
		return strings.Replace(phrase, "one person", "different people", 1)
	case kind == registry.KindRevoke && body["key"] != nil:
		return strings.Replace(phrase, "identity", "key {key} of identity", 1)
	case kind == ledger.KindTenantStrict && body["strict"] == true:
		return "turn/turned strict mode on"
	case kind == ledger.KindTenantDelegate && body["delegated"] == true:
		return "turn/turned delegated administration on"
	case kind == ledger.KindTenantMemberDefault && body["enabled"] == true:
		return "turn/turned the member default on"
	case kind == ledger.KindTenantTwoAdmins && body["enabled"] == true:
		return "turn/turned the rule of two admins on"
	case kind == twoadmins.KindWant && body["wanted"] == true:
		return "set/set the rule of two admins to start once two admins have passkeys"
	}
	return phrase
}

func ballots(body, detail object) string {
	cast, _ := body["ballots"].([]any)
	results, _ := detail["results"].([]any)
	parts := make([]string, len(cast))
	for i := range cast {
		var result any
		if i < len(results) {
			result = results[i]
		}
		parts[i] = ballot(cast[i], result)
	}
	return strings.Join(parts, "; ")
}

// ballot names a request and what the vote did to it. One approval need not reach the quorum.
func ballot(cast, result any) string {
	text := "request " + word(lookup(cast, "request"))
	switch refused, state := lookup(result, "refused"), lookup(result, "state"); {
	case refused != nil:
		return text + " (refused: " + word(refused) + ")"
	case state != nil && lookup(result, "counted") == true:
		return text + " (now " + word(state) + ")"
	case state != nil && lookup(result, "reason") == nil:
		return text + " (not counted; " + word(state) + ")"
	}
	return text
}

// messageOf says what an entry did, or what was refused and why.
func messageOf(leaf *verify.Leaf, body, detail object) string {
	code := leaf.Outcome.Code
	outcome := code.String()
	for _, name := range []string{"reason", "name", "policies"} { // a refusal has at most one
		if why := detail[name]; why != nil && word(why) != outcome {
			outcome += " (" + clip(word(why)) + ")"
		}
	}
	if kinds.Of(leaf.Kind).OCSF == "" {
		return leaf.Kind + ": " + outcome
	}
	var summary string
	if body != nil {
		summary = fill(phraseOf(leaf.Kind, body, detail), code.Accepted(), body, detail)
	}
	switch {
	case !code.Accepted() && summary == "":
		return leaf.Kind + ": refused: " + outcome
	case !code.Accepted():
		return leaf.Kind + ": refused to " + summary + ": " + outcome
	case summary == "": // "accepted" would read as "approved"
		summary = "recorded, details not available"
	}
	if code == verify.OutcomeAcceptedFlagged {
		summary += " (flagged)"
	}
	if index, ok := nhi.ConfirmationIndex(leaf.Token); ok {
		summary += fmt.Sprintf(", confirmed with a passkey in event %d", index)
	}
	return leaf.Kind + ": " + summary
}

// fill replaces the fields of a phrase. It returns "" if a required one is missing.
func fill(phrase string, accepted bool, body, detail object) string {
	verb, past, rest := kinds.CutVerb(phrase)
	if accepted {
		verb = past
	}
	parts := kinds.Render(rest, func(text string) string { return text }, func(path, _ string) []string {
		v := lookup(body, path)
		if rest, ok := strings.CutPrefix(path, "detail."); ok {
			v = lookup(detail, rest)
		}
		if v == nil {
			return nil
		}
		return []string{word(v)}
	})
	if parts == nil {
		return ""
	}
	return clip(verb + strings.Join(parts, ""))
}

func lookup(v any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		o, _ := v.(object)
		v = o[name]
	}
	return v
}

// word formats a value as ASCII. It quotes free text, which could otherwise pass for the message.
func word(v any) string {
	items, ok := v.([]any)
	switch {
	case v == nil, ok && len(items) == 0:
		return "none"
	case ok:
		words := make([]string, len(items))
		for i, item := range items {
			words[i] = word(item)
		}
		return strings.Join(words, ",")
	}
	s := fmt.Sprint(v)
	if kinds.IsPlainWord(s) {
		return s
	}
	return fmt.Sprintf("%+.128q", s)
}

func clip(s string) string {
	if len(s) > maxSummary {
		return s[:maxSummary] + "..."
	}
	return s
}
