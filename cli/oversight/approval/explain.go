package approval

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	message "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type explanationView struct {
	Decision  string       `json:"decision"` // the policy's, or "refused" if there is an obstacle
	Policy    string       `json:"policy"`
	Why       string       `json:"why"`
	Covered   *bool        `json:"delegation_covers,omitempty"`
	Obstacles []string     `json:"obstacles,omitempty"`
	Rules     []ruleResult `json:"rules"`
	Steps     []askedView  `json:"steps,omitempty"`
	Parsed    *parsedView  `json:"parsed,omitempty"`
	Totals    []totalView  `json:"totals,omitempty"`
}

type totalView struct {
	Name    string       `json:"name"`
	Value   cmdenv.Count `json:"value"`
	Earlier cmdenv.Count `json:"earlier"` // assumed
}

func (v explanationView) QuietID() string { return v.Decision }

// parsedView is context.parsed. It has no sets if policies cannot read them.
type parsedView struct {
	Understood bool                `json:"understood"`
	Sets       map[string][]string `json:"sets,omitempty"`
	Effects    []string            `json:"effects,omitempty"`
}

type ruleResult struct {
	ID     string `json:"id"`
	Set    string `json:"set"`
	Effect string `json:"effect"`
	Chain  string `json:"chain,omitempty"`
	Result string `json:"result"` // match, no match or error
	Error  string `json:"error,omitempty"`
}

type askedView struct {
	Chain    string            `json:"chain"`
	Step     int               `json:"step"`
	Approve  uint32            `json:"approve"`
	Timeout  string            `json:"timeout"`
	Eligible []string          `json:"eligible"`
	Groups   []string          `json:"groups,omitempty"`
	Excluded map[string]string `json:"excluded,omitempty"`
}

type explainOptions struct {
	files         policyFiles
	agent, params string
	supervision   string
	totals        map[string]int64
	origin        map[string]string
}

func newExplainCmd(env *cmdenv.Env) *cobra.Command {
	var o explainOptions
	c := &cobra.Command{
		Use: "explain OPERATION RESOURCE", Short: "Explain how policy decides an action",
		Long: `Show how an approval request for an action would be decided, without making one: the decision,
each rule whose scope covers the action, whether the agent's delegation covers it, and who would
be asked. Standing grants and quotas are not considered. A running total is assumed to be 0 before
the action, unless you set it with --total.

The decision is allow, confirm (left to the agent's owner), approval, deny, error (denied because a
rule failed to evaluate), or refused (by something other than policy). The exit code is 0 for all.

The published policy is used unless you name files. With --agent, single files add to it, as they do
in "creto policy publish". Without --agent, the principal is an agent that no rule names, in the team
of the resource if that is an account. With files and without --agent, the command needs no cluster,
and the agent is in no team unless you pass --supervision.`,
		Example: `  creto policy explain pay invoice:7 --params '{"amount":60000,"currency":"EUR"}' --agent bot
  creto policy explain change.deploy service:api --dir policy
  creto policy explain message.send mailbox/reviewer --agent bot`,
		Args: cmdenv.ExactArgs("OPERATION", "RESOURCE"),
		RunE: func(c *cobra.Command, args []string) error { return o.run(c.Context(), env, args[0], args[1]) },
	}
	o.files.add(c)
	c.Flags().StringVar(&o.agent, "agent", "", "identity that acts (name or ID); --link and --account override an agent's own")
	c.Flags().StringVar(&o.params, "params", "{}", "action parameters as a JSON object or @FILE")
	c.Flags().StringVar(&o.supervision, "supervision", "", "assume that the agent is in a team with this `MODE`: off, record or enforce")
	c.Flags().StringToStringVar(&o.origin, "origin", nil, "where a tool call runs, as `NAME=VALUE`: directory, project, repository, branch, client or client_version")
	c.Flags().StringToInt64Var(&o.totals, "total", nil, "a running total before the action, as `NAME=VALUE` (repeatable)")
	return c
}

