package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// minCallTimeout keeps a short --timeout, which may be meant for the command, from failing the
	// calls around it.
	minCallTimeout = 30 * time.Second
	// lifetimeMargin is how much longer than the command's --timeout its sandbox may run.
	lifetimeMargin = time.Minute
)

// sandboxOnlyFlags are the flags that a batch run would ignore.
var sandboxOnlyFlags = []string{"secret", "network", "env", "workdir", "tty", "cpu", "processes", "disk", "isolation"}

type runOptions struct {
	sandbox            creto.SandboxOptions
	command            commandOptions
	limits             sandboxspec.Template
	class              string
	timeout, wall, ttl time.Duration
	detach             bool
}

func newSandboxRunCmd(env *cmdenv.Env) *cobra.Command {
	var o runOptions
	c := &cobra.Command{
		Use: "run --template NAME -- PROGRAM [ARG…]", Short: "Run a command in a new sandbox",
		Long: `Create a sandbox, run one command in it and kill the sandbox. Standard input and output are streamed,
and creto exits with the command's exit code. With -o json, it prints one object with the captured
output instead. If you pass --timeout, it limits the command. The run is charged to the agent's account.

If "creto sandbox template list" does not show the template, the command is a batch run on a node
that was started with a template of that name. A batch run has no input and no network. creto prints
the node's signed report, and exits with 0 whenever the command runs to completion; the command's
own code is in the exit_code field. The output is stored outside the log so that it can be erased.
Read it again with "creto sandbox show CLAIM --addenda".`,
		Example: "  echo hello | creto sandbox run --agent bot --template python -- python3 -c 'print(input())'",
		Args:    cmdenv.MinOneArg("PROGRAM"),
		RunE: func(c *cobra.Command, args []string) error {
			if o.sandbox.Template == "" {
				return errNoTemplateFlag
			}
			return o.run(c, env, args)
		},
	}
	f := c.Flags()
	f.StringVar(&o.sandbox.Template, "template", "", "name of the template")
	f.StringVar(&o.class, "class", "process", "minimum isolation: process, container, userspace-kernel or vm; a template's own applies if it is stronger")
	cmdenv.OneOf(c, "class", "process", "container", "userspace-kernel", "vm")
	f.DurationVar(&o.wall, "wall", 30*time.Second, "wall-clock time limit; the default is for batch runs, and sandboxes get 10m, or enough for --timeout")
	limitFlags(c, &o.limits, func(string) string { return " (default: the template's)" })
	memory := f.Lookup("memory")
	o.limits.Memory, memory.DefValue = "256MiB", "256MiB"
	memory.Usage = "memory limit; the default is for batch runs, and sandboxes get the template's"
	f.DurationVar(&o.ttl, "ttl", 0, "batch runs: time limit for the report, including time in the queue (default: --wall plus 1m)")
	f.BoolVar(&o.detach, "detach", false, "batch runs: do not wait for the report")
	accessFlags(c, &o.sandbox)
	o.command.flags(c)
	return c
}

// run chooses between a sandbox and a batch run.
func (o *runOptions) run(c *cobra.Command, env *cmdenv.Env, args []string) error {
	ctx, given := c.Context(), c.Flags().Changed
	listTimeout := env.Settings.Timeout
	if given("timeout") {
		o.timeout, listTimeout = listTimeout, max(listTimeout, minCallTimeout)
	}
	if slices.ContainsFunc(sandboxOnlyFlags, given) {
		return o.runSandbox(c, env, args)
	}
	mayBeBatch := strings.HasPrefix(args[0], "/")
	templates, listErr := templateNames(ctx, env, listTimeout)
	switch {
	case slices.Contains(templates, o.sandbox.Template):
		return o.runSandbox(c, env, args)
	case !mayBeBatch && listErr != nil:
		return listErr
	case !mayBeBatch && len(templates) > 0:
		f := cmdenv.Explain(explain(&creto.SandboxError{
			Reason: creto.ErrNoTemplate, Message: fmt.Sprintf("%q is not one of the sandbox templates: %s", o.sandbox.Template, strings.Join(templates, ", ")),
		}))
		f.Hints = append(f.Hints, "for a batch run, give the program's absolute path")
		return f
	}
	body, err := o.batchClaim(args)
	if err = cmp.Or(err, listErr); err == nil {
		err = runBatch(ctx, env, body, o.detach)
	}
	if err == nil || len(templates) == 0 {
		return err
	}
	f := cmdenv.Explain(err)
	f.Hints = append(f.Hints, fmt.Sprintf("this was taken for a batch run, because %q is not one of the sandbox templates: %s",
		o.sandbox.Template, strings.Join(templates, ", ")))
	return f
}

// templateNames returns the names of the ledger's templates. It returns none if the
// caller cannot list them, but an outage is an error: a batch run has weaker isolation.
func templateNames(ctx context.Context, env *cmdenv.Env, timeout time.Duration) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := env.DialNodes(ctx, env.Settings.Addrs, creto.DefaultAttempts)
	if err != nil {
		return nil, nil // the batch run reports the settings
	}
	defer conn.Close()
	tenant := env.Settings.Tenant
	if api, err := conn.Sandboxes(); err == nil && tenant.IsZero() {
		tenant = api.Tenant()
	}
	if tenant.IsZero() {
		return nil, nil
	}
	pools, err := listPools(ctx, conn, tenant[:])
	switch status.Code(err) {
	case codes.PermissionDenied, codes.Unauthenticated, codes.NotFound:
		return nil, nil
	}
	return cmdenv.Map(pools, func(p *cretov1.SandboxPool) string { return p.GetTemplate().GetName() }), err
}

// runSandbox runs the command in a sandbox of its own.
func (o *runOptions) runSandbox(c *cobra.Command, env *cmdenv.Env, args []string) error {
	ctx, given := c.Context(), c.Flags().Changed
	if given("detach") || given("ttl") {
		return exit.UsageError(errors.New("--detach and --ttl apply only to batch runs"), "use `creto sandbox create` for a sandbox that outlives the command")
	}
	if given("class") && given("isolation") {
		return exit.UsageError(errors.New("--class and --isolation set the same limit"), "pass only --isolation")
	}
	if o.class != "process" {
		o.limits.Isolation = o.class
	}
	if !given("memory") {
		o.limits.Memory = ""
	}
	if o.timeout != 0 {
		if o.timeout > time.Duration(kind.MaxWall) {
			return exit.UsageError(fmt.Errorf("--timeout %s must be at most 24h", o.timeout))
		}
		env.Settings.Timeout = minCallTimeout
		o.sandbox.Timeout = min(o.timeout+lifetimeMargin, time.Duration(kind.MaxWall))
	}
	if given("wall") {
		if err := checkLifetime("--wall", o.wall); err != nil {
			return err
		}
		o.sandbox.Timeout = o.wall
	}
	command, err := o.command.parse(env, args)
	if err := cmp.Or(err, setLimits(&o.sandbox, &o.limits)); err != nil {
		return err
	}
	command.Timeout = o.timeout
	return asAgent(ctx, env, func(a *agentClient) error {
		s, err := a.create(ctx, o.sandbox)
		if err != nil {
			return err
		}
		runErr := execute(ctx, env, s, command)
		info, err := killDetached(ctx, s)
		if err != nil {
			env.Infof("warning: %s", cmdenv.Explain(err).Text())
		}
		if runErr != nil {
			a.reportDenials(ctx, info)
		}
		return runErr
	})
}
