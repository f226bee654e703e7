package gateway

import (
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// testCase is a scenario and the number of calls that it must leave unresolved.
type testCase struct {
	name       string
	run        func(*testing.T, *scenario)
	unresolved int
}

// parallelCases affect only their own accounts and gateways.
var parallelCases = []testCase{
	{"ConcurrentCallsStayWithinBudget", concurrentCallsStayWithinBudget, 0},
	{"ReplicasShareOneBudget", replicasShareOneBudget, 0},
	{"BurstWaitsForRunningCalls", burstWaitsForRunningCalls, 0},
	{"BusyBudgetIsRetryable", busyBudgetIsRetryable, 0},
	{"BudgetRefusalIsNotRetried", budgetRefusalIsNotRetried, 0},
	{"NoRouteSkipsTheBudget", noRouteSkipsTheBudget, 0},
	{"FreeModelWorksOnEmptyBudget", freeModelWorksOnEmptyBudget, 0},
	{"ParentAccountsLimitAgents", parentAccountsLimitAgents, 0},
	{"DelegationLinksLimitAgents", delegationLinksLimitAgents, 0},
	{"TokenQuotaLimitsCalls", tokenQuotaLimitsCalls, 0},
	{"ThrottleIsChargedAtSettlement", throttleIsChargedAtSettlement, 0},

	{"FinishedCallsLeaveNoHold", finishedCallsLeaveNoHold, 0},
	{"UnpricedCallIsRefused", unpricedCallIsRefused, 0},
	{"InputInFinalDeltaCounts", inputInFinalDeltaCounts, 0},
	{"CumulativeUsageIsNotSummed", cumulativeUsageIsNotSummed, 0},
	{"CachedStreamCostsSameAsPlainCall", cachedStreamCostsSameAsPlainCall, 0},
	{"LimitUsesFieldUpstreamHonors", limitUsesFieldUpstreamHonors, 0},
	{"LongContextReservesHigherRate", longContextReservesHigherRate, 0},
	{"OverrunDisablesDeploymentOnAllReplicas", overrunDisablesDeploymentOnAllReplicas, 0},
	{"CostVerifiesOffline", costVerifiesOffline, 0},

	{"StreamsAreNotBuffered", streamsAreNotBuffered, 0},
	{"BadRequestsReserveNothing", badRequestsReserveNothing, 0},
	{"UnboundedRequestNeedsAllowance", unboundedRequestNeedsAllowance, 0},
	{"InvalidTokensAreRefused", invalidTokensAreRefused, 0},
	{"KillSwitchIsNamed", killSwitchIsNamed, 0},
	{"StoredResponsesBelongToOneAgent", storedResponsesBelongToOneAgent, 0},
	{"ProviderKeyIsReloaded", providerKeyIsReloaded, 0},
	{"RedirectsAreNotFollowed", redirectsAreNotFollowed, 0},

	{"AbandonedStreamIsCharged", abandonedStreamIsCharged, 0},
	{"RevokedTokenStillSettles", revokedTokenStillSettles, 0},
	{"RestartKeepsSpend", restartKeepsSpend, 0},
	{"UnresolvedCallsAreNotAwaited", unresolvedCallsAreNotAwaited, 1},
	{"UnknownUsageKeepsTheHold", unknownUsageKeepsTheHold, 24},
	{"ResolveEndsTheHold", resolveEndsTheHold, 0},
	{"GatewayKillInMidStream", gatewayKillInMidStream, 3},

	{"CodingAgentSpendsItsBudget", codingAgentSpendsItsBudget, 0},

	{"UncheckedToolCallIsRefused", uncheckedToolCallIsRefused, 0},
	{"EvidenceWaitsForTheSettlement", evidenceWaitsForTheSettlement, 0},
	{"CodexIsMatchedByThread", codexIsMatchedByThread, 0},

	{"RoutesFitEveryClient", routesFitEveryClient, 0},
	{"FallbackKeepsResidency", fallbackKeepsResidency, 0},
	{"RefusalStopsEachClient", refusalStopsEachClient, 0},
	{"StalledUploadsStarveNobody", stalledUploadsStarveNobody, 0},
	{"ReloadKeepsRunningCalls", reloadKeepsRunningCalls, 0},
	{"RevokedGatewayTokenIsRenewed", revokedGatewayTokenIsRenewed, 0},
	{"OutageIsReportedAndResolved", outageIsReportedAndResolved, 0},
}

// moreCases are parallelCases for routing, token counts and provider faults.
var moreCases = []testCase{
	{"AliasesFollowWeights", aliasesFollowWeights, 0},
	{"FallbackFollowsOrder", fallbackFollowsOrder, 0},
	{"PaidFallbackReservesAgain", paidFallbackReservesAgain, 0},
	{"NoFallbackAfterFirstByte", noFallbackAfterFirstByte, 1},
	{"HeaderOnlyTightensDataClass", headerOnlyTightensDataClass, 0},

	{"SubagentsRunTogether", subagentsRunTogether, 0},
	{"CountsSurviveRestart", countsSurviveRestart, 0},
	{"RewrittenHistoryStaysWithinBudget", rewrittenHistoryStaysWithinBudget, 0},
	{"OutputLimitFitsTheBudget", outputLimitFitsTheBudget, 0},
	{"FinishedCallLowersNoLimit", finishedCallLowersNoLimit, 0},
	{"ProviderCountIsAnEstimate", providerCountIsAnEstimate, 0},
	{"UnknownFieldIsAnEstimate", unknownFieldIsAnEstimate, 0},

	{"ProviderErrorsCostNothing", providerErrorsCostNothing, 1},
	{"OutagePausesDeployment", outagePausesDeployment, 1},
	{"OutageHealsOnAllReplicas", outageHealsOnAllReplicas, 1},
	{"FailedLargeCallLeavesRoomForRetry", failedLargeCallLeavesRoomForRetry, 1},
	{"BrokenStreamShrinksHold", brokenStreamShrinksHold, 1},
	{"ReachedLimitIsRecorded", reachedLimitIsRecorded, 0},
	{"DisconnectCancelsCall", disconnectCancelsCall, 4},
	{"ProtocolHeadersReachProvider", protocolHeadersReachProvider, 0},
}

// serialCases disturb the whole cluster, or have spares that other cases would outdate. Those that
// move the clock come last, because a restart resets it.
var serialCases = []testCase{
	{"SpareIsUsedOnce", ahead(spareIsUsedOnce), 2},
	{"StopsReturnSpares", ahead(stopsReturnSpares), 0},
	{"SpareSkipsNoToolCheck", ahead(spareSkipsNoToolCheck), 0},
	{"SpareSkipsNoGuardrail", ahead(spareSkipsNoGuardrail), 0},

	{"LeaderKillInMidStream", leaderKillInMidStream, 0},
	{"NoQuorumSendsNothing", noQuorumSendsNothing, 0},
	{"SpooledSettlementSurvivesRestart", spooledSettlementSurvivesRestart, 0},
	{"NodeRunsTheGateway", nodeRunsTheGateway, 0},
	{"TimeoutAndCrashKeepTheHold", timeoutAndCrashKeepTheHold, 2},
	{"MidnightCallChargesGrantPeriod", midnightCallChargesGrantPeriod, 0},
}

// runCase runs a case. Then it matches the providers' bills with the ledger, and searches the
// gateways' files and metrics for prompts and keys.
func (n *tenant) runCase(t *testing.T, c testCase) {
	s := n.newScenario(t)
	c.run(t, s)
	equal(t, "unresolved calls", s.audit().unresolvedCalls, c.unresolved)
	for _, g := range s.gateways {
		g.checkNoSecrets()
	}
}

// TestGateway runs the acceptance cases on one cluster.
func TestGateway(t *testing.T) {
	lane.E2E(t)
	runCases(t, parallelCases, serialCases)
}

func TestGatewayRoutingAndFaults(t *testing.T) {
	lane.E2E(t)
	runCases(t, moreCases, nil)
}

func runCases(t *testing.T, parallel, serial []testCase) {
	n := startTenant(t)
	t.Run("parallel", func(t *testing.T) {
		for _, c := range parallel {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				n.runCase(t, c)
			})
		}
	})
	t.Run("serial", func(t *testing.T) {
		for _, c := range serial {
			t.Run(c.name, func(t *testing.T) { n.runCase(t, c) })
		}
	})
	t.Run("LedgerIsConsistentAndHasNoSecrets", func(t *testing.T) { n.stopAndCheck(t) })
}
