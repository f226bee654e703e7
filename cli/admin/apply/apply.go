package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/admin/manifest"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// changeView is one difference between files and ledger.
type changeView struct {
	Do   string `json:"do"`   // create, change, propose; pending: waits for a second person; extra: differs, and apply leaves it
	What string `json:"what"` // account, meter, quota, customer, price book
	Name string `json:"name"`
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// A table has these in To.
	Removes []string `json:"removes,omitempty" table:"-"`
	Changes []string `json:"changes,omitempty" table:"-"`
}

func (c changeView) QuietID() string { return c.What + " " + c.Name }

func printChanges(env *cmdenv.Env, changes []manifest.Change) error {
	return cmdenv.PrintList(env, cmdenv.Map(changes, func(c manifest.Change) changeView {
		return viewChange(c, env.Settings.Output == "table")
	}))
}

func viewChange(c manifest.Change, table bool) changeView {
	v := changeView{string(c.Action), c.Resource, c.Name, c.From, c.To, c.Removes, c.Changes}
	if table {
		v.From, v.To = cmp.Or(c.FromText, c.From), cmp.Or(c.ToText, c.To)
	}
	if c.Action == manifest.Extra && c.Resource == "account" && c.To == "open" {
		v.To += " (`creto account reopen` does it)"
	}
	return v
}

const filesHelp = `

The configuration is the *.yaml and *.yml files in one directory:

  accounts:
    search: {type: team}
    search/indexer: {type: agent}
  meters:
    images: {unit: image, group_by: [model]}
  quotas:
    - {account: search, meter: llm_tokens_output, period: day, limit: 1_000_000, thresholds: [80, 100]}
    - {account: search, meter: gpu_seconds, period: day, limit: 3600s}
  customers:
    - {account: search, currency: EUR, name: Acme GmbH, external_ids: [cus_81]}
  prices:
    - file: prices/2027.yaml
  channels:
    hook: {type: webhook, settings: {url: "https://example.com/creto"}, secrets: {signing_secret: {env: HOOK_SECRET}}}
  sandbox_templates:
    node: {image: "oci:/srv/images/node", digest: "sha256:HEX", warm: 4, memory: 1GiB, budget: 5USD, max_budget: 20USD}
  sign_in:
    inference_url: https://llm.example.com/v1
    rules:
      - {group: engineering, budgets: [50USD/month]}
  policy: {dir: policy}   # hard.cedar, soft.cedar and chains.yaml

Keep price books in a subdirectory. Apply only proposes them; a second person activates them with
"creto price approve".

The rules that setup or the console generated stay, and so do the sign-in rules of teams that the
files omit. --prune removes them.

An account is found by its path of names. creto.ids.yaml, which apply writes, overrides that with
IDs. Keep it to follow accounts that are renamed, moved or erased.`

const pruneHelp = "remove the generated rules and the teams' sign-in rules that the files omit"

// NewDiffCmd returns the "diff" command.
func NewDiffCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	var prune bool
	c := &cobra.Command{
		Use: "diff", Short: "Compare YAML configuration with the ledger",
		Long:    "Compare YAML configuration with the ledger. Exits with 0 if they match, 2 if they differ, and 9 if\nthe rest matches but a part cannot be read." + filesHelp,
		Example: "  creto diff -f quotas/\n  creto diff -f quotas/ -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			m, err := load(dir)
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				plan, err := manifest.NewPlan(ctx, manifest.Config{Conn: cl, Tenant: nhi.ID(tenant), Prune: prune}, m)
				if err != nil {
					return err
				}
				printWarnings(env, plan)
				if err := printChanges(env, plan.Changes); err != nil || len(plan.Changes) == 0 {
					return err
				}
				return &exit.Failure{
					Code: exit.Refused, Err: fmt.Errorf("differences found: %d", len(plan.Changes)),
					Hints: append(approvalHints(plan), "run `creto apply` to make the changes; it skips rows marked extra"),
				}
			})
		},
	}
	c.Flags().StringVarP(&dir, "files", "f", ".", "configuration directory")
	c.Flags().BoolVar(&prune, "prune", false, "compare as for apply --prune")
	return c
}

