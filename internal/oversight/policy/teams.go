package policy

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// Team is an account whose agents' calls a group approves.
type Team struct {
	Name    string
	Account nhi.ID
	Group   string
}

var plainName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,32}$`)

// ForTeams returns the engineering starter for only the agents below some teams' accounts. Each team
// gets its own chain, and its own copy of the rules that need a second person.
func ForTeams(teams []Team) *Source {
	hard, soft := engineeringRules()
	s := &Source{Hard: hard, HardName: HardFile, SoftName: SoftFile, ChainsName: ChainsFile}
	if len(teams) == 0 {
		return s
	}
	restrict := func(rule string, accounts ...string) string {
		return strings.Replace(rule, ", resource)\n", ", resource)\nwhen { resource in ["+strings.Join(accounts, ", ")+"] }\n", 1)
	}
	const secondPerson = "\")\n@oversight(\"tools\")"
	var accounts []string
	rules := strings.SplitAfter(soft, ";\n\n")
	for _, team := range teams {
		name, account := team.Name, fmt.Sprintf("Account::%q", team.Account)
		if !plainName.MatchString(name) {
			name = team.Account.String()
		}
		accounts = append(accounts, account)
		s.Chains += fmt.Sprintf("- {name: tools-%s, min_assurance: session, max_standing: 7d, steps: [{groups: [%q], approve: 1, timeout: 1h, remind: 15m}]}\n", name, team.Group)
		for _, rule := range rules {
			if strings.Contains(rule, secondPerson) {
				s.Soft += restrict(strings.Replace(rule[strings.Index(rule, "@id("):], secondPerson, "-"+name+"\")\n@oversight(\"tools-"+name+"\")", 1), account)
			}
		}
	}
	for _, rule := range rules {
		if !strings.Contains(rule, secondPerson) {
			s.Soft += restrict(rule, accounts...)
		}
	}
	return s
}
