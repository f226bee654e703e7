package offline

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/lostevents"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/server/datadir"
)

// ChecklistFile is the Checklist, as text, in a directory that PrepareRestore has made.
const ChecklistFile = "checklist.txt"

// Checklist is the state of a backup that the lost part of the log may have changed.
type Checklist struct {
	Cutoff  time.Time     `json:"cutoff"` // the backup's last commit time
	Level   uint32        `json:"active_level"`
	Tenants []TenantCheck `json:"tenants"` // only those with something to check

	Lost *lostevents.Report `json:"lost,omitempty"` // what the archive has after Cutoff
}

// TenantCheck is one tenant's part of a Checklist.
type TenantCheck struct {
	Tenant         string          `json:"tenant"`
	Requests       []RequestCheck  `json:"requests,omitempty"` // approved, pending and claimed
	StandingGrants []StandingCheck `json:"standing_grants,omitempty"`
	Budgets        []BudgetCheck   `json:"budgets,omitempty"`
	Totals         []TotalCheck    `json:"running_totals,omitempty"`
	Calls          []CallCheck     `json:"open_calls,omitempty"`
	KillSwitches   []string        `json:"kill_switches,omitempty"` // agent IDs, or "all"
	Problems       []string        `json:"problems,omitempty"`      // what could not be listed

	// Names has the names of the IDs above, as far as the backup's keyring gives them.
	Names map[string]string `json:"names,omitempty"`
}

// RequestCheck is an approval request that had not ended.
type RequestCheck struct {
	ID        uint64 `json:"request_id"`
	State     string `json:"state"`
	Agent     string `json:"agent"`
	Operation string `json:"operation"`
	Resource  string `json:"resource"`
	Votes     int    `json:"votes"` // that counted
}

// StandingCheck is a standing grant with uses left.
type StandingCheck struct {
	ID        uint64 `json:"grant_id"`
	Approver  string `json:"approver"`
	Agent     string `json:"agent"`
	Operation string `json:"operation"`
	Resource  string `json:"resource"`
	Uses      uint32 `json:"uses"`
	Used      uint32 `json:"used"`
	Always    bool   `json:"always,omitempty"` // for all agents of Approver, without a limit
	Command   string `json:"command,omitempty"`
}

// BudgetCheck is an account's money budget in the period of the cutoff.
type BudgetCheck struct {
	Account string `json:"account"`
	Period  string `json:"period"`
	Limit   string `json:"limit"`
	Spent   string `json:"spent"`
	Held    string `json:"held"`
}

// TotalCheck is a running total that the tenant's policy declares.
type TotalCheck struct {
	Name  string `json:"name"`
	Reset bool   `json:"starts_at_zero"` // it has groups, and the restored state has no key for them
}

// CallCheck is a model call that was reserved and not settled.
type CallCheck struct {
	ID         uint64 `json:"call_id"`
	Agent      string `json:"agent"`
	Deployment string `json:"deployment"`
}

// save writes ChecklistFile.
func (c *Checklist) save(dir string, stopped bool) error {
	return datadir.CreateFile(filepath.Join(dir, ChecklistFile), []byte(c.Text(stopped)), 0o600)
}

