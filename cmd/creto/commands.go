package main

import "github.com/spf13/cobra"

// addCommands adds what talks to a cluster, or is one.
func (a *app) addCommands(add func(group string, list ...*cobra.Command)) {
	add(groupPeople, a.tenantCmd(), a.identityCmd(), a.delegationCmd(), a.tokenCmd(), a.roleCmd(), a.retentionCmd(), a.eraseCmd())
	add(groupSelf, a.configCmd(), a.envCmd())
	add(groupWork, a.eventCmd(), a.accountCmd(), a.meterCmd(), a.customerCmd(), a.planCmd(), a.subscriptionCmd(), a.quotaCmd(), a.usageCmd(), a.diffCmd(), a.applyCmd(), a.exportCmd(), a.priceCmd(), a.invoiceCmd(), a.walletCmd(), a.contractCmd(), a.stripeCmd(), a.policyCmd(), a.approvalCmd(), a.sandboxCmd())
	add(groupProof, a.ledgerCmd(), a.monitorCmd())
	add(groupRun, a.loadCmd(), a.enforceCmd())
	add(groupRun, a.devCmd(), a.serverCmd(), a.initCmd(), a.clusterCmd(), a.recoverCmd(), a.restoreCmd(), a.kekCmd(), a.sandboxNodeCmd(), a.debugCmd(), newDemoCmd())
}
