package approval

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type policyFiles struct{ hard, soft, chains, totals, dir string }

func (p *policyFiles) add(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&p.hard, "hard", "", "Cedar file with the hard policies: permit and forbid")
	f.StringVar(&p.soft, "soft", "", "Cedar file with the soft policies: forbid with @oversight(\"chain\")")
	f.StringVar(&p.chains, "chains", "", "YAML file with the approval chains")
	f.StringVar(&p.totals, "totals", "", "YAML file with the running totals")
	f.StringVar(&p.dir, "dir", "", "directory with hard.cedar, soft.cedar, chains.yaml and, optionally, totals.yaml")
	for _, name := range []string{"hard", "soft", "chains", "totals"} {
		c.MarkFlagsMutuallyExclusive("dir", name)
	}
}

const policyHelp = `Hard policies permit or forbid actions. An action that no policy permits is forbidden. Soft
policies are forbid rules annotated with @oversight("chain"): a matching action needs approval
from that chain. A soft policy must name its actions. It cannot cover the ledger's own events
(usage, sandbox.claim, policy.publish, and quota.* other than quota.raise). Every policy needs
an @id.

Approval chains are written in YAML:

  - name: payments
    hold: 0s                   # delay between the approval and the earliest claim
    min_assurance: passkey     # webhook, email, slack, session, passkey or key
    channels: [chat, mail]     # notification channels in failover order (default: all)
    break_glass: [NAME]        # humans who can approve alone in an emergency
    max_standing: 1h           # longest standing grant (default: none)
    steps:
      - eligible: [NAME, ID]   # names or IDs of the approvers
        groups: [finance]      # groups whose members can also vote
        approve: 1             # votes needed to approve
        deny: 1                # votes needed to deny
        timeout: 1h            # after this, the next step's approvers can also vote
        remind: 30m            # time between reminders

A chain "group.NAME" needs no definition: one member of that group approves within a day.

See docs/reference/policies.md for actions and context fields, and docs/guides/totals.md
for limits on sums, such as payments per day.`

// source reads the files as a whole policy. Without hard rules, it has those of a new tenant.
func (p *policyFiles) source(env *cmdenv.Env) (*policy.Source, error) {
	if p.dir != "" {
		s, err := policy.ReadDir(p.dir)
		return s, exit.LocalOr(err)
	}
	s, err := p.parts(env)
	if err != nil {
		return nil, err
	}
	if p.hard == "" {
		s.Hard = authz.DefaultHard
	}
	return s, s.AddGroupChains()
}

// parts reads only the files that are named one by one.
func (p *policyFiles) parts(env *cmdenv.Env) (*policy.Source, error) {
	s := &policy.Source{HardName: p.hard, SoftName: p.soft, ChainsName: p.chains, TotalsName: p.totals}
	for _, f := range []struct {
		what, path string
		limit      int64
		to         *string
	}{
		{"policy", p.hard, kind.MaxPolicyBytes, &s.Hard}, {"policy", p.soft, kind.MaxPolicyBytes, &s.Soft},
		{"chains", p.chains, kind.MaxChainsBytes, &s.Chains}, {"totals", p.totals, kind.MaxPolicyBytes, &s.Totals},
	} {
		if f.path == "" {
			continue
		}
		text, err := env.ReadText(f.path, f.limit)
		if err != nil {
			return nil, exit.LocalError(fmt.Errorf("read %s: %w", f.what, err))
		}
		*f.to = string(text)
	}
	return s, nil
}

func (p *policyFiles) compile(env *cmdenv.Env, resolve policy.Resolver) (*policy.Policy, error) {
	b, err := p.read(env, resolve)
	if err != nil {
		return nil, err
	}
	return policy.Compile(b)
}

// read reads and checks the files.
func (p *policyFiles) read(env *cmdenv.Env, resolve policy.Resolver) (*kind.PublishBody, error) {
	s, err := p.source(env)
	if err != nil {
		return nil, err
	}
	return checkSource(env, s, resolve)
}

// checkSource encodes a policy, and prints its warnings.
func checkSource(env *cmdenv.Env, s *policy.Source, resolve policy.Resolver) (*kind.PublishBody, error) {
	b, err := s.Body(resolve)
	if list, ok := errors.AsType[authz.PolicyErrors](err); ok {
		return nil, exit.LocalError(errors.New("the policy is invalid"), cmdenv.Map(list, (*authz.PolicyError).Error)...)
	}
	if err != nil {
		return nil, err
	}
	for _, warning := range s.Warnings(b) {
		env.Infof("warning: %s", warning)
	}
	return b, nil
}

