package approval

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/yamlfile"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// chainFile is an oversight chain as a file says it.
type chainFile struct {
	Name  string        `yaml:"name" json:"name"`
	Steps []stepFile    `yaml:"steps" json:"steps"`
	Hold  time.Duration `yaml:"hold,omitempty" json:"-"`
}

type stepFile struct {
	Eligible []string      `yaml:"eligible"`
	Approve  uint32        `yaml:"approve"`
	Deny     uint32        `yaml:"deny"`
	Timeout  time.Duration `yaml:"timeout"`
}

// resolver returns the identity that an approver's name or ID refers to.
type resolver func(text string) (nhi.ID, error)

// placeholderID gives each name a distinct ID, so that chains can be validated without a cluster.
func placeholderID(text string) (nhi.ID, error) {
	if id, err := nhi.ParseID(text); err == nil {
		return id, nil
	}
	sum := sha256.Sum256([]byte(text))
	return nhi.ID(sum[:]), nil
}

// parseChains parses a file of oversight chains strictly.
func parseChains(b []byte, resolve resolver) ([]kind.Chain, error) {
	var files []chainFile
	if err := yamlfile.DecodeConfig(b, &files); err != nil {
		return nil, err
	}
	var out []kind.Chain
	for _, f := range files {
		c := kind.Chain{Name: f.Name, Hold: int64(f.Hold)}
		for _, s := range f.Steps {
			if s.Deny == 0 {
				s.Deny = 1
			}
			var eligible []nhi.ID
			for _, text := range s.Eligible {
				id, err := resolve(text)
				if err != nil {
					return nil, fmt.Errorf("chain %q: %w", f.Name, err)
				}
				eligible = append(eligible, id)
			}
			c.Steps = append(c.Steps, kind.Step{Eligible: eligible, Approve: s.Approve, Deny: s.Deny, Timeout: int64(s.Timeout)})
		}
		out = append(out, c)
	}
	return out, nil
}

type policyFiles struct{ hard, soft, chains string }

func (p *policyFiles) add(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&p.hard, "hard", "", "Cedar file with the hard policies: permit and forbid (default: those of a new tenant)")
	f.StringVar(&p.soft, "soft", "", "Cedar file with the soft policies: forbid with @oversight(\"chain\")")
	f.StringVar(&p.chains, "chains", "", "YAML file with the approval chains")
}

const policyHelp = `Hard policies permit or forbid actions. An action that no policy permits is forbidden. Soft
policies are forbid rules annotated with @oversight("chain"): a matching action needs approval
from that chain. A soft policy must name its actions. It cannot cover the ledger's own events
(usage, sandbox.claim, policy.publish, and quota.* other than quota.raise). Every policy needs
an @id.

Approval chains are written in YAML:

  - name: payments
    hold: 0s                   # delay between the approval and the earliest claim
    steps:
      - eligible: [NAME, ID]   # names or IDs of the approvers
        approve: 1             # votes needed to approve
        deny: 1                # votes needed to deny
        timeout: 1h            # after this, the next step's approvers can also vote

See docs/guides/policies.md for actions, context fields and examples.`

// read reads and checks the files.
func (p *policyFiles) read(env *cmdenv.Env, resolve resolver) (*kind.PublishBody, error) {
	b := &kind.PublishBody{Hard: authz.DefaultHard}
	for _, f := range []struct {
		path string
		to   *string
	}{{p.hard, &b.Hard}, {p.soft, &b.Soft}} {
		if f.path == "" {
			continue
		}
		text, err := env.ReadText(f.path, kind.MaxPolicyBytes)
		if err != nil {
			return nil, cmdenv.LocalError(fmt.Errorf("read policy: %w", err))
		}
		*f.to = string(text)
	}
	if p.chains != "" {
		text, err := env.ReadText(p.chains, kind.MaxChainsBytes)
		if err != nil {
			return nil, cmdenv.LocalError(fmt.Errorf("read chains: %w", err))
		}
		chains, err := parseChains(text, resolve)
		if err != nil {
			return nil, fmt.Errorf("read chains %s: %w", p.chains, err)
		}
		if b.Chains, err = kind.EncodeChains(chains); err != nil {
			return nil, cmdenv.LocalError(fmt.Errorf("check chains: %w", err))
		}
	}
	if err := oversight.CheckPolicy(b); err != nil {
		f := &cmdenv.Failure{Code: cmdenv.ExitLocal, Err: errors.New("the policy is invalid")}
		if list, ok := errors.AsType[authz.PolicyErrors](err); ok {
			for _, e := range list {
				f.Hints = append(f.Hints, e.Error())
			}
		} else {
			f.Err = fmt.Errorf("check policy: %w", err)
		}
		return nil, f
	}
	engine, err := authz.Compile(authz.Bundle{Hard: []byte(b.Hard), Soft: []byte(b.Soft), Chains: b.Chains})
	if err == nil {
		err = engine.CheckSoftActions([]string{meter.CallReserve, meter.CallResolve})
	}
	if err != nil { // only a warning, because released versions accept such a policy
		env.Infof("warning: %v", err)
	}
	return b, nil
}

