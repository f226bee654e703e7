package sandbox

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/evidence"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

type sandboxView struct {
	Claim       cmdenv.Count            `json:"claim"`
	State       string                  `json:"state"`
	ExitCode    int32                   `json:"exit_code"`
	Reason      string                  `json:"reason,omitempty"` // why it did not finish, by its node
	Template    string                  `json:"template"`
	Command     commandLine             `json:"command"`
	Isolation   string                  `json:"isolation"`
	Agent       string                  `json:"agent" table:"-"`
	Link        string                  `json:"link_id,omitempty" table:"-"`
	Account     string                  `json:"account,omitempty" table:"-"`
	Node        string                  `json:"node,omitempty"`
	Output      string                  `json:"output_digest,omitempty" table:"-"`
	Rootfs      string                  `json:"rootfs_digest,omitempty" table:"-"`
	Usage       map[string]cmdenv.Count `json:"usage,omitempty"`
	Measured    string                  `json:"measured_from,omitempty" table:"-"`
	ReportIndex cmdenv.Count            `json:"report_index,omitempty"`
	Leases      []cmdenv.Count          `json:"leases,omitempty" table:"-"`
	Statement   string                  `json:"statement,omitempty" table:"-"`
	Text        string                  `json:"output,omitempty"` // what the command wrote, where it was asked for
	Read        *cmdenv.ReadView        `json:"read,omitempty" table:"-"`
}

// commandLine is a program with its arguments; tables show it as a shell would take it.
type commandLine []string

func (c commandLine) String() string { return strings.Join(cmdenv.Map(c, cmdenv.ShellQuote), " ") }

func (s sandboxView) QuietID() string { return s.Claim.String() }

func sandboxOf(p *cretov1.Sandbox) sandboxView {
	v := sandboxView{
		Claim: cmdenv.Count(p.GetClaim()), State: p.GetState(), ExitCode: p.GetExitCode(), Template: p.GetTemplate(), Command: p.GetCommand(),
		Isolation: p.GetIsolation(), Agent: cmdenv.IDOf(p.GetAgent()), Link: cmdenv.HashOf(p.GetLinkId()), Account: cmdenv.IDOf(p.GetAccount()), Node: cmdenv.IDOf(p.GetNode()),
		Output: cmdenv.HashOf(p.GetOutputDigest()), Rootfs: cmdenv.HashOf(p.GetRootfsDigest()), Measured: p.GetMeasuredFrom(), ReportIndex: cmdenv.Count(p.GetReportIndex()),
		Statement: string(p.GetStatement()), Reason: p.GetReason(),
	}
	for _, l := range p.GetLeases() {
		v.Leases = append(v.Leases, cmdenv.Count(l))
	}
	for _, q := range p.GetUsage() {
		if v.Usage == nil {
			v.Usage = make(map[string]cmdenv.Count)
		}
		v.Usage[q.GetMeter()] = cmdenv.Count(q.GetN())
	}
	return v
}

// NewSandboxCmd returns the "creto sandbox" command group.
func NewSandboxCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("sandbox", "Run commands in attested sandboxes", "", newSandboxRunCmd(env), newSandboxListCmd(env), newDoctorCmd(env), env.CompleteFirst(newSandboxShowCmd(env), cmdenv.CompleteSandboxes))
}

// parseSize parses 64MiB, 1GiB, 100MB or a plain number of bytes.
func parseSize(s string) (uint64, error) {
	units := []struct {
		suffix string
		n      uint64
	}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"", 1}}
	for _, u := range units {
		digits, ok := strings.CutSuffix(s, u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(digits, 10, 32)
		if err == nil {
			return n * u.n, nil
		}
	}
	if n, err := strconv.ParseUint(s, 10, 63); err == nil {
		return n, nil
	}
	return 0, cmdenv.UsageError(fmt.Errorf("invalid size %q", s), "use a size such as 64MiB or 1GiB, or a number of bytes")
}

func newSandboxRunCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		template, class, memory string
		wall, ttl               time.Duration
		detach                  bool
	}
	c := &cobra.Command{
		Use: "run --template NAME -- PROGRAM [ARG…]", Short: "Run a command in a sandbox",
		Long: `Run a command in a sandbox created from a template, and wait for the node's report. The report
contains the exit code, output digest and resource usage, in an attestation signed by the node.
The run is charged to the account of --agent or --account.

The command's output is stored outside the log so that it can be erased. Read it again with
"creto sandbox show CLAIM --addenda".

creto exits with 0 whenever the command runs to completion. The command's own exit code is in
the exit_code field.`,
		Example: "  creto sandbox run --template demo --agent bot -- /hello world",
		Args:    cmdenv.MinOneArg("PROGRAM"),
		RunE: func(c *cobra.Command, args []string) error {
			if o.template == "" {
				return cmdenv.UsageError(errors.New("--template is required"), "use a template name that was passed to `creto sandbox-node`")
			}
			class, err := kind.ParseClass(o.class)
			if err != nil {
				return cmdenv.UsageError(fmt.Errorf("--class: %w", err))
			}
			memory, err := parseSize(o.memory)
			if err != nil {
				return err
			}
			ttl := o.ttl
			if ttl == 0 {
				ttl = o.wall + time.Minute
			}
			if longest := time.Duration(kind.MaxTTL); ttl < o.wall || ttl > longest {
				return cmdenv.UsageError(fmt.Errorf("--ttl %s must be between --wall (%s) and %s", ttl, o.wall, longest))
			}
			body, err := (&kind.ClaimBody{
				Template: o.template, Command: args, Class: class, Limits: kind.Limits{Wall: int64(o.wall), Memory: memory}, TTL: int64(ttl),
			}).Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			k, signer, err := env.Signer(c.Context(), cmdenv.ByActor)
			if err != nil {
				return err
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				claim, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
				defer cancel()
				w, err := env.ActAs(claim, cl, k, signer)
				if err != nil {
					return err
				}
				r, err := w.Do(claim, kind.Claim, body)
				if err != nil {
					return env.ExplainAuthority(claim, w, err)
				}
				if o.detach {
					return env.PrintObject(cmdenv.SubmittedOf(r))
				}
				tenant := w.Tenant()
				return awaitSandbox(ctx, env, cl, tenant[:], r.Index)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.template, "template", "", "name of a root file system offered by a sandbox node")
	f.StringVar(&o.class, "class", "process", "minimum isolation: process, container, userspace-kernel or vm")
	cmdenv.OneOf(c, "class", "process", "container", "userspace-kernel", "vm")
	f.DurationVar(&o.wall, "wall", 30*time.Second, "wall-clock time limit")
	f.StringVar(&o.memory, "memory", "256MiB", "memory limit")
	f.DurationVar(&o.ttl, "ttl", 0, "time limit for the report, including time in the queue (default: --wall plus 1m)")
	f.BoolVar(&o.detach, "detach", false, "do not wait for the report")
	return c
}

func awaitSandbox(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, claim uint64) error {
	rpc := cretov1.NewSandboxServiceClient(cl)
	for {
		r, err := rpc.AwaitSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: tenant, Claim: claim, TimeoutMs: 50_000})
		if err != nil {
			return err
		}
		v := sandboxOf(r.GetSandbox())
		v.Read = cmdenv.ReadOf(r.GetRead())
		switch v.State {
		case "finished":
			addOutput(ctx, env, cl, tenant, &v)
			return env.PrintObject(v)
		case "claimed", "running", "waiting", "":
			continue
		}
		addOutput(ctx, env, cl, tenant, &v)
		return errors.Join(env.PrintObject(v), runError(v))
	}
}

// addOutput adds what the command wrote, which lies beside the leaf of the report. Not everybody may read it, and it may be erased:
// the run is shown all the same.
func addOutput(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, v *sandboxView) {
	if v.ReportIndex == 0 || env.Settings.Quiet {
		return
	}
	r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: uint64(v.ReportIndex), WithAddenda: true})
	if err != nil {
		env.Infof("cannot read the command's output from event %d: %s", v.ReportIndex, cmdenv.Explain(err).Text())
		env.Infof("  hint: an identity with read access can run `creto event get %d --addenda`", v.ReportIndex)
		return
	}
	for _, ad := range r.GetEvent().GetAddenda() {
		v.Text += cmdenv.Printable(ad.GetData())
	}
	v.Text = strings.TrimSuffix(v.Text, "\n")
	if s := r.GetEvent().GetAddendaState(); v.Text == "" && strings.HasPrefix(s, "erased") {
		env.Infof("the command's output was %s", s)
	}
}

// runError is the end of a run that did not come to its own.
func runError(v sandboxView) error {
	f := &cmdenv.Failure{Code: cmdenv.ExitRefused}
	switch v.State {
	case "failed":
		f.Err = fmt.Errorf("sandbox run %d failed", v.Claim)
	case "expired":
		f.Err = fmt.Errorf("sandbox run %d expired without a report", v.Claim)
		f.Hints = []string{"check that a sandbox node offers this template and has free capacity, or increase --ttl"}
	default:
		f.Err = fmt.Errorf("sandbox run %d was %s", v.Claim, v.State)
	}
	if v.Reason != "" {
		f.Err = fmt.Errorf("%w: %s", f.Err, v.Reason)
	}
	return f
}

func newSandboxShowCmd(env *cmdenv.Env) *cobra.Command {
	var output bool
	c := &cobra.Command{
		Use: "show CLAIM", Short: "Show a run and its attested report",
		Long: `Show a run and its report. The command verifies the node's attestation with the node's
registered key and checks it against the signed claim.`,
		Example: "  creto sandbox show 120 --addenda\n  creto sandbox show 120 -o json | jq -r .statement > statement.json",
		Args:    cmdenv.ExactArgs("CLAIM"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseIndex("claim", args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewSandboxServiceClient(cl).GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: tenant, Claim: id})
				if err != nil {
					return err
				}
				v := sandboxOf(r.GetSandbox())
				v.Read = cmdenv.ReadOf(r.GetRead())
				if output {
					addOutput(ctx, env, cl, tenant, &v)
				}
				if err := env.PrintObject(v); err != nil || len(r.GetSandbox().GetStatement()) == 0 {
					return err
				}
				_, key, err := evidence.CheckRun(ctx, cl, tenant, r.GetSandbox())
				if err != nil {
					return err
				}
				env.Infof("attestation verified: it is signed with key %s… and matches the claim's agent, delegation, template and command", key.String()[:16])
				return nil
			})
		},
	}
	c.Flags().BoolVar(&output, "addenda", false, "also show the command's output")
	return c
}

func newSandboxListCmd(env *cmdenv.Env) *cobra.Command {
	var state string
	var limit uint32
	c := &cobra.Command{
		Use: "list", Short: "List runs, newest first", Args: cmdenv.NoArgs,
		Example: "  creto sandbox list --state finished",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewSandboxServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]sandboxView, string, error) {
					r, err := rpc.ListSandboxes(ctx, &cretov1.ListSandboxesRequest{Tenant: tenant, State: state, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetSandboxes(), sandboxOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().StringVar(&state, "state", "", "only this state: claimed, running, finished, killed, failed, expired")
	cmdenv.OneOf(c, "state", "claimed", "running", "finished", "killed", "failed", "expired")
	c.Flags().Uint32Var(&limit, "limit", 100, "maximum number of results; 0 lists all")
	return c
}
