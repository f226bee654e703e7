package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

var isolations = []string{"container", "userspace-kernel", "vm", "confidential"}

// accessFlags adds the flags that say what a new sandbox can reach.
func accessFlags(c *cobra.Command, o *creto.SandboxOptions) {
	c.Flags().StringVar(&o.Network, "network", "", "what the sandbox can reach: policy (what egress policies permit; the default), inference or none")
	cmdenv.OneOf(c, "network", "policy", "inference", "none")
	c.Flags().StringSliceVar(&o.Secrets, "secret", nil, "name of a node's secret that the sandbox may use, or creto.inference to call models as the agent; repeatable")
}

// limitFlags adds the flags for resource limits. defaults describes the default of each.
func limitFlags(c *cobra.Command, t *sandboxspec.Template, defaults func(value string) string) {
	f := c.Flags()
	f.Float64Var(&t.CPU, "cpu", 0, "CPU limit in cores, such as 0.5"+defaults("1"))
	f.StringVar(&t.Memory, "memory", "", "memory limit"+defaults("512MiB"))
	f.Uint64Var(&t.Processes, "processes", 0, "limit on processes and threads"+defaults("128"))
	f.StringVar(&t.Disk, "disk", "", "writable space, which counts toward the memory limit"+defaults("256MiB"))
	f.StringVar(&t.Isolation, "isolation", "", "minimum isolation: "+strings.Join(isolations, ", ")+defaults("userspace-kernel"))
	cmdenv.OneOf(c, "isolation", isolations...)
}

// setLimits copies the values of limitFlags.
func setLimits(o *creto.SandboxOptions, t *sandboxspec.Template) error {
	r, err := sandboxspec.ParseResources(t.CPU, t.Memory, t.Processes, t.Disk)
	if err != nil {
		return exit.UsageError(err)
	}
	o.Isolation = t.Isolation
	o.Resources = &cretov1.SandboxResources{CpuMillis: r.CPU, MemoryBytes: r.Memory, Processes: r.Processes, DiskBytes: r.Disk}
	return nil
}

func checkLifetime(name string, d time.Duration) error {
	if d < time.Second || d > time.Duration(kind.MaxWall) {
		return exit.UsageError(fmt.Errorf("%s %s must be from 1s to 24h", name, d))
	}
	return nil
}

var errNoTemplateFlag = exit.UsageError(errors.New("--template is required"), "`creto sandbox template list` shows the templates")

func newCreateCmd(env *cmdenv.Env) *cobra.Command {
	var o creto.SandboxOptions
	var limits sandboxspec.Template
	var defaults commandOptions
	c := &cobra.Command{
		Use: "create --template NAME", Short: "Create a sandbox",
		Long: `Create a sandbox for an agent. It runs until it is killed or reaches a timeout, and its usage is
charged to the agent's account.

Limits can be lower than the template's. Such a sandbox is not taken from the warm pool.`,
		Example: "  id=$(creto sandbox create --agent bot --template python --timeout 1h -q)",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if o.Template == "" {
				return errNoTemplateFlag
			}
			if err := cmp.Or(checkLifetime("--timeout", o.Timeout), setLimits(&o, &limits)); err != nil {
				return err
			}
			command, err := defaults.parse(env, nil)
			if err != nil {
				return err
			}
			o.Env, o.Dir = command.Env, command.Dir
			return asAgent(c.Context(), env, func(a *agentClient) error {
				s, err := a.create(c.Context(), o)
				if err != nil {
					return err
				}
				info, err := s.Info(c.Context())
				if err != nil {
					return fmt.Errorf("sandbox %d was created, but reading it failed: %w", s.ID(), err)
				}
				return printSandbox(env, sandboxOf(info))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.Template, "template", "", "name of the template")
	f.DurationVar(&o.Timeout, "timeout", 10*time.Minute, "end the sandbox after this long, unless it is extended")
	f.DurationVar(&o.IdleTimeout, "idle-timeout", 0, "end the sandbox after this long without a running command or a file transfer (default: never)")
	f.DurationVar(&o.Wait, "wait", 30*time.Second, "how long to wait for a node with free capacity, at most 50s")
	f.StringVar(&o.Key, "idempotency-key", "", "return the same sandbox if the command is repeated with this key")
	f.StringArrayVarP(&defaults.env, "env", "e", nil, "environment variable of every command, as NAME=VALUE; repeatable; not recorded in the log")
	f.StringVarP(&defaults.dir, "workdir", "w", "", "working directory, which is created (default: the image's if it is writable, or else the home directory)")
	accessFlags(c, &o)
	limitFlags(c, &limits, func(string) string { return " (default: the template's)" })
	return c
}

// createGrace is how long an interrupted command still waits for its sandbox, in order to kill it.
const createGrace = 3 * time.Second

// create creates a sandbox, and kills it again if the command was interrupted meanwhile.
func (a *agentClient) create(ctx context.Context, o creto.SandboxOptions) (*creto.Sandbox, error) {
	call, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(createGrace, cancel) })()
	s, err := a.Create(call, o)
	switch {
	case ctx.Err() == nil || o.Key != "": // with a key, the sandbox can be an earlier command's
		return s, explainCreate(err, a.env.Settings.From["token"] == cmdenv.FromLogin)
	case err != nil:
		return nil, exit.LocalError(ctx.Err(), "the sandbox may still start, and then runs until its timeout; see `creto sandbox list`")
	}
	_, err = killDetached(ctx, s)
	return nil, cmp.Or(err, ctx.Err())
}