type policyPublished struct {
	Epoch  cmdenv.Count `json:"epoch"`
	Digest string       `json:"digest"`
	Index  cmdenv.Count `json:"index"`
}

func (p policyPublished) QuietID() string { return p.Epoch.String() }

type policyView struct {
	Epoch  cmdenv.Count     `json:"epoch"`
	Digest string           `json:"digest"`
	Index  cmdenv.Count     `json:"published_index"`
	Hard   string           `json:"hard"`
	Soft   string           `json:"soft"`
	Chains []oversightChain `json:"chains"`
	Read   *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (p policyView) QuietID() string { return p.Epoch.String() }

type chainStep struct {
	Eligible []string `json:"eligible" table:"identity"`
	Approve  uint32   `json:"approve"`
	Deny     uint32   `json:"deny"`
	Timeout  string   `json:"timeout"`
}

type oversightChain struct {
	Name  string      `json:"name"`
	Steps []chainStep `json:"steps"`
	Hold  string      `json:"hold"`
}

// NewPolicyCmd returns the "creto policy" command group.
func NewPolicyCmd(env *cmdenv.Env) *cobra.Command {
	var pub, chk policyFiles
	publish := &cobra.Command{
		Use: "publish", Short: "Replace the tenant's policy",
		Long: "Replace the tenant's whole policy. The new policy applies from the next event.\n\n" + policyHelp +
			"\n\nSign as the tenant authority (--as), or as a human whom the current policy allows to publish.",
		Example: `  creto policy publish --hard hard.cedar --soft soft.cedar --chains chains.yaml
  # soft.cedar: payments above 500 euros wait for the chain "payments"
  @id("payments-over-500") @oversight("payments")
  forbid (principal is Agent, action == Action::"pay", resource) when { context.amount > 50000 };`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			b, err := pub.read(env, func(text string) (nhi.ID, error) { return env.ResolveIdentity(c.Context(), text) })
			if err != nil {
				return err
			}
			body, err := b.Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Do(ctx, kind.Publish, body)
				if err != nil {
					return err
				}
				p, err := kind.DecodePublished(r.Detail)
				if err != nil {
					return fmt.Errorf("decode response: %w", err)
				}
				return env.PrintObject(policyPublished{cmdenv.Count(p.Epoch), cmdenv.HexHash(p.Digest), cmdenv.Count(r.Index)})
			})
		},
	}
	pub.add(publish)
	check := &cobra.Command{
		Use: "check", Short: "Validate policy files",
		Long: `Validate policy files locally and report all errors. The checks are those of "policy publish".

` + policyHelp,
		Example:     "  creto policy check --hard hard.cedar --soft soft.cedar --chains chains.yaml",
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(*cobra.Command, []string) error {
			if _, err := chk.read(env, func(text string) (nhi.ID, error) {
				if _, err := nhi.ParseID(text); err != nil {
					env.Infof("warning: approver %q is not an id; names are checked only by `creto policy publish`", text)
				}
				return placeholderID(text)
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
					c := oversightChain{Name: p.GetName(), Hold: time.Duration(p.GetHoldNs()).String()}
					for _, s := range p.GetSteps() {
						c.Steps = append(c.Steps, chainStep{cmdenv.Map(s.GetEligible(), cmdenv.IDOf), s.GetApprove(), s.GetDeny(), time.Duration(s.GetTimeoutNs()).String()})
					}
					v.Chains = append(v.Chains, c)
				}
				return env.PrintObject(v)
			})
		},
	}
	return cmdenv.Group("policy", "Manage authorization and approval policies", "", publish, show, check)
}
