// Package update implements the "creto update" commands.
package update

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/update"
	bundle "github.com/creto-systems/creto/ops/update"
)

// NewUpdateCmd returns the "update" command group.
func NewUpdateCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("update", "Verify, accept and install offline update bundles",
		`An update bundle is one file with a release's binaries and packages, signed with a release key.
Two admins verify and accept it, and the system log records both. Each node then installs it.
No step needs a network beyond the cluster. See docs/operations/air-gap.md.`,
		newKeygenCmd(env), newCreateCmd(env), newVerifyCmd(env), newAcceptCmd(env), newInstallCmd(env),
		newListCmd(env), newEnrollCmd(env))
}

// bundleError gives an error about a bundle its exit code and hint.
func bundleError(path string, err error) error {
	fail := func(code int, hint string) error {
		return &exit.Failure{Code: code, Err: fmt.Errorf("%s: %w", cmdenv.InputName(path), err), Hints: []string{hint}}
	}
	const fetchAgain = "do not use this file; get a new copy from its publisher"
	switch {
	case errors.Is(err, bundle.ErrMalformed):
		return fail(exit.Malformed, fetchAgain)
	case errors.Is(err, update.ErrSignature):
		return fail(exit.Signature, fetchAgain)
	case errors.Is(err, bundle.ErrUntrusted):
		return fail(exit.Untrusted, "get the publisher's public key over a trusted channel; never take it from the bundle")
	case errors.Is(err, bundle.ErrRefused):
		return fail(exit.Refused, "see `creto update list` and `creto cluster status`")
	}
	return err
}