type policyView struct {
	Epoch  cmdenv.Count     `json:"epoch"`
	Digest string           `json:"digest"`
	Index  cmdenv.Count     `json:"published_index"`
	Hard   string           `json:"hard"`
	Soft   string           `json:"soft"`
	Chains []oversightChain `json:"chains" table:"-"`
	Totals []policy.Total   `json:"totals,omitempty" table:"-"`
	Read   *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (p policyView) QuietID() string { return p.Epoch.String() }

type chainStep struct {
	Eligible []string `json:"eligible" table:"identity"`
	Groups   []string `json:"groups,omitempty"`
	Approve  uint32   `json:"approve"`
	Deny     uint32   `json:"deny"`
	Timeout  string   `json:"timeout"`
	Remind   string   `json:"remind,omitempty"`
	Team     bool     `json:"team,omitempty"`
}

type oversightChain struct {
	Name         string      `json:"name"`
	Steps        []chainStep `json:"steps"`
	Hold         string      `json:"hold"`
	MinAssurance string      `json:"min_assurance,omitempty"`
	Channels     []string    `json:"channels,omitempty"`
	BreakGlass   []string    `json:"break_glass,omitempty" table:"identity"`
	MaxStanding  string      `json:"max_standing,omitempty"`
}

func chainView(c policy.Chain) oversightChain {
	optional := func(d policy.Duration) string {
		if d == 0 {
			return ""
		}
		return d.String()
	}
	v := oversightChain{
		Name: c.Name, Hold: c.Hold.String(), MinAssurance: c.MinAssurance, Channels: c.Channels, BreakGlass: c.BreakGlass,
		MaxStanding: optional(c.MaxStanding),
	}
	for _, s := range c.Steps {
		v.Steps = append(v.Steps, chainStep{s.Eligible, s.Groups, s.Approve, s.Deny, s.Timeout.String(), optional(s.Remind), s.Team})
	}
	return v
}

// NewPolicyCmd returns the "creto policy" command group.
func NewPolicyCmd(env *cmdenv.Env) *cobra.Command {
	var chk policyFiles
	publish := newPolicyPublishCmd(env)
	check := &cobra.Command{
		Use: "check", Short: "Validate policy files",
		Long: `Validate policy files locally and report all errors. The checks are those of "policy publish".
Without flags, this checks the files in ./policy.

` + policyHelp,
		Example:     "  creto policy check --hard hard.cedar --soft soft.cedar --chains chains.yaml",
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if chk == (policyFiles{}) {
				if !policy.HasFiles(defaultPolicyDir) {
					return exit.UsageError(errors.New("./policy has no policy files"), "pass --dir, --hard, --soft or --chains")
				}
				chk.dir = defaultPolicyDir
			}
			if _, err := chk.read(env, func(text string) (nhi.ID, error) {
				if _, err := nhi.ParseID(text); err != nil {
					env.Infof("warning: approver %q is not an id; names are checked only by `creto policy publish`", text)
				}
				return policy.PlaceholderID(text)
			}); err != nil {
				return err
			}
			env.Infof("the policy is valid")
			return nil
		},
	}
	chk.add(check)
	show := &cobra.Command{
		Use: "show", Short: "Show the current policy", Args: cmdenv.NoArgs, Example: "  creto policy show\n  creto policy show -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewOversightServiceClient(cl).GetPolicy(ctx, &cretov1.GetPolicyRequest{Tenant: tenant})
				if err != nil {
					return err
				}
				v := policyView{Epoch: cmdenv.Count(r.GetEpoch()), Digest: cmdenv.HexOf(r.GetDigest()), Index: cmdenv.Count(r.GetPublishedIndex()), Hard: r.GetHard(), Soft: r.GetSoft(), Chains: []oversightChain{}, Read: cmdenv.ReadOf(r.GetRead())}
				for _, p := range r.GetChains() {
					v.Chains = append(v.Chains, chainView(policy.ChainOf(p)))
				}
				if v.Totals, err = policy.DecodeTotals(r.GetTotals()); err != nil {
					return err
				}
				if err := env.PrintObject(v); err != nil || env.Settings.Quiet || env.Settings.Output != "table" {
					return err
				}
				text, err := policy.FormatChains(r.GetChains())
				if err == nil && len(v.Chains) > 0 {
					_, err = fmt.Fprintf(env.Stdout(), "chains\n%s", env.Label(names.Identity, text))
				}
				if err != nil || len(v.Totals) == 0 {
					return err
				}
				if text, err = policy.FormatTotals(r.GetTotals()); err == nil {
					_, err = fmt.Fprintf(env.Stdout(), "totals\n%s", text)
				}
				return err
			})
		},
	}
	return cmdenv.Group("policy", "Manage authorization and approval policies", "", newInitCmd(env), publish, show, check, newTestCmd(env), newExplainCmd(env), newReplayCmd(env))
}
