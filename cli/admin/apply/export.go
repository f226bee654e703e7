package apply

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/admin/manifest"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewExportCmd returns the "export" command.
func NewExportCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	var readable bool
	c := &cobra.Command{
		Use: "export", Short: "Export the tenant's configuration as YAML",
		Long: `Export accounts, meters, quotas, customers, price books, channels, sandbox templates and the policy
to a new directory for "creto diff" and "creto apply".
Accounts are named by ID, unless you pass --names. A later erasure does not reach names in the files.
Customers' personal data and secrets are omitted. Price books appear as hashes, because the ledger does not store their text.` + filesHelp,
		Example: "  creto export -f quotas/ && creto diff -f quotas/",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if dir == "" {
				return exit.UsageError(errors.New("--files is required"), "pass the name of a new directory")
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				m, err := manifest.Export(ctx, cl, nhi.ID(tenant), readable)
				if err != nil {
					return err
				}
				if err := m.Save(dir); err != nil {
					return exit.LocalError(fmt.Errorf("write configuration: %w", err))
				}
				for _, w := range m.Warnings {
					env.Infof("warning: %s", w)
				}
				for _, part := range m.Unread {
					env.Incomplete("%s", part)
				}
				env.Infof("exported %d accounts, %d meters, %d quotas, %d customers and %d price books to %s",
					len(m.Accounts), len(m.Meters), len(m.Quotas), len(m.Customers), len(m.Prices), filepath.Join(dir, manifest.ExportFile))
				return nil
			})
		},
	}
	c.Flags().StringVarP(&dir, "files", "f", "", "directory to create")
	c.Flags().BoolVar(&readable, "names", false, "write accounts by name, and budgets as in 200USD/month")
	return c
}
