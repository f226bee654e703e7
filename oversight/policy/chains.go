// Package policy reads policy files, explains decisions and runs policy tests.
package policy

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Chain is an approval chain as a chain file defines it. Humans are names or IDs.
type Chain struct {
	Name         string   `yaml:"name"`
	MinAssurance string   `yaml:"min_assurance,omitempty"`
	Channels     []string `yaml:"channels,omitempty,flow"`
	BreakGlass   []string `yaml:"break_glass,omitempty,flow"`
	MaxStanding  Duration `yaml:"max_standing,omitempty"`
	Hold         Duration `yaml:"hold,omitempty"`
	Steps        []Step   `yaml:"steps"`
}

// Step is one step of a Chain.
type Step struct {
	Team     bool     `yaml:"team,omitempty"` // ask the approvers of the requester's team
	Eligible []string `yaml:"eligible,omitempty,flow"`
	Groups   []string `yaml:"groups,omitempty,flow"`
	Approve  uint32   `yaml:"approve"`
	Deny     uint32   `yaml:"deny"` // default 1
	Timeout  Duration `yaml:"timeout"`
	Remind   Duration `yaml:"remind,omitempty"`
}

// Resolver returns the identity that a name or ID refers to.
type Resolver func(text string) (nhi.ID, error)

// PlaceholderID is a Resolver that needs no cluster. It gives each name a distinct ID.
func PlaceholderID(text string) (nhi.ID, error) {
	if id, err := nhi.ParseID(text); err == nil {
		return id, nil
	}
	sum := sha256.Sum256([]byte(text))
	return nhi.ID(sum[:]), nil
}

// ParseChains parses a chain file and resolves the humans in it.
func ParseChains(text []byte, resolve Resolver) ([]kind.Chain, error) {
	var file []Chain
	if err := yamlfile.DecodeConfig(text, &file, yamlfile.Name("groups")); err != nil {
		return nil, err
	}
	chains := make([]kind.Chain, len(file))
	for i, c := range file {
		var err error
		if chains[i], err = c.Resolve(resolve); err != nil {
			return nil, fmt.Errorf("chain %q: %w", c.Name, err)
		}
	}
	return chains, nil
}

// Resolve converts a chain to the form that is published.
func (c Chain) Resolve(resolve Resolver) (out kind.Chain, err error) {
	out = kind.Chain{Name: c.Name, Hold: int64(c.Hold), Channels: c.Channels, MaxStanding: int64(c.MaxStanding)}
	var known bool
	if out.MinAssurance, known = kind.ParseAssurance(c.MinAssurance); !known && c.MinAssurance != "" {
		return out, fmt.Errorf("min_assurance %q is not webhook, email, slack, session, passkey or key", c.MinAssurance)
	}
	if out.BreakGlass, err = resolveAll(c.BreakGlass, resolve); err != nil {
		return out, err
	}
	for i, s := range c.Steps {
		if s.Timeout == 0 {
			return out, fmt.Errorf("step %d: timeout is required and must be from 1s to 30d", i+1)
		}
		eligible, err := resolveAll(s.Eligible, resolve)
		if err != nil {
			return out, err
		}
		if s.Team && len(s.Eligible)+len(s.Groups) > 0 {
			return out, fmt.Errorf("step %d: team cannot be combined with eligible or groups; "+
				"ask those in another step", i+1)
		}
		if s.Team {
			s.Groups = []string{kind.TeamGroup}
		}
		out.Steps = append(out.Steps, kind.Step{
			Eligible: eligible, Groups: s.Groups, Team: kind.IsTeamStep(s.Groups, len(eligible)),
			Approve: s.Approve, Deny: cmp.Or(s.Deny, 1), Timeout: int64(s.Timeout), Remind: int64(s.Remind),
		})
	}
	return out, nil
}

// withTeam replaces the reserved group of a published team step with the key that files use.
func (s Step) withTeam() Step {
	if kind.IsTeamStep(s.Groups, len(s.Eligible)) {
		s.Team, s.Groups = true, nil
	}
	return s
}

func resolveAll(texts []string, resolve Resolver) ([]nhi.ID, error) {
	var ids []nhi.ID
	for _, text := range texts {
		id, err := resolve(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// ChainOf converts a chain from the API.
func ChainOf(p *cretov1.Chain) Chain {
	c := Chain{
		Name: p.GetName(), MinAssurance: p.GetMinAssurance(), Channels: p.GetChannels(), BreakGlass: idTexts(p.GetBreakGlass()),
		MaxStanding: Duration(p.GetMaxStandingNs()), Hold: Duration(p.GetHoldNs()),
	}
	for _, s := range p.GetSteps() {
		c.Steps = append(c.Steps, Step{
			Eligible: idTexts(s.GetEligible()), Groups: s.GetGroups(), Approve: s.GetApprove(), Deny: s.GetDeny(),
			Timeout: Duration(s.GetTimeoutNs()), Remind: Duration(s.GetRemindNs()),
		}.withTeam())
	}
	return c
}

// FormatChains returns chains from the API as a chain file.
func FormatChains(chains []*cretov1.Chain) (string, error) {
	file := make([]Chain, len(chains))
	for i, c := range chains {
		file[i] = ChainOf(c)
	}
	return formatYAML(file)
}

// chainFile converts a published chain to its form in a file. label names a human.
func chainFile(c kind.Chain, label func(nhi.ID) string) Chain {
	labels := func(ids []nhi.ID) (texts []string) {
		for _, id := range ids {
			texts = append(texts, label(id))
		}
		return texts
	}
	out := Chain{Name: c.Name, Channels: c.Channels, BreakGlass: labels(c.BreakGlass), MaxStanding: Duration(c.MaxStanding), Hold: Duration(c.Hold)}
	if c.MinAssurance != 0 {
		out.MinAssurance = c.MinAssurance.String()
	}
	for _, s := range c.Steps {
		out.Steps = append(out.Steps, Step{
			Eligible: labels(s.Eligible), Groups: s.Groups, Approve: s.Approve, Deny: s.Deny, Timeout: Duration(s.Timeout), Remind: Duration(s.Remind),
		}.withTeam())
	}
	return out
}

func formatYAML(file any) (string, error) {
	text, err := yamlfile.MarshalConfig(file)
	return string(text), err
}

func idTexts(ids [][]byte) []string {
	texts := make([]string, len(ids))
	for i, b := range ids {
		texts[i] = names.ToID(b).String()
	}
	return texts
}
