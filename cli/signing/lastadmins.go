package signing

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvers"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// AdminGuard keeps a command from leaving one admin by accident under the rule of two admins.
type AdminGuard struct{ allowed bool }

// AddFlag adds the flag with which an admin can be stopped at once.
func (g *AdminGuard) AddFlag(c *cobra.Command) {
	c.Flags().BoolVar(&g.allowed, "leave-one-admin", false, "continue although no two admins can then confirm a protected change")
}

// Check must precede a step after which an admin can no longer confirm changes.
func (g *AdminGuard) Check(ctx context.Context, w *Actor, admin nhi.ID) error {
	if g.allowed {
		return nil
	}
	tenant := w.Tenant()
	settings, err := cretov1.NewChangeServiceClient(w.Client).GetChangeSettings(ctx, &cretov1.GetChangeSettingsRequest{Tenant: tenant[:]})
	if err == nil && !settings.GetTwoAdmins() { // a cluster admin's connection can read this, but not the people
		return nil
	}
	const hint = "to stop a departed or compromised admin now, repeat the command with --leave-one-admin"
	check, err := approvers.CheckAdmins(ctx, w.Client, tenant, admin)
	if err != nil {
		return exit.LocalError(fmt.Errorf("%v; %w", err, change.ErrNotMade), hint)
	}
	if !check.GetLeavesOneAdmin() {
		return nil
	}
	return &exit.Failure{
		Code:  exit.Refused,
		Err:   fmt.Errorf("add the successor first: %s; %w", approvers.OneAdminLeft, change.ErrNotMade),
		Hints: []string{"invite the successor as a tenant admin on the console's People page, and wait for their passkey", hint},
	}
}
