package ocsf

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// maxSummary bounds the phrase in a message, so that an event without a body fits into syslog.
const maxSummary = 512

// phrases describes the security-relevant kinds. A phrase starts with "VERB/PAST TENSE", or with
// any word if the kind cannot be refused. {a.b} is a field of the body and {detail.a} one of the
// detail. A comma-separated part is left out if one of its fields is missing.
var phrases = map[string]string{
	"identity.register":   "register/registered {type} {id}",
	"identity.rotate":     "rotate/rotated the key of {id}, old key valid until {detail.until}",
	"identity.suspend":    "suspend/suspended identity {id}, reason {reason}, compromised since {compromised_since}",
	"identity.resume":     "resume/resumed identity {id}",
	"identity.revoke":     "revoke/revoked identity {id}, reason {reason}, compromised since {compromised_since}",
	"identity.confirm":    "confirm/confirmed identity {id}",
	"identity.erase":      "erase/erased the personal data of entry {index}",
	"delegation.register": "delegate/delegated from {body.issuer} to {body.subject}, until {body.expires}",
	"delegation.assign":   "assign/assigned a delegation from {body.issuer} to {body.subject}, until {body.expires}",
	"delegation.revoke":   "revoke/revoked delegation {link}",
	"delegation.guard":    "store/stored a guard policy",
	"token.create":        "create/created a token for {agent}, until {expires}",
	"token.revoke":        "revoke/revoked the token with digest {token}, effective {until}",

	"access.rules":      "replace/replaced the sign-in rules",
	"access.person":     "record/recorded the provider's claims about {human}, rule {rule}",
	"access.agent":      "create/created the personal agent {agent} of {human}",
	"access.token":      "issue/issued a token to the personal agent {agent} of {human}, provider {provider}",
	"workload.bind":     "bind/bound workload {name} to {agent}, issuer {selector.issuer}, subject {selector.subject}",
	"workload.unbind":   "unbind/unbound workload {name}",
	"workload.exchange": "issue/issued a token to workload {name}",
	"access.sign_out":   "end/ended the token with digest {token}",

	"policy.publish":           "publish/published a policy, epoch {detail.epoch}",
	"approval.request":         "request/requested approval to {action.operation} {action.resource}, request {detail.request}",
	"approval.withdraw":        "withdraw/withdrew an approval of request {request}, now {detail.state}",
	"approval.cancel":          "cancel/cancelled request {request}",
	"approval.claim":           "claim/claimed request {request}",
	"approval.report":          "report/reported request {request} as {result}",
	"approval.comment":         "comment/commented on request {request}",
	"approval.review":          "review/reviewed request {request}",
	"approval.standing":        "grant/granted {agent} standing approval to {operation} {resource}, {uses} uses",
	"approval.standing.revoke": "revoke/revoked standing approval {grant}",
	"approver.set":             "set/set approver {human}, groups {groups}",
	"approver.invite":          "invite/invited approver {human}",
	"approver.enroll":          "enroll/enrolled a passkey for {human}",
	"approver.passkey.revoke":  "revoke/revoked a passkey of {human}",
	"approver.session":         "sign/signed in {human}, method {method}",
	"approver.confirm":         "confirm/confirmed a change with a passkey",
	"approver.signout":         "end/ended a console session",
	"approver.away":            "mark/marked {human} as away until {until}, substitute {substitute}",

	"system.approval.granted":   "request {request} was approved",
	"system.approval.denied":    "request {request} was denied",
	"system.approval.escalated": "request {request} was escalated",
	"system.approval.expired":   "request {request} expired without a decision",
	"system.approval.lapsed":    "request {request} was approved but not claimed in time",
	"system.approval.unknown":   "request {request} was claimed but its result was not reported",

	"sandbox.create":           "request/requested a sandbox, template {template}, network {network}, secrets {secrets}",
	"sandbox.claim":            "request/requested a sandbox run, template {template}",
	"sandbox.bind":             "start/started sandbox {claim}",
	"sandbox.extend":           "extend/extended sandbox {claim}",
	"sandbox.kill":             "kill/killed sandbox {claim}",
	"sandbox.sample":           "report/reported the activity of sandbox {claim}, ended: {end}",
	"sandbox.token":            "issue/issued a token for the model calls of sandbox {claim}",
	"sandbox.template":         "set/set sandbox template {name}, image {image}",
	"sandbox.template.remove":  "remove/removed sandbox template {name}",
	"attestation.sandbox":      "report/reported sandbox {claim} as {status}",
	"system.sandbox.expired":   "sandbox {claim} expired, reason {reason}",
	"system.sandbox.gap":       "sandbox {claim} ended without its last report",
	"system.sandbox.node_lost": "sandbox node {node} was lost",

	"mailbox.keys":           "publish/published messaging keys, generation {generation}",
	"message.prekeys":        "publish/published {keys} one-time prekeys",
	"message.open":           "open/opened a messaging session with {to}",
	"message.send":           "send/sent a message to {to}, {size} bytes, session {session}",
	"message.ack":            "acknowledge/acknowledged messages, {detail.removed} removed",
	"message.close":          "close/closed messaging session {session}",
	"system.message.expired": "message {message} to {to} expired without an acknowledgment",

	"system.tenant.restored": "the ledger was {how}, entries after {cutoff} are lost, resumed at {resumed}",

	"admin.act":               "call/called {method} as {by}",
	"admin.role.set":          "set/set the roles of {id} to {roles}, assigned {detail.assigned}, revoked {detail.revoked}",
	"admin.read_token.add":    "add/added a read token, roles {roles}, until {expires}",
	"admin.read_token.remove": "remove/removed the read token with digest {token}",
	"admin.join_token.add":    "add/added a join token, role {role}, until {expires}",
	"admin.join_token.redeem": "redeem/redeemed a join token for node {node}",
	"admin.node.add":          "register/registered node {id}, role {role}",
	"admin.node.remove":       "remove/removed node {id}",
	"admin.member":            "change/changed the membership: {op} node {node}",
	"admin.tenant.create":     "create/created tenant {tenant}",
	"admin.tenant.limits":     "set/set the limits of tenant {tenant}",
	"admin.tenant.delegate":   "turn/turned delegated administration off",
	"admin.tenant.strict":     "turn/turned strict mode off",
	"admin.min_suite":         "require/required signature suite {suite} for class {class}",
	"admin.kek.rotate":        "rotate/rotated the key encryption key to {kek}",
	"admin.log_key.add":       "add/added log key {key}",
	"admin.log_key.retire":    "retire/retired log key {key}",
	"admin.retention.set":     "change/changed the retention periods",
	"admin.retention.terms":   "change/changed the retention terms",
	"admin.hold.set":          "set/set legal hold {id}",
	"admin.hold.release":      "release/released legal hold {id}",
	"admin.erase.subject":     "start/started the erasure of subject {subject}",
	"admin.erase.tenant":      "start/started the erasure of tenant {tenant}",
	"admin.update.accept":     "vote/voted for update {release.manifest.version}",
	"admin.update.enroll":     "vote/voted to enroll update approver {admin}",
	"system.update.accepted":  "update {version} was accepted",
	"system.update.enrolled":  "update approver {admin} was enrolled",
	"channel.set":             "set/set channel {name}, type {type}",
	"channel.remove":          "remove/removed channel {name}",

	// phraseOf completes these.
	"oversight.stop":  "set/set the kill switch of",
	"approval.vote":   "decide/decided",
	"approval.decide": "decide/decided",
}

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
	phrase := phrases[kind]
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
	case kind == oversight.Request && detail["request"] == uint64(0):
		return "request/requested to {action.operation} {action.resource}, allowed without approval"
	case kind == oversight.Request && detail["claimed"] != nil:
		return "request/requested to {action.operation} {action.resource}, allowed without approval, request {detail.request}"
	case kind == ledger.KindTenantRestored && body["stopped"] == true:
		return phrase + ", the kill switch of the whole tenant is set"
	case kind == oversight.Away && body["until"] == nil:
		return "end/ended the absence of {human}"
	case kind == registry.KindRevoke && body["key"] != nil:
		return strings.Replace(phrase, "identity", "key {key} of identity", 1)
	case kind == ledger.KindTenantStrict && body["strict"] == true:
		return "turn/turned strict mode on"
	case kind == ledger.KindTenantDelegate && body["delegated"] == true:
		return "turn/turned delegated administration on"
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
	if _, ok := phrases[leaf.Kind]; !ok {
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

var (
	verbs       = regexp.MustCompile(`^(\w+)/(\w+)`)
	placeholder = regexp.MustCompile(`\{[\w.]+\}`)
	plainWord   = regexp.MustCompile(`^[\w./:@*+-]{1,64}$`)
)

// fill replaces the fields of a phrase. It returns "" if the first part lacks one.
func fill(phrase string, past bool, body, detail object) string {
	tense := "$1"
	if past {
		tense = "$2"
	}
	var parts []string
	for i, part := range strings.Split(verbs.ReplaceAllString(phrase, tense), ", ") {
		complete := true
		part = placeholder.ReplaceAllStringFunc(part, func(path string) string {
			path, from := strings.Trim(path, "{}"), body
			if rest, ok := strings.CutPrefix(path, "detail."); ok {
				path, from = rest, detail
			}
			v := lookup(from, path)
			complete = complete && v != nil
			return word(v)
		})
		if complete {
			parts = append(parts, part)
		} else if i == 0 {
			return ""
		}
	}
	return clip(strings.Join(parts, ", "))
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
	if plainWord.MatchString(s) {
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
