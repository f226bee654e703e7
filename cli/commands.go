package cli

import (
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/access/agent"
	"github.com/creto-systems/creto/cli/access/approver"
	"github.com/creto-systems/creto/cli/access/identity"
	"github.com/creto-systems/creto/cli/access/login"
	"github.com/creto-systems/creto/cli/access/suite"
	"github.com/creto-systems/creto/cli/access/workload"
	"github.com/creto-systems/creto/cli/admin/apply"
	"github.com/creto-systems/creto/cli/billing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/demo"
	"github.com/creto-systems/creto/cli/gateway/inference"
	"github.com/creto-systems/creto/cli/ledger"
	"github.com/creto-systems/creto/cli/messaging/message"
	"github.com/creto-systems/creto/cli/meter"
	"github.com/creto-systems/creto/cli/notify/channel"
	"github.com/creto-systems/creto/cli/ops/cluster"
	"github.com/creto-systems/creto/cli/ops/update"
	"github.com/creto-systems/creto/cli/oversight/approval"
	"github.com/creto-systems/creto/cli/oversight/hook"
	"github.com/creto-systems/creto/cli/oversight/mcp"
	"github.com/creto-systems/creto/cli/sandbox"
	"github.com/creto-systems/creto/cli/server"
)

// addCommands adds the top-level commands, under the headings that the help shows.
func addCommands(root *cobra.Command, env *cmdenv.Env) {
	if len(env.Args) > 0 && env.Args[0] == "hook" { // it starts twice for every tool call
		root.AddCommand(cmdenv.AsAgent(hook.NewHookCmd(env)))
		return
	}
	add := func(heading string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: heading, Title: heading + ":"})
		for _, c := range commands {
			c.GroupID = heading
			root.AddCommand(c)
		}
	}
	add("Getting started", demo.NewDemoCmd(), server.NewDevCmd(env, Run), newEnvCmd(env))
	add("Agents and access",
		login.NewLoginCmd(env), login.NewLogoutCmd(env), login.NewAuthCmd(env),
		agent.NewAgentCmd(env), cmdenv.AsAgent(sandbox.WithRuns(env, agent.NewRunCmd(env))),
		message.NewMessageCmd(env), identity.NewTenantCmd(env), identity.NewIdentityCmd(env),
		identity.NewDelegationCmd(env), identity.NewTokenCmd(env), identity.NewRoleCmd(env),
		workload.NewWorkloadCmd(env), suite.NewKeyCmd(env), suite.NewSuiteCmd(env))
	add("Usage and quotas",
		meter.NewAccountCmd(env), meter.NewMeterCmd(env), meter.NewQuotaCmd(env), meter.NewBudgetCmd(env), meter.NewUsageCmd(env),
		meter.NewEnforceCmd(env), inference.NewInferenceCmd(env))
	add("Billing",
		billing.NewCustomerCmd(env), billing.NewPlanCmd(env), billing.NewSubscriptionCmd(env),
		billing.NewPriceCmd(env), billing.NewInvoiceCmd(env), billing.NewWalletCmd(env),
		billing.NewContractCmd(env), billing.NewStripeCmd(env))
	add("Approvals and sandboxes",
		approval.NewPolicyCmd(env), approval.NewApprovalCmd(env), approval.NewKillSwitchCmd(env),
		approver.NewApproverCmd(env),
		cmdenv.AsAgent(hook.NewHookCmd(env)), cmdenv.AsAgent(mcp.NewMCPCmd(env)), mcp.NewGatewayCmd(env),
		channel.NewChannelCmd(env), sandbox.NewSandboxCmd(env),
		sandbox.NewSandboxNodeCmd(env))
	add("Audit and retention",
		agent.NewActivityCmd(env), ledger.NewEventCmd(env), ledger.NewLedgerCmd(env), ledger.NewAuditCmd(env), ledger.NewVerifyCmd(env),
		ledger.NewMonitorCmd(env), ledger.NewRetentionCmd(env), ledger.NewEraseCmd(env))
	add("Declarative configuration", apply.NewDiffCmd(env), apply.NewApplyCmd(env), apply.NewExportCmd(env))
	add("Cluster operations",
		server.NewSetupCmd(env), server.NewInitCmd(env), server.NewServerCmd(env), cluster.NewClusterCmd(env),
		identity.NewAdminCmd(env), update.NewUpdateCmd(env),
		cluster.NewRecoverCmd(env), cluster.NewRestoreCmd(env), cluster.NewKekCmd(env),
		cluster.NewDoctorCmd(env), cluster.NewDebugCmd(env), demo.NewLoadCmd(env), server.NewBootstrapCmd(env))
	add("Other", newConfigCmd(env), newVersionCmd(env), newCompletionCmd(env))
	root.SetHelpCommandGroupID("Other")
}
