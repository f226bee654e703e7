package sandbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/run"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewSandboxCmd returns the "creto sandbox" command group.
func NewSandboxCmd(env *cmdenv.Env) *cobra.Command {
	c := cmdenv.Group("sandbox", "Run commands in attested sandboxes", "",
		newSandboxRunCmd(env), newCreateCmd(env), newSandboxListCmd(env), newRunsCmd(env), newTemplateCmd(env), newDoctorCmd(env))
	for _, verb := range []*cobra.Command{
		newExecCmd(env), newShellCmd(env), newUploadCmd(env), newDownloadCmd(env), newLsCmd(env),
		newPsCmd(env), newAttachCmd(env), newSignalCmd(env),
		newExtendCmd(env), newKillCmd(env), newSandboxShowCmd(env), newLogCmd(env), newSandboxEvidenceCmd(env), newFetchCmd(env),
	} {
		c.AddCommand(env.CompleteFirst(verb, cmdenv.CompleteSandboxes))
	}
	return c
}

// parseSize parses 64MiB, 1GiB, 100MB or a plain number of bytes.
func parseSize(s string) (uint64, error) {
	n, ok := sandboxspec.ParseSize(s)
	if !ok {
		return 0, exit.UsageError(fmt.Errorf("invalid size %q", s), "use a size such as 64MiB or 1GiB, or a number of bytes")
	}
	return n, nil
}

// agentClient is a connection with an agent's token.
type agentClient struct {
	*creto.Sandboxes
	conn   *creto.Client
	env    *cmdenv.Env
	tenant nhi.ID
}

// asAgent runs fn with the token of --agent, or else the configured token, and explains its error.
func asAgent(ctx context.Context, env *cmdenv.Env, fn func(*agentClient) error) error {
	for _, name := range []string{"as", "link", "account"} {
		if env.Settings.From[name] == "--"+name {
			return exit.UsageError(fmt.Errorf("--%s does not apply: a sandbox uses the delegation and account of its agent's token", name),
				"pass only --agent NAME, or --token-file")
		}
	}
	conn, tenant, err := env.DialAsAgent(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	api, err := conn.Sandboxes()
	if err != nil {
		return err
	}
	err = fn(&agentClient{api, conn, env, tenant})
	if refusal := env.Settings.LoginRefusal(); err != nil && refusal != nil && !errors.Is(err, run.ErrTokenEnding) && !errors.Is(err, errRunEnded) {
		return explainEndedLogin(env.Infof, err, refusal)
	}
	return explain(err)
}

// withSandbox is asAgent for a command whose first argument is a sandbox's ID.
func withSandbox(ctx context.Context, env *cmdenv.Env, id string, fn func(*agentClient, *creto.Sandbox) error) error {
	n, err := parseID(id)
	if err != nil {
		return err
	}
	return asAgent(ctx, env, func(a *agentClient) error { return fn(a, a.Attach(n)) })
}

func parseID(text string) (uint64, error) {
	id, err := cmdenv.ParseIndex("sandbox", text)
	if err != nil {
		return 0, exit.UsageError(fmt.Errorf("%q is not a sandbox ID", text), "`creto sandbox create` prints the ID, and `creto sandbox list` shows all")
	}
	return id, nil
}

// argsBetween requires the named arguments and allows some optional ones after them.
func argsBetween(optional int, required ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) > len(required) {
			args = append(args[:len(required):len(required)], args[min(len(args), len(required)+optional):]...)
		}
		return cmdenv.ExactArgs(required...)(c, args)
	}
}
