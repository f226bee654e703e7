// Package inference implements the commands that run an inference gateway and inspect its calls.
package inference

import (
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
)

// NewInferenceCmd returns the "inference" command.
func NewInferenceCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("inference", "Run the inference gateway and inspect model calls",
		`The inference gateway serves the OpenAI and Anthropic APIs. It reserves each call's maximum cost
before it contacts the provider, and records the actual cost afterwards.`,
		newRegisterCmd(env), newServeCmd(env), newCallsCmd(env), newResolveCmd(env), newReconcileCmd(env), newProofCmd(env))
}