func (o *explainOptions) run(ctx context.Context, env *cmdenv.Env, operation, resource string) (err error) {
	action := policy.Action{Operation: operation, Resource: resource, Origin: o.origin, Totals: o.totals, Supervision: o.supervision}
	if o.supervision != "" && !callerteam.ValidSupervision(o.supervision) {
		return exit.UsageError(fmt.Errorf("--supervision %q is not off, record or enforce", o.supervision))
	}
	if action.Parameters, err = readArguments(env, o.params); err != nil {
		return err
	}
	local := o.files != policyFiles{}
	if local && o.agent == "" {
		return o.runOffline(env, action)
	}
	if action.Resource, err = resolveTarget(ctx, env, action); err != nil {
		return err
	}
	return env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		cluster := policy.Cluster{Conn: cl, Tenant: nhi.ID(tenant)}
		p, err := o.load(ctx, env, cluster, local)
		if err != nil {
			return err
		}
		by, err := o.requester(ctx, env, &agents.Manager{Client: cl, Tenant: cluster.Tenant})
		if err != nil {
			return err
		}
		e, err := cluster.Explain(ctx, p, by, action)
		if err != nil {
			return err
		}
		return printExplanation(env, viewExplanation(e, nhi.ID.String))
	})
}

// resolveTarget replaces the name of an account, or of a message's recipient, with its ID.
func resolveTarget(ctx context.Context, env *cmdenv.Env, a policy.Action) (string, error) {
	recipient, ok := policy.Recipient(a)
	if !ok {
		return cmdenv.ResolveResource(ctx, env, a.Resource)
	}
	id, err := env.ResolveIdentity(ctx, recipient)
	return message.Resource(id), err
}

func (o *explainOptions) runOffline(env *cmdenv.Env, action policy.Action) error {
	written := make(map[nhi.ID]string)
	p, err := o.files.compile(env, func(text string) (nhi.ID, error) {
		id, err := policy.PlaceholderID(text)
		written[id] = text
		return id, err
	})
	if err != nil {
		return err
	}
	if strings.HasPrefix(action.Resource, "account:") {
		env.Infof("warning: without --agent, account names and ancestors are not looked up")
	}
	if recipient, ok := policy.Recipient(action); ok {
		if _, err := nhi.ParseID(recipient); err != nil {
			env.Infof("warning: without --agent, the name of the recipient is not looked up")
		}
	}
	e, err := p.Explain(action)
	if err != nil {
		return exit.UsageError(err)
	}
	return printExplanation(env, viewExplanation(e, func(id nhi.ID) string { return written[id] }))
}

func (o *explainOptions) load(ctx context.Context, env *cmdenv.Env, cluster policy.Cluster, local bool) (*policy.Policy, error) {
	resolve := func(text string) (nhi.ID, error) { return env.ResolveIdentity(ctx, text) }
	switch {
	case !local:
		return cluster.Current(ctx)
	case o.files.dir != "":
		return o.files.compile(env, resolve)
	}
	files, err := o.files.parts(env)
	if err != nil {
		return nil, err
	}
	published, epoch, err := cluster.Published(ctx)
	if err != nil {
		return nil, err
	}
	merged, _, err := mergeFiles(team.Merge{Published: published, Files: files, First: epoch == 0}, resolve)
	if err != nil {
		return nil, err
	}
	body, err := checkSource(env, merged, resolve)
	if err != nil {
		return nil, err
	}
	return policy.Compile(body)
}

// requester finds the delegation and account of --agent: those of its newest token, unless flags name others.
func (o *explainOptions) requester(ctx context.Context, env *cmdenv.Env, m *agents.Manager) (by policy.Requester, err error) {
	if o.agent == "" {
		return by, nil
	}
	if by.ID, err = env.ResolveIdentity(ctx, o.agent); err != nil {
		return by, err
	}
	by.Link, by.Account = env.Settings.Link, env.Settings.Account
	r, err := cretov1.NewIdentityServiceClient(m.Client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: m.Tenant[:], Id: by.ID[:]})
	if err != nil || r.GetIdentity().GetType() != registry.Agent.String() {
		return by, err
	}
	info, err := m.Get(ctx, by.ID)
	if err != nil {
		return by, err
	}
	own := policy.RequesterOf(info)
	if env.Settings.From["link"] != "--link" {
		by.Link = cmp.Or(own.Link, by.Link)
	}
	if env.Settings.From["account"] != "--account" {
		by.Account = cmp.Or(own.Account, by.Account)
	}
	if by.Link.IsZero() {
		return by, exit.UsageError(fmt.Errorf("agent %q has no token, so its delegation is unknown", o.agent), "pass --link")
	}
	return by, nil
}

