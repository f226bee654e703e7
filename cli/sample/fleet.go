package sample

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/meter/budgets"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// teams have a monthly budget in USD. Each has a manager, TEAM-lead, and an engineer, TEAM-engineer.
var teams = []struct {
	name   string
	budget int
}{{"platform", 150}, {"support", 75}, {"research", 45}, {"finance", 30}}

type agent struct {
	name, team, model, budget string
	calls                     int  // in each shift of a working day
	batch                     bool // it also works on weekends
}

// evalRunner exhausts its budget today, and makes the research team spend too fast.
var evalRunner = agent{"eval-runner", "research", "claude-opus-4-5", "6USD/day", 3, true}

var coder = agent{"coder", "platform", "claude-sonnet-4-5", "20USD/day", 4, false}

var fleet = []agent{
	coder,
	{"code-reviewer", "platform", "claude-opus-4-5", "10USD/day", 1, false},
	{"log-summarizer", "platform", "gpt-4o-mini", "1USD/day", 1, true},
	{"support-agent", "support", "gpt-4o", "5USD/day", 3, false},
	{"ticket-router", "support", "claude-haiku-4-5", "", 1, true},
	evalRunner,
	{"paper-reader", "research", "claude-sonnet-4-5", "", 2, true},
	{"payments", "finance", "gpt-4o", "3USD/day", 1, false},
	{"invoice-reader", "finance", "claude-haiku-4-5", "", 1, false},
}

const scope = "inference.*,usage,quota.reserve,quota.close,quota.raise,pay,sql,tool.*:*"

// createTeams starts the budgets' month with the week, so that they look the same on every date.
func (w *week) createTeams() {
	options := fmt.Sprintf(" --anchor %d", w.start.Day())
	for _, percent := range budgets.DefaultThresholds() {
		options += fmt.Sprintf(" --threshold %d", percent)
	}
	for _, team := range teams {
		account := w.id(w.do("account create -q --name " + team.name))
		w.do(fmt.Sprintf("budget set %s %dUSD/month%s", team.name, team.budget, options))
		manager := w.id(w.do("identity create -q --type human --plain --name " + team.name + "-lead"))
		w.do("identity create --type human --plain --name " + team.name + "-engineer")
		w.step(func() error {
			body, err := (&kind.ManagersBody{Account: account, Managers: []nhi.ID{manager}}).Encode()
			if err == nil {
				_, err = w.Authority.Do(w.ctx, kind.SetManagers, body)
			}
			return err
		})
	}
}

func (w *week) id(text string) (id nhi.ID) {
	w.step(func() (err error) {
		id, err = nhi.ParseID(text)
		return err
	})
	return id
}

func (w *week) createAgents() {
	for _, a := range fleet {
		command := fmt.Sprintf("agent create %s --account %s --as %[2]s-engineer --scope %s", a.name, a.team, scope)
		if a.budget != "" {
			command += " --budget " + a.budget
		}
		w.do(command)
		w.keys[a.name] = w.do("agent env --api -q " + a.name)
	}
	w.do("agent create migration-bot --account platform --as platform-engineer --ttl 200h") // long enough to be reported as expiring
	w.step(func() error { return os.CopyFS(w.Dir, policyFiles) })
	w.do("policy publish --dir", filepath.Join(w.Dir, "policy"))
}
