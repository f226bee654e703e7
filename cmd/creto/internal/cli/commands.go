package cli

import (
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/agent"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/apply"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/approval"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/billing"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/cluster"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/demo"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/identity"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/ledger"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/meter"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/sandbox"
	"github.com/creto-systems/creto/cmd/creto/internal/cli/server"
)

// addCommands adds what talks to a cluster, or is one.
func addCommands(env *cmdenv.Env, add func(group string, list ...*cobra.Command)) {
	add(groupPeople, agent.NewAgentCmd(env), identity.NewTenantCmd(env), identity.NewIdentityCmd(env), identity.NewDelegationCmd(env), identity.NewTokenCmd(env), identity.NewRoleCmd(env), ledger.NewRetentionCmd(env), ledger.NewEraseCmd(env))
	add(groupSelf, newConfigCmd(env), newEnvCmd(env))
	add(groupWork, ledger.NewEventCmd(env), meter.NewAccountCmd(env), meter.NewMeterCmd(env), billing.NewCustomerCmd(env), billing.NewPlanCmd(env), billing.NewSubscriptionCmd(env), meter.NewQuotaCmd(env), meter.NewUsageCmd(env), apply.NewDiffCmd(env), apply.NewApplyCmd(env), apply.NewExportCmd(env), billing.NewPriceCmd(env), billing.NewInvoiceCmd(env), billing.NewWalletCmd(env), billing.NewContractCmd(env), billing.NewStripeCmd(env), approval.NewPolicyCmd(env), approval.NewApprovalCmd(env), sandbox.NewSandboxCmd(env))
	add(groupProof, ledger.NewLedgerCmd(env), ledger.NewMonitorCmd(env))
	add(groupRun, demo.NewLoadCmd(env), meter.NewEnforceCmd(env))
	add(groupRun, server.NewDevCmd(env), server.NewServerCmd(env), server.NewInitCmd(env), cluster.NewClusterCmd(env), cluster.NewRecoverCmd(env), cluster.NewRestoreCmd(env), cluster.NewKekCmd(env), sandbox.NewSandboxNodeCmd(env), cluster.NewDebugCmd(env), demo.NewDemoCmd())
}