// killDetached kills a sandbox even if ctx has ended.
func killDetached(ctx context.Context, s *creto.Sandbox) (*cretov1.Sandbox, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	info, err := s.Kill(ctx)
	if err != nil {
		return nil, fmt.Errorf("sandbox %d may run until its timeout, because killing it failed: %w", s.ID(), err)
	}
	return info, nil
}

func newExtendCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "extend ID DURATION", Short: "Set how much longer a sandbox may run",
		Long:    "Set how much longer a sandbox may run. The duration counts from now and can be at most 24h.",
		Example: "  creto sandbox extend 120 30m --agent bot",
		Args:    cmdenv.ExactArgs("ID", "DURATION"),
		RunE: func(c *cobra.Command, args []string) error {
			timeout, err := time.ParseDuration(args[1])
			if err != nil {
				return exit.UsageError(fmt.Errorf("%q is not a duration, such as 90s or 2h", args[1]))
			}
			if err := checkLifetime("the duration", timeout); err != nil {
				return err
			}
			return changeSandbox(c.Context(), env, args[0], func(s *creto.Sandbox, ctx context.Context) (*cretov1.Sandbox, error) {
				return s.Extend(ctx, timeout)
			})
		},
	}
}

// changeSandbox makes one call within --timeout and prints the sandbox.
func changeSandbox(ctx context.Context, env *cmdenv.Env, id string, change func(*creto.Sandbox, context.Context) (*cretov1.Sandbox, error)) error {
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	return withSandbox(ctx, env, id, func(_ *agentClient, s *creto.Sandbox) error {
		info, err := change(s, ctx)
		if err != nil {
			return err
		}
		return printSandbox(env, sandboxOf(info))
	})
}

// killAsAgent kills a sandbox of the token's agent, or stops a run for the person of a login.
func killAsAgent(ctx context.Context, env *cmdenv.Env, id string) error {
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	return withSandbox(ctx, env, id, func(a *agentClient, s *creto.Sandbox) error {
		if env.Settings.From["as"] == "" {
			// If the caller may not stop it as a run, it can still be the agent's own sandbox.
			if err := stopRun(ctx, a, s.ID()); status.Code(err) != codes.PermissionDenied {
				return err
			}
		}
		info, err := s.Kill(ctx)
		if err != nil {
			return err
		}
		return printSandbox(env, sandboxOf(info))
	})
}

func newKillCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "kill ID", Short: "End a sandbox",
		Long: `End a sandbox and show its final usage. Its files are lost, but the work of a run is saved.

With --agent or an agent's token, the agent kills its own sandbox. A login also stops the runs of your
workloads, and of CI jobs that you started. Otherwise the command is signed by the tenant's authority,
or by the agent's owner or a tenant admin (--as).`,
		Example: "  creto sandbox kill 120 --agent bot\n  creto sandbox kill 120 --as ada",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			if signer := env.Settings.From["as"]; signer == "--agent" || signer == "" && env.Settings.HasAgentToken() {
				return killAsAgent(c.Context(), env, args[0])
			}
			id, err := parseID(args[0])
			if err != nil {
				return err
			}
			body, err := (&kind.KillBody{Claim: id}).Encode()
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				_, err := w.Do(ctx, kind.Kill, body)
				refused, ok := errors.AsType[*creto.RefusedError](err)
				if hasEnded := ok && refused.Result.Outcome == verify.OutcomeClosed; err != nil && !hasEnded {
					return err
				}
				tenant := w.Tenant()
				r, err := cretov1.NewSandboxServiceClient(w.Client).AwaitSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: tenant[:], Claim: id, TimeoutMs: 10_000})
				if err != nil {
					return fmt.Errorf("sandbox %d was killed, but reading it failed: %w", id, err)
				}
				return printSandbox(env, sandboxOf(r.GetSandbox()))
			})
		},
	}
}
