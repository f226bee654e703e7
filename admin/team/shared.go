package team

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
)

// Chain is the chain of the shared rules. It asks the approvers of the requester's team.
const Chain = "team-approvers"

const chainText = "- {name: " + Chain + ", min_assurance: session, max_standing: 7d, steps: [{team: true, approve: 1, timeout: 1h, remind: 15m}]}\n"

// sharing adds the engineering rules to a policy, limited to the teams that enforce, and removes the
// teams' copies of them. It changes no rule that the company wrote or edited.
type sharing struct {
	rules  rules
	chains []policy.Chain
	copied []Copied

	added, extended, removed   []string // IDs of rules
	exempted, written, dropped []string // IDs of rules that now skip runs, and of generated rules
	updated                    []string // IDs of rules that now have the starter's current form
	addedChain                 bool
	kept                       []string // sentences about the company's edits
	lists                      []string // the changes of the teams' lists
}

// isShared reports whether a policy has had the shared rules added. From then on they are the
// company's, which may edit or delete any of them.
func isShared(published *policy.Source) bool {
	_, list := starter()
	var chains []policy.Chain
	_ = yamlfile.DecodeConfig([]byte(published.Chains), &chains) // share reports the error
	return chainIndex(chains, Chain) >= 0 || slices.ContainsFunc(splitRules(published.Soft), func(r rule) bool {
		return list.index(r.id) >= 0 && strings.Contains(r.formatted, callerteam.EnforceCondition)
	})
}

// share returns a policy with the shared rules.
func share(published *policy.Source, copied []Copied) (*policy.Source, *sharing, error) {
	s := &sharing{rules: splitRules(published.Soft), copied: copied}
	if err := yamlfile.DecodeConfig([]byte(published.Chains), &s.chains); err != nil {
		return nil, nil, err
	}
	base, list := starter()
	var added string
	for _, r := range list {
		if text := s.shareRule(r); text != "" {
			added, s.added = added+"\n"+strings.TrimLeft(text, "\n")+"\n", append(s.added, r.id)
		}
	}
	next := *published
	if next.Soft = strings.Trim(s.rules.String(), "\n"); next.Soft != "" {
		next.Soft += "\n"
	}
	next.Soft = strings.TrimLeft(next.Soft+added, "\n")
	// Rules about models and servers are settings, so the hard rules still count as unedited.
	hard, models := policy.SplitModelRules(published.Hard)
	lists := slices.DeleteFunc(splitRules(hard), func(r rule) bool { return !isListRule(r) })
	if rest := slices.DeleteFunc(splitRules(hard), isListRule); strings.TrimSpace(rest.String()) == strings.TrimSpace(authz.DefaultHard) {
		next.Hard = splitRules(base.Hard + models).with(lists).String()
	}
	var err error
	next.Chains, err = s.shareChains(next.Soft)
	return &next, s, err
}

// shareRule updates the policy's own forms of a starter rule. It returns the text to add, if any.
func (s *sharing) shareRule(r rule) string {
	condition := callerteam.EnforceCondition
	i := s.rules.index(r.id)
	switch {
	case i >= 0 && s.listsCopiedTeams(s.rules[i]):
		// All teams shared this rule already, so its edits stay.
		text := s.rules[i].text
		at := accountList.FindStringIndex(text)
		s.rules[i], s.extended = parseRule(text[:at[0]]+condition+text[at[1]:]), append(s.extended, r.id)
		return ""
	case i >= 0:
		s.kept = append(s.kept, fmt.Sprintf("the policy has its own rule %s, which stays in place of the shared one", r.id))
		return ""
	case !r.asksSecondPerson() && len(s.copied) > 0:
		s.kept = append(s.kept, fmt.Sprintf("the rule %s was deleted, and stays so", r.id))
		return ""
	}
	if edited := s.removeCopies(r); len(edited) > 0 {
		condition += "\nunless { " + listAccounts(edited...) + " }"
	}
	return r.asking(Chain).restricted(condition).text
}

func (s *sharing) listsCopiedTeams(r rule) bool {
	listed := r.listedAccounts()
	return len(listed) > 0 && len(listed) == len(s.copied) && accountList.MatchString(r.text) &&
		!slices.ContainsFunc(s.copied, func(c Copied) bool { return !slices.Contains(listed, c.Account) })
}

// removeCopies removes the unedited copies of a starter rule, and returns the other teams.
func (s *sharing) removeCopies(r rule) (edited []Copied) {
	for _, team := range s.copied {
		want := team.copyOf(r)
		switch i := s.rules.index(want.id); {
		case i < 0:
			s.kept = append(s.kept, fmt.Sprintf("the rule %s was deleted, so the shared rule %s leaves that team out", want.id, r.id))
		case s.rules[i].formatted != want.formatted || !s.hasUneditedChain(team):
			s.kept = append(s.kept, fmt.Sprintf("the rule %s or its chain was edited, so it stays in place of the shared rule %s", want.id, r.id))
		default:
			s.rules, s.removed = slices.Delete(s.rules, i, i+1), append(s.removed, want.id)
			continue
		}
		edited = append(edited, team)
	}
	return edited
}

func (s *sharing) hasUneditedChain(team Copied) bool {
	i := chainIndex(s.chains, team.chain())
	original, err := policy.ParseChains([]byte(team.chainText()), nhi.ParseID)
	if i < 0 || err != nil {
		return false
	}
	published, err := s.chains[i].Resolve(nhi.ParseID)
	if err != nil {
		return false
	}
	have, haveErr := kind.EncodeChains([]kind.Chain{published})
	want, wantErr := kind.EncodeChains(original)
	return haveErr == nil && wantErr == nil && bytes.Equal(have, want)
}

// shareChains adds Chain, and removes the teams' unedited chains that no rule names any more.
func (s *sharing) shareChains(soft string) (string, error) {
	engine, err := authz.Compile(authz.Bundle{Hard: []byte(authz.DefaultHard), Soft: []byte(soft)})
	if err != nil {
		return "", err
	}
	for _, team := range s.copied {
		if s.hasUneditedChain(team) && !slices.Contains(engine.Chains(), team.chain()) {
			i := chainIndex(s.chains, team.chain())
			s.chains = slices.Delete(s.chains, i, i+1)
		}
	}
	var shared []policy.Chain
	if err := yamlfile.DecodeConfig([]byte(chainText), &shared); err != nil {
		return "", err
	}
	shared[0].Steps[0].Deny = 1
	s.addedChain = true
	text, err := yamlfile.MarshalConfig(append(s.chains, shared...))
	return string(text), err
}

func chainIndex(chains []policy.Chain, name string) int {
	return slices.IndexFunc(chains, func(c policy.Chain) bool { return c.Name == name })
}
