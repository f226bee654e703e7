package approvalapi

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/mask"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// Summary says in one sentence what a request's action does.
func (s *State) Summary(a *oversight.Approval) display.Summary {
	return display.Summarize(s.Displayed(a))
}

// Totals returns the running totals that the rules of an unclaimed request read.
func (s *State) Totals(a *oversight.Approval) (totals []display.Total) {
	for _, t := range oversight.RequestTotals(s.View, a) {
		if total, read := display.DescribeTotal(s.Displayed(a), &t.Total, t.Value); read {
			totals = append(totals, total)
		}
	}
	return totals
}

// Displayed returns a request with the names and declarations that its summary needs.
func (s *State) Displayed(a *oversight.Approval) display.Request {
	r := display.Request{Agent: s.Name(a.Agent), Operation: a.Action.Operation, Resource: a.Action.Resource, Rules: s.rules(a), Memory: s.memory(a)}
	r.Parameters, r.Scaled = s.Arguments(a.ID, &a.Action), budgets.Meters(s.View).Scaled
	switch r.Operation {
	case sandboxkind.ActionPush, sandboxkind.ActionPullRequest, sandboxkind.ActionCommand, sandboxkind.ActionTask, sandboxkind.ActionResult:
		r.InRun = s.RunOf(a.ID) != 0
	}
	if text, ok := strings.CutPrefix(r.Resource, "account:"); ok {
		if id, err := nhi.ParseID(text); err == nil {
			r.OwnAccount = id == a.Account
			if account, ok := meter.LookupAccount(s.View, id); ok && id != s.Tenant().ID {
				r.Account = s.AccountName(account)
			}
		}
	}
	return r
}

// Name returns an identity's name, or its ID.
func (s *State) Name(id nhi.ID) string {
	text := s.mention(id)
	if name := s.names[text]; name != "" {
		return name
	}
	return text
}

// Reason returns the unverified reason that the agent gave for a request, with masks.
func (s *State) Reason(a *oversight.Approval) string {
	return string(mask.Arguments([]byte(s.text(a.ID, a.Reasoning))).Data)
}

func (s *State) memory(a *oversight.Approval) (references []string) {
	digest := a.Memory
	if digest == (nhi.Digest{}) && a.Allowed && strings.HasPrefix(a.Action.Operation, "tool.") { // its row leaves the digest out
		if leaf, ok := s.Leaf(a.ID); ok {
			named := []nhi.Digest{a.Action.Arguments, a.Reasoning, a.Checkpoint}
			if i := slices.IndexFunc(leaf.Addenda, func(d nhi.Digest) bool { return !slices.Contains(named, d) }); i >= 0 {
				digest = leaf.Addenda[i]
			}
		}
	}
	if text := s.text(a.ID, digest); text != "" && json.Unmarshal([]byte(text), &references) != nil {
		return []string{text}
	}
	return references
}

// policySet names the hard or the soft rules of a publication.
type policySet struct {
	index uint64
	hard  bool
}

// rules returns the rules that matched a request. It parses each set once.
func (s *State) rules(a *oversight.Approval) (rules []display.Rule) {
	set := policySet{a.PolicyIndex, a.Allowed}
	if s.ruleTexts == nil {
		s.ruleTexts = make(map[policySet]map[string]string)
	}
	if s.ruleTexts[set] == nil {
		policy := oversight.SoftPolicy
		if set.hard {
			policy = oversight.HardPolicy
		}
		s.ruleTexts[set] = authz.PolicyTexts([]byte(policy(s.View, set.index)))
	}
	for _, id := range a.Policies {
		rules = append(rules, display.Rule{ID: id, Text: s.ruleTexts[set][id]})
	}
	return rules
}

// reasonOf returns a rule's @reason, or "".
func reasonOf(rule display.Rule) string {
	if !strings.Contains(rule.Text, "@reason") {
		return ""
	}
	return authz.PolicyReasons([]byte(rule.Text))[rule.ID]
}