// NewApplyCmd returns the "apply" command.
func NewApplyCmd(env *cmdenv.Env) *cobra.Command {
	var dir, reason string
	var yes, prune bool
	c := &cobra.Command{
		Use: "apply", Short: "Apply YAML configuration",
		Long: `Apply YAML configuration. The command lists the changes, asks for confirmation and submits one event
per change. It is safe to run again. Resources that the files omit are left unchanged, but "policy"
and "sign_in" each replace all rules. The plan names those that it removes.

Signed by the tenant's authority or a tenant admin (--as). Without a key, an admin's login or a
workload that the set-up file lists under "proposers" sends the changes as one request, which a
tenant admin confirms in the console. With --no-wait, the command does not wait for that.` + filesHelp,
		Example: "  creto apply -f quotas/\n  creto apply -f quotas/ --yes --reason 'ticket 4711'",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			m, err := load(dir)
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, by *signing.Actor) error {
				cfg := manifest.Config{Conn: by.Client, Tenant: by.Tenant(), Reason: reason, Getenv: env.Getenv, Prune: prune}
				plan, err := manifest.NewPlan(ctx, cfg, m)
				if err != nil {
					return err
				}
				// --timeout limits planning and each step, but not the confirmation prompt.
				return runPlan(c.Context(), env, by, plan, dir, yes)
			})
		},
	}
	c.Flags().StringVarP(&dir, "files", "f", ".", "configuration directory")
	c.Flags().BoolVar(&yes, "yes", false, "apply without asking for confirmation")
	c.Flags().BoolVar(&prune, "prune", false, pruneHelp)
	cmdenv.ReasonFlag(c, &reason)
	return c
}

func load(dir string) (*manifest.Manifest, error) {
	m, err := manifest.Load(dir)
	if errors.As(err, new(*textfile.Error)) || errors.As(err, new(*price.BookError)) {
		return nil, exit.LocalError(err)
	}
	if err != nil {
		return nil, exit.LocalError(err, "--files selects the configuration directory; `creto export` creates one from the ledger")
	}
	return m, nil
}

func runPlan(ctx context.Context, env *cmdenv.Env, by *signing.Actor, plan *manifest.Plan, dir string, yes bool) error {
	printWarnings(env, plan)
	for _, hint := range approvalHints(plan) {
		env.Infof("%s", hint)
	}
	steps, err := plan.Steps()
	if err != nil {
		return cmdenv.CustomerError(err)
	}
	if len(steps) == 0 {
		env.Infof("nothing to do")
		return nil
	}
	for _, c := range steps {
		env.Infof("%s %s %s %s", c.Action, c.Resource, c.Name, cmp.Or(c.ToText, c.To))
	}
	if !yes && !signing.SendsRequests(&env.Settings, signing.ByAuthority) { // otherwise the console asks
		if err := confirm(ctx, env, len(steps)); err != nil {
			return err
		}
	}
	cfg := manifest.ApplyConfig{
		Submitter:   by,
		SaveIDs:     func(ids map[string]nhi.ID) error { return manifest.SaveIDs(dir, ids) },
		StoreBook:   func(ctx context.Context, book *price.Book) { cmdenv.StoreBook(ctx, env, by, book) },
		StepTimeout: env.Settings.Timeout,
	}
	if signing.SendsRequests(&env.Settings, signing.ByAuthority) {
		// Nobody may confirm the request, and later runs find the accounts by their paths.
		cfg.SaveIDs = func(map[string]nhi.ID) error { return nil }
	}
	if err := by.Together(func() error { return plan.Apply(ctx, cfg) }); err != nil {
		return err
	}
	return printChanges(env, steps)
}

func confirm(ctx context.Context, env *cmdenv.Env, n int) error {
	in, ok := env.In.(*os.File)
	if !ok || !cmdenv.IsTerminal(in) {
		return exit.UsageError(errors.New("cannot ask for confirmation: stdin is not a terminal"), "review the changes with `creto diff`, then pass --yes")
	}
	answer, err := env.Ask(ctx, in, fmt.Sprintf("Apply these %d changes? Type \"yes\": ", n), false)
	if err == nil && strings.TrimSpace(answer) != "yes" {
		err = exit.LocalError(errors.New("nothing was changed"))
	}
	return err
}

func printWarnings(env *cmdenv.Env, plan *manifest.Plan) {
	for _, note := range plan.Notes {
		env.Infof("%s", note)
	}
	for _, w := range plan.Warnings {
		env.Infof("warning: %s", w)
	}
	for _, part := range plan.Unread {
		env.Incomplete("%s", part)
	}
}

func approvalHints(plan *manifest.Plan) (hints []string) {
	for _, c := range plan.Changes {
		if a := c.Approval; a != nil {
			hints = append(hints, fmt.Sprintf("to activate price book %s, a second person with the billing role must run `creto price approve %s`", a.BookID, a.Source))
		}
	}
	return slices.Compact(hints)
}
