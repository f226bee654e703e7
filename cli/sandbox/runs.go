package sandbox

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// runRow is a run with its task and result.
type runRow struct {
	ID          cmdenv.Count   `json:"id"`
	State       string         `json:"state"`
	Created     cmdenv.Instant `json:"created"`
	Task        untrusted      `json:"task"`
	Branches    branchList     `json:"branches"`
	PullRequest untrusted      `json:"pull_request"`
	Cost        runCost        `json:"cost"` // empty if the ledger has not counted it
	Unresolved  string         `json:"unresolved_cost,omitempty" table:"-"`
	Budget      string         `json:"budget,omitempty" table:"-"`
	Agent       string         `json:"agent" table:"-"`
	Starters    []string       `json:"starters,omitempty" table:"-"`
	StoppedBy   string         `json:"stopped_by,omitempty" table:"-"`
	Command     string         `json:"command,omitempty" table:"-"`
	Sources     []string       `json:"sources,omitempty" table:"-"` // URLs
	Undelivered []string       `json:"undelivered,omitempty" table:"-"`
	Partial     bool           `json:"branches_partial,omitempty" table:"-"`
}

// runCost is the settled cost in JSON. Tables add the unresolved cost.
type runCost struct{ settled, unresolved string }

func (c runCost) MarshalJSON() ([]byte, error) { return json.Marshal(c.settled) }

func (c runCost) String() string { return unresolved.Qualify(c.settled, c.unresolved) }

type branchList []string

func (b branchList) String() string { return display.Line(strings.Join(b, ",")) }

func (r runRow) QuietID() string { return r.ID.String() }

func runRowOf(p *cretov1.Run) runRow {
	session := p.GetSandbox().GetSession()
	return runRow{
		ID: cmdenv.Count(p.GetSandbox().GetClaim()), State: p.GetState(), Created: cmdenv.InstantNs(session.GetCreatedNs()),
		Task: untrusted(approvalapi.TaskTitle(p.GetTask())), Branches: append(branchList{}, p.GetBranches()...), PullRequest: untrusted(p.GetPullRequest()),
		Cost: runCost{session.GetRun().GetCost(), session.GetRun().GetUnresolvedCost()}, Unresolved: session.GetRun().GetUnresolvedCost(),
		Budget: session.GetRun().GetBudget(), Agent: cmdenv.IDOf(p.GetSandbox().GetAgent()),
		Command: p.GetTask().GetCommand(), Sources: cmdenv.Map(p.GetTask().GetSources(), (*cretov1.RunSource).GetUrl),
		Undelivered: p.GetUndelivered(), Partial: p.GetPartial(), Starters: p.GetStarters(), StoppedBy: p.GetStoppedBy(),
	}
}

// noteRun says what a table of runs cannot show.
func noteRun(env *cmdenv.Env, p *cretov1.Run) {
	for _, text := range p.GetUndelivered() {
		env.Infof("run %d: %s", p.GetSandbox().GetClaim(), display.Line(text))
	}
	if person := p.GetStoppedBy(); person != "" {
		env.Infof("run %d: stopped by %s", p.GetSandbox().GetClaim(), display.Line(person))
	}
	if p.GetWaiting() {
		env.Infof("run %d: a request is waiting for approval", p.GetSandbox().GetClaim())
	}
	if p.GetPartial() {
		env.Infof("run %d: only its latest actions were searched for branches", p.GetSandbox().GetClaim())
	}
}

func newRunsCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "runs", Short: "List runs with their task, branch, pull request and cost", Args: cmdenv.NoArgs,
		Long: `List the runs of "creto run --sandbox", newest first. A login shows those of your agent, of your
workloads, and of CI jobs that you started. A role that reads sandboxes shows all.`,
		Example: "  creto sandbox runs --limit 5",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				var runs []*cretov1.Run
				var omitted uint32
				err := cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]runRow, string, error) {
					r, err := cretov1.NewRunServiceClient(cl).ListRuns(ctx, &cretov1.ListRunsRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					runs = append(runs, r.GetRuns()...)
					omitted += r.GetOmittedAttempts()
					return cmdenv.Map(r.GetRuns(), runRowOf), r.GetNextCursor(), err
				})
				for _, run := range runs {
					noteRun(env, run)
				}
				if omitted > 0 {
					env.Infof("attempts left out because they found no free place: %d", omitted)
				}
				return err
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 25, "maximum number of results; 0 lists all")
	return c
}

// viewOfRun is sandboxOf with a run's task and result.
func viewOfRun(env *cmdenv.Env, box *cretov1.Sandbox, run *cretov1.Run) sandboxView {
	v := sandboxOf(box)
	if run != nil {
		v.Run = new(runRowOf(run))
		noteRun(env, run)
	}
	return v
}

// stopRun stops a run for the person of a login.
func stopRun(ctx context.Context, a *agentClient, id uint64) error {
	r, err := cretov1.NewRunServiceClient(a.conn).StopRun(ctx, &cretov1.StopRunRequest{Tenant: a.tenant[:], Claim: id})
	if err != nil {
		return err
	}
	return printSandbox(a.env, viewOfRun(a.env, r.GetRun().GetSandbox(), r.GetRun()))
}
