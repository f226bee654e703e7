package team

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
)

// Copied is a team that has its own chain, and its own copies of the rules that ask a second person.
// Release 0.5 wrote such policies, and setup migrates them to shared rules.
type Copied struct {
	Name    string
	Account nhi.ID
	Group   string // whose members approve
}

var (
	plainName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,32}$`)
	// accountList matches the result of listAccounts in any layout.
	accountList = regexp.MustCompile(`when\s*\{\s*resource\s+in\s*\[([^\]]*)\]\s*\}`)
	accountID   = regexp.MustCompile(`Account::"(\w+)"`)
)

func listAccounts(teams ...Copied) string {
	var accounts []string
	for _, team := range teams {
		accounts = append(accounts, fmt.Sprintf("Account::%q", team.Account))
	}
	return "resource in [" + strings.Join(accounts, ", ") + "]"
}

// listedAccounts returns the accounts of a rule's first condition that only lists accounts.
func (r rule) listedAccounts() (accounts []nhi.ID) {
	for _, match := range accountID.FindAllStringSubmatch(accountList.FindString(r.formatted), -1) {
		if id, err := nhi.ParseID(match[1]); err == nil {
			accounts = append(accounts, id)
		}
	}
	return accounts
}

// suffix ends the names of the team's rules and chain.
func (c Copied) suffix() string {
	if !plainName.MatchString(c.Name) {
		return "-" + c.Account.String()
	}
	return "-" + c.Name
}

func (c Copied) chain() string { return starterChain + c.suffix() }

func (c Copied) chainText() string {
	return fmt.Sprintf("- {name: %s, min_assurance: session, max_standing: 7d, steps: [{groups: [%q], approve: 1, timeout: 1h, remind: 15m}]}\n",
		c.chain(), c.Group)
}

func (c Copied) record() Record { return NewRecord(callerteam.Enforce, nil, nil, c.Group) }

// copyOf returns the team's copy of a starter rule, which has no comments.
func (c Copied) copyOf(r rule) rule {
	_, rest, _ := strings.Cut(r.text, fmt.Sprintf("@id(%q)", r.id))
	renamed := rule{text: fmt.Sprintf("@id(%q)", r.id+c.suffix()) + rest}
	return renamed.asking(c.chain()).restricted("when { " + listAccounts(c) + " }")
}

// findCopied returns the teams that still have a copy in a policy, without their groups.
func findCopied(published rules) (teams []Copied) {
	_, list := starter()
	for _, r := range published {
		for _, original := range list {
			name, isCopy := strings.CutPrefix(r.id, original.id+"-")
			accounts := r.listedAccounts()
			if !isCopy || !original.asksSecondPerson() || len(accounts) != 1 {
				continue
			}
			team := Copied{Name: name, Account: accounts[0]}
			if strings.Contains(r.formatted, asks(team.chain())) && !slices.Contains(teams, team) {
				teams = append(teams, team)
			}
		}
	}
	return teams
}
