package signing

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
)

// DuplicateNameFlag adds the flag that skips CheckNewName.
func DuplicateNameFlag(c *cobra.Command, allow *bool) {
	c.Flags().BoolVar(allow, "allow-duplicate-name", false, "accept a name that is the same as, or similar to, another identity's")
}

// CheckNewName refuses a name for a new identity that could be mistaken for an existing one. It
// only warns if the connection cannot read names, as a cluster admin's cannot.
func CheckNewName(ctx context.Context, env *cmdenv.Env, w *Actor, name string) error {
	err := names.CheckAvailable(ctx, w.Client, w.Tenant(), name, nhi.ID{})
	if _, taken := errors.AsType[*names.TakenError](err); taken {
		return exit.LocalError(err, "choose another name, or pass --allow-duplicate-name")
	}
	if errors.Is(err, names.ErrPartial) || status.Code(err) == codes.PermissionDenied {
		env.Infof("warning: these credentials cannot read all names, so %q may be a duplicate", name)
		return nil
	}
	return err
}
