package approvalapi

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/toolinput"
)

const (
	maxCommands = 32  // of one call that are named, or offered to its owner
	maxHistory  = 200 // requests that History reads
)

// parsedTools are those whose input policies can see, whatever one call's input is.
var parsedTools = strings.Fields("Bash PowerShell Monitor apply_patch Edit MultiEdit Write NotebookEdit Read Glob Grep LS view_image")

// callOf returns a request's exact arguments, and what a list or an owner could allow of it.
func (s *State) callOf(a *oversight.Approval) (call policy.Call, arguments []byte) {
	arguments = s.exactArguments(a.ID, &a.Action)
	switch name, isTool := strings.CutPrefix(a.Action.Operation, "tool."); {
	case strings.HasPrefix(a.Action.Operation, "mcp."):
		call.Tool = a.Action.Operation
	case isTool && a.Action.Erasable() && arguments != nil:
		d := toolinput.Describe(&authz.Request{Action: a.Action.Operation, Arguments: &authz.Arguments{JSON: arguments}})
		if d.Understood && len(d.Sets["commands"]) <= maxCommands && !revealsCredential(d.Sets["commands"], arguments) {
			call.Commands = d.Sets["commands"]
		}
		if !d.Understood && d.Sets != nil && len(d.Sets["commands"])+len(d.Sets["names"]) == 0 && !slices.Contains(parsedTools, name) {
			call.Tool = a.Action.Operation
		}
	}
	return call, arguments
}

// revealsCredential reports whether a command has a word that readers see masked, as `make --token X` does.
func revealsCredential(commands []string, arguments []byte) bool {
	c := mask.Arguments(arguments)
	isHidden := func(word string) bool { return !bytes.Contains(c.Data, []byte(word)) }
	return c.Credentials > 0 && slices.ContainsFunc(strings.Fields(strings.Join(commands, " ")), isHidden)
}

// Reason is why one rule matched a request.
type Reason struct {
	Rule     string
	Sentence string // with names in backquotes; it can hold the agent's text
	Call     policy.Call
}

// RuleSentence returns a rule's @reason as a sentence, or else a sentence that names the rule.
func RuleSentence(a *oversight.Approval, rule, reason string) string {
	switch first, size := utf8.DecodeRuneInString(reason); {
	case reason != "":
		return string(unicode.ToUpper(first)) + strings.TrimSuffix(reason[size:], ".") + "."
	case strings.HasPrefix(rule, authz.LinkPolicy("")):
		return "The agent's delegation requires approval for this operation."
	case a.Allowed:
		return "The rule `" + rule + "` permits this action."
	case !a.Owner.IsZero():
		return "The rule `" + rule + "` leaves this action to the agent's owner."
	}
	return "The rule `" + rule + "` requires approval for this action."
}

// Reasons explains each rule that matched a request.
func (s *State) Reasons(a *oversight.Approval) (reasons []Reason) {
	call, _ := s.callOf(a)
	for _, rule := range s.rules(a) {
		text := RuleSentence(a, rule.ID, reasonOf(rule))
		if missing, _ := policy.Unlisted(rule.Text, call); len(missing) == 1 && !a.Allowed {
			text += " `" + missing[0] + "` is not on the allowed list."
		} else if len(missing) > 1 && !a.Allowed {
			text += " `" + strings.Join(missing, "`, `") + "` are not on the allowed list."
		}
		reasons = append(reasons, Reason{rule.ID, text, call})
	}
	return reasons
}

// History counts the recent decisions on one call.
type History struct{ Scanned, Approved, Denied int }

// History compares a request with the newest others that involve a person, or with anybody's if the
// person is zero. From then on, the state skips large addenda as after BeginList.
func (s *State) History(a *oversight.Approval, person nhi.ID) (h History) {
	if a.Allowed {
		return h
	}
	identify := func(a *oversight.Approval) (unlisted []string, arguments []byte) {
		call, arguments := s.callOf(a)
		for _, rule := range s.rules(a) {
			missing, _ := policy.Unlisted(rule.Text, policy.Call{Commands: call.Commands})
			unlisted = append(unlisted, missing...)
		}
		return unlisted, arguments
	}
	unlisted, arguments := identify(a)
	s.reads.list = true
	list, _ := oversight.ListApprovals(s.View, oversight.ListQuery{Involving: person, Limit: maxHistory})
	for _, other := range list {
		if other.ID == a.ID {
			continue
		}
		h.Scanned++
		// The rules must be equal too, so that ordinary pushes do not vouch for a forced one.
		if other.Action.Operation != a.Action.Operation || !slices.Equal(other.Policies, a.Policies) {
			continue
		}
		switch u, args := identify(other); {
		case !slices.Equal(u, unlisted):
		case len(u) == 0 && (args == nil || !bytes.Equal(args, arguments) || other.Action.Resource != a.Action.Resource):
		case other.State == kind.StateDenied:
			h.Denied++
		case other.Prompted && other.State != kind.StateExecuted: // the owner's answer is unknown
		case other.Claim != 0 || other.State == kind.StateApproved || other.State == kind.StateLapsed:
			h.Approved++
		}
	}
	return h
}
