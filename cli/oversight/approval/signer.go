package approval

import (
	"context"
	"errors"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// asPerson acts in the signer's own name. It ignores a delegation from the environment, which is an agent's.
func asPerson(ctx context.Context, env *cmdenv.Env, by signing.Role, fn func(context.Context, *signing.Actor) error) error {
	if from := env.Settings.From["link"]; from != "--link" && from != "--agent" {
		env.Settings.Link = nhi.LinkID{}
	}
	return signing.Act(ctx, env, by, fn)
}

// asAgent calls withKey if a signing key is selected, and otherwise withToken.
func asAgent(ctx context.Context, env *cmdenv.Env, withKey func(context.Context, *signing.Actor) error,
	withToken func(context.Context, *creto.Client, *creto.Approvals) error,
) error {
	if env.Settings.Values["as"] != "" {
		return signing.Act(ctx, env, signing.ByActor, withKey)
	}
	if !env.Settings.HasAgentToken() {
		return exit.UsageError(errors.New("no signing key"), "pass --agent NAME or --as KEYFILE, or set CRETO_AS, or set CRETO_TOKEN to an agent's token")
	}
	return env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		api, err := cl.Approvals()
		if err != nil {
			return err
		}
		return cmdenv.TokenRefusal(withToken(ctx, cl, api))
	})
}

// printResult returns a function that prints the result of a submitted event.
func printResult(env *cmdenv.Env) func(*creto.Result, error) error {
	return func(r *creto.Result, err error) error {
		if err != nil {
			return err
		}
		return env.PrintObject(signing.SubmittedOf(r))
	}
}