func viewExplanation(e *policy.Explanation, name func(nhi.ID) string) explanationView {
	v := explanationView{
		Decision: e.Decision(), Policy: string(e.Outcome), Why: e.Why(), Covered: e.Covered, Obstacles: e.Obstacles, Rules: []ruleResult{},
	}
	if e.Parsed != nil {
		v.Parsed = &parsedView{e.Parsed.Understood, e.Parsed.Sets, e.Parsed.Effects}
	}
	for _, r := range e.Rules {
		result := ruleResult{ID: r.ID, Set: r.Set, Effect: "permit", Chain: r.Chain, Result: "no match", Error: r.Error}
		if r.Forbid {
			result.Effect = "forbid"
		}
		if r.Matched {
			result.Result = "match"
		} else if r.Error != "" {
			result.Result = "error"
		}
		v.Rules = append(v.Rules, result)
	}
	for _, t := range e.Totals {
		v.Totals = append(v.Totals, totalView{t.Name, cmdenv.Count(t.Earlier + t.Amount), cmdenv.Count(t.Earlier)})
	}
	for _, s := range e.Steps {
		asked := askedView{s.Chain, s.Number, s.Approve, time.Duration(s.Timeout).String(), cmdenv.Map(s.Eligible, name), s.Groups, map[string]string{}}
		for id, why := range s.Excluded {
			asked.Excluded[name(id)] = why
		}
		v.Steps = append(v.Steps, asked)
	}
	return v
}

func printExplanation(env *cmdenv.Env, v explanationView) error {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		return env.PrintObject(v)
	}
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-11s %s\n", name, fmt.Sprintf(format, args...))
	}
	line("decision", "%s", v.Decision)
	line("policy", "%s: %s", v.Policy, v.Why)
	if v.Covered == nil {
		line("delegation", "not checked")
	} else if *v.Covered {
		line("delegation", "covers the action")
	}
	for _, o := range v.Obstacles {
		line("obstacle", "%s", o)
	}
	for _, t := range v.Totals {
		line("total", "%s is %s, assuming %s before this action (see --total)", t.Name, t.Value, t.Earlier)
	}
	if p := v.Parsed; p != nil {
		line("parsed", "understood: %t", p.Understood)
		if p.Sets == nil {
			line("", "the command has a syntax error or is too large, so a rule that reads a set other than effects fails")
		}
		if len(p.Effects) > 0 {
			line("", "effects: %q", p.Effects)
		}
		for _, name := range cmdenv.SortedKeys(p.Sets) {
			if len(p.Sets[name]) > 0 {
				line("", "%s: %q", name, p.Sets[name])
			}
		}
	}
	for _, r := range v.Rules {
		line("rule", "%s (%s %s): %s", r.ID, r.Set, r.Effect, cmp.Or(r.Error, r.Result))
	}
	for _, s := range v.Steps {
		who := env.Label(names.Identity, cmp.Or(strings.Join(s.Eligible, ", "), "nobody"))
		if kind.IsTeamStep(s.Groups, len(s.Eligible)) {
			who = "the approvers of the agent's team"
		} else if len(s.Groups) > 0 {
			who += "; groups: " + strings.Join(s.Groups, ", ")
		}
		line("asks", "chain %s, step %d: %s (needs %d within %s)", s.Chain, s.Step, who, s.Approve, s.Timeout)
		for _, id := range cmdenv.SortedKeys(s.Excluded) {
			line("", "not %s: %s", env.Label(names.Identity, id), s.Excluded[id])
		}
	}
	_, err := io.WriteString(env.Stdout(), b.String())
	return err
}