// readChecklist reads the checklist of a restored state.
func readChecklist(snap *ledger.Snapshot, keys keyring.KEK) (*Checklist, error) {
	c := &Checklist{Cutoff: time.Unix(0, snap.Time()).UTC(), Level: snap.Active(), Tenants: []TenantCheck{}}
	tenants, err := snap.Tenants(ledger.SystemSlot, math.MaxInt)
	if err != nil {
		return nil, err
	}
	for _, tenant := range tenants {
		v, err := snap.View(tenant)
		if err != nil {
			return nil, err
		}
		t := TenantCheck{Tenant: tenant.ID.String()}
		err = ledger.Guard(func() error {
			t.addApprovals(v)
			t.addTotals(v)
			t.addSpend(v, snap.Time())
			t.addNames(lostevents.NewNames(snap, v, keys))
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read tenant %s: %w", tenant.ID, err)
		}
		if len(t.Requests)+len(t.StandingGrants)+len(t.Budgets)+len(t.Totals)+len(t.Calls)+len(t.KillSwitches)+len(t.Problems) > 0 {
			c.Tenants = append(c.Tenants, t)
		}
	}
	return c, nil
}

func (t *TenantCheck) addApprovals(v ledger.View) {
	for _, state := range []kind.State{kind.StateApproved, kind.StatePending, kind.StateClaimed} {
		for q := (oversight.ListQuery{State: state, Limit: 1000}); ; {
			var page []*oversight.Approval
			page, q.Before = oversight.ListApprovals(v, q)
			for _, a := range page {
				counted := slices.DeleteFunc(a.Votes, func(vote oversight.Vote) bool { return !vote.Counted || vote.Withdrawn != 0 })
				t.Requests = append(t.Requests, RequestCheck{a.ID, state.String(), a.Agent.String(), a.Action.Operation, a.Action.Resource, len(counted)})
			}
			if q.Before == 0 {
				break
			}
		}
	}
	for _, g := range oversight.StandingGrants(v, nhi.ID{}, math.MaxInt) {
		t.StandingGrants = append(t.StandingGrants, StandingCheck{
			g.ID, g.Human.String(), g.Terms.Agent.String(), g.Terms.Operation, g.Terms.Resource, g.Terms.Uses, g.Used, g.Terms.Always, g.Terms.Command,
		})
	}
	for _, stop := range oversight.Stops(v, math.MaxInt) {
		agent := stop.Agent.String()
		if stop.Agent.IsZero() {
			agent = "all"
		}
		t.KillSwitches = append(t.KillSwitches, agent)
	}
}

func (t *TenantCheck) addNames(names *lostevents.Names) {
	t.Names = make(map[string]string)
	add := func(lookup func(nhi.ID) (string, bool), texts ...string) {
		for _, text := range texts {
			id, _ := nhi.ParseID(text) // "all" has no name
			if name, _ := lookup(id); name != "" {
				t.Names[text] = name
			}
		}
	}
	for _, r := range t.Requests {
		add(names.Identity, r.Agent)
	}
	for _, g := range t.StandingGrants {
		add(names.Identity, g.Agent, g.Approver)
	}
	for _, b := range t.Budgets {
		add(names.Account, b.Account)
	}
	for _, c := range t.Calls {
		add(names.Identity, c.Agent)
	}
	add(names.Identity, t.KillSwitches...)
}

func (t *TenantCheck) addTotals(v ledger.View) {
	totals, err := kind.DecodeTotals(oversight.CurrentPolicy(v).Bundle.Totals)
	if err != nil {
		t.Problems = append(t.Problems, fmt.Sprintf("cannot list the running totals: %v", err))
	}
	secret, _ := ledger.SealedSecret(v) // nil also if its record key is missing
	for i := range totals {
		t.Totals = append(t.Totals, TotalCheck{totals[i].Name, len(totals[i].GroupBy) > 0 && secret == nil})
	}
}

func (t *TenantCheck) addSpend(v ledger.View, at int64) {
	accounts, _ := meter.ListAccounts(v, nhi.ID{}, math.MaxInt)
	for _, account := range accounts {
		id := account.ID
		counters, err := meter.New().QueryQuota(v, id, "", nhi.LinkID{}, at)
		if err != nil {
			t.Problems = append(t.Problems, fmt.Sprintf("cannot list the budgets of account %s: %v", id, err))
		}
		for i := range counters {
			c := &counters[i]
			if currency, ok := money.Currency(c.Meter); ok && c.Account == id {
				t.Budgets = append(t.Budgets, BudgetCheck{
					id.String(), c.Proto().GetPeriod(), money.Format(c.Limit, currency), money.Format(c.Spent(), currency), money.Format(c.Open, currency),
				})
			}
		}
	}
	calls.EachCall(v, 0, func(id uint64, c *calls.Call) bool {
		t.Calls = append(t.Calls, CallCheck{id, c.Agent.String(), c.Reservation.Deployment})
		return true
	})
}
