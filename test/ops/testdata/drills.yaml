# The tests that exercise each alert and runbook, as DIRECTORY.TEST. TestDrillCoverage requires an
# entry for every alert and every page of docs/runbooks.

# The test that causes each alert's fault. It must also be listed under the alert's runbook. Tests
# outside test/ops check the metrics without Prometheus.
alerts:
  CretoNoLeader: test/ops.TestRunbooksUnderSystemd
  CretoNodeDown: test/ops.TestRunbooksUnderSystemd
  CretoNodeNotReady: test/ops.TestRunbooksUnderSystemd
  CretoNoNodeToSpare: test/ops.TestRunbooksUnderSystemd
  CretoLeaderChanges: test/ops.TestRunbooksUnderSystemd
  CretoNodeBehind: test/ops.TestAlertDrills
  CretoStateUnproven: test/ops.TestAlertDrills
  CretoPublishingStalled: test/ops.TestAlertDrills
  CretoWitnessFails: test/ops.TestAlertDrills
  CretoTimeNotCertified: test/ops.TestAlertDrills
  CretoClockDisagrees: test/ops.TestRunbooksUnderSystemd
  CretoTimeTainted: test/ops.TestAlertDrills
  CretoAnchorsFail: test/ops.TestAlertDrills
  CretoDiskFull: test/ops.TestRunbooksUnderSystemd
  CretoDiskFilling: test/ops.TestRunbooksUnderSystemd
  CretoDiskSlow: test/ops.TestAlertDrills
  CretoDiskReadErrors: test/ops.TestAlertDrills
  CretoLogDamaged: test/ops.TestAlertDrills
  CretoCertificateExpires: test/ops.TestRunbooksUnderSystemd
  CretoCertificateExpiresToday: test/ops.TestRunbooksUnderSystemd
  CretoPushback: test/ops.TestAlertDrills
  CretoSubmitSlow: test/ops.TestAlertDrills
  CretoInternalErrors: test/ops.TestAlertDrills
  CretoPeersRefused: test/ops.TestRunbooksUnderSystemd
  CretoLogRecordsDropped: test/ops.TestAlertDrills
  CretoFilesRunOut: test/ops.TestAlertDrills
  CretoEquivocation: test/ops.TestAlertDrills
  CretoBadSignature: test/ops.TestAlertDrills
  CretoAuditBehind: server.TestAuditLagLimit
  CretoPublishingHeld: test/ops.TestAlertDrills
  CretoErasureOverdue: test/ops.TestAlertDrills
  CretoRemoteBackupOld: server.TestRemoteBackupRestores
  CretoBackupOld: test/ops.TestAlertDrills
  CretoPruningStuck: test/ops.TestAlertDrills
  CretoArchiveFailing: server.TestFailingArchiveIsReported
  CretoArchiveBehind: server.TestFailingArchiveIsReported
  CretoHoldOld: test/ops.TestAlertDrills
  CretoAccessExpires: server.TestExpiryIsAnnounced
  CretoAccessExpiresToday: server.TestExpiryIsAnnounced
  CretoVaultTokenExpires: server.TestEndingVaultTokenIsReported
  CretoVaultTokenExpired: server.TestEndingVaultTokenIsReported
  CretoStripeBehind: test/ops.TestAlertDrills
  CretoStripeGraceEnding: test/ops.TestAlertDrills
  CretoStripeProblems: test/ops.TestAlertDrills
  CretoGatewayDown: test/gateway.TestGateway
  CretoGatewayNotReady: test/gateway.TestGateway
  CretoGatewayTokenExpires: test/gateway.TestGateway
  CretoGatewayReloadFailed: test/gateway.TestGateway
  CretoGatewayFallbackPrice: gateway.TestFallbackPriceOnEachPlatform
  CretoGatewayUncheckedToolCall: test/gateway.TestGateway
  CretoGatewayUnresolvedCalls: test/gateway.TestGateway

runbooks:
  access-expires.md:
    - server.TestExpiryIsAnnounced
    - cmd/creto.TestScripts # testdata/connection_expiry.txt
  archive.md:
    - server.TestFailingArchiveIsReported
    - ops/archive.TestEventsStayUntilTheArchiveIsVerified
    - test/company.TestDataLoss
  audit-behind.md:
    - server.TestAuditLagLimit
  backup-old.md:
    - test/ops.TestAlertDrills
    - server.TestRemoteBackupRestores
    - server.TestScheduledBackupRestores
    - ops/backups.TestFailedBackupKeepsOlderOnes
  backup.md:
    - test/cluster.TestRaft33
    - cmd/creto.TestScripts # testdata/backup.txt
    - server.TestRemoteBackupRestores
    - test/bucket.TestSeaweedFS
    - server.TestScheduledBackupRestores
    - ledger/backup.TestBackupDamage
    - server.TestAddendaAreCiphertextEverywhere
  bad-signature.md:
    - test/ops.TestAlertDrills
    - server.TestLeaderThatLiesIsDisputed
    - ledger/audit.TestBadSignatureIsDisputed
    - ledger.TestDispute
  certificate-expires.md:
    - test/ops.TestRunbooksUnderSystemd
    - test/ops.TestDrillCertificate
    - server.TestRenewSandboxSVID
    - test/cluster.TestCertificatesUnderLoad
  clock-disagrees.md:
    - test/ops.TestRunbooksUnderSystemd
    - server.TestRaft26LeaderClockAhead
    - server.TestSteppedClock
  command-stops-all.md:
    - server.TestSkipCommandThatStopsEveryNode
    - ledger.TestSkip
  deployment-fails.md:
    - test/company.TestCompany
    - gateway.TestNewKeyMakesAFailureObsolete
  disk-filling.md:
    - test/ops.TestRunbooksUnderSystemd
    - consensus.TestReserve
    - consensus.TestRaft08NearlyFullDisk
  disk-full.md:
    - test/ops.TestRunbooksUnderSystemd
    - consensus.TestImpairedLeaderGivesWay
    - consensus.TestRaft08NearlyFullDisk
    - consensus.TestFault05NoSpaceOnExt4
    - server.TestPushbackOverGRPC
  disk-slow.md:
    - test/ops.TestAlertDrills
    - consensus.TestRaft06HungDiskOfLeader
    - consensus.TestSlowDiskOfLeaderMovesLeadershipOnly
    - consensus.TestHungDiskOfFollowerStops
    - consensus.TestImpairedLeaderGivesWay
    - consensus.TestReadErrorIsNoDamage
  equivocation.md:
    - test/ops.TestAlertDrills
    - server.TestEquivocationIsPackaged
    - ledger/verify.TestTlog08ForkEvidence
  erasure-overdue.md:
    - test/ops.TestAlertDrills
    - server.TestErasureAndRotationOfACluster
    - server.TestErasedBytesLeaveEveryStore
  files-run-out.md:
    - test/ops.TestAlertDrills
    - test/ops.TestDrillPushbackAndFiles
    - server.TestListenerYields
    - consensus.TestListenerBoundsConnections
  gateway.md:
    - test/gateway.TestGateway
    - gateway.TestFallbackPriceOnEachPlatform
  hold-old.md:
    - test/ops.TestAlertDrills
    - server.TestRetentionOfACluster
  identity-provider.md:
    - test/company.TestCompany
    - access/openid.TestWatch
  internal-errors.md:
    - test/ops.TestAlertDrills
    - server.TestInternalErrorsAreCounted
  leader-changes.md:
    - test/ops.TestRunbooksUnderSystemd
    - test/ops.TestDrillLeaderChanges
    - consensus.TestRaft06HungDiskOfLeader
    - consensus.TestPartitionsInVirtualTime
  log-damaged.md:
    - test/ops.TestAlertDrills
    - consensus.TestRaft09BitFlipInLog
    - consensus.TestBitFlipIsNotReplayed
    - consensus.TestNodeThatForgetsDoesNotStart
    - consensus.TestDamageInFlightIsReported
    - consensus.TestDamageInFlightIsRemembered
  log-records-dropped.md:
    - test/ops.TestAlertDrills
    - server.TestFault23BlockedLogHoldsUpNothing
    - consensus.TestFault23BlockedLogSink
  lost-passkey.md:
    - test/company.TestTwoAdmins
    - setup/tenant.TestEmergency
  lost-passphrase.md:
    - test/deploy.TestDeployGuide # replaces a provider's key; no test moves to a new cluster
  lost-quorum.md:
    - test/cluster.TestRaft34
    - test/cluster.TestRestoreStopsAgentsAndAsksAgain
    - server.TestRecoveryRefusesALogBelowTheMark
    - consensus.TestOfflineLogRefuses
  no-leader.md:
    - test/ops.TestRunbooksUnderSystemd
    - test/ops.TestDrillMajorityDown
    - test/cluster.TestRaft01KillLeaderThenAll
  no-node-to-spare.md:
    - test/ops.TestRunbooksUnderSystemd
    - test/ops.TestDrillMajorityDown
  node-behind.md:
    - test/ops.TestAlertDrills
    - server.TestJoinAndReplace
    - server.TestStateTransfer
    - test/cluster.TestPartition
  node-down.md:
    - test/ops.TestRunbooksUnderSystemd
    - test/ops.TestDrillMajorityDown
    - test/cluster.TestRaft16ReplaceNode
    - consensus.TestRaft07FsyncErrorStopsFollower
    - test/cluster.TestRaft14DifferingStateHalts
  node-not-ready.md:
    - test/ops.TestRunbooksUnderSystemd
    - server.TestMixedLeapModes
    - test/ops.TestDrillMajorityDown
    - test/cluster.TestPartition
  peers-refused.md:
    - test/ops.TestRunbooksUnderSystemd
    - consensus.TestRaft31PeersAreBoundToTheirIdentity
    - server.TestFault24GarbageOnPorts
  pruning-stuck.md:
    - test/ops.TestAlertDrills
    - server.TestRetentionOfACluster
    - ledger.TestRetentionPrunesAPrefix
  publishing-held.md:
    - test/ops.TestAlertDrills
    - ledger/witness.TestTlog18WitnessIsAhead
    - ledger/publish.TestHold
  publishing-stalled.md:
    - test/ops.TestAlertDrills
    - ledger/publish.TestTlog07PublishMinority
    - ledger/publish.TestLyingVoter
    - ledger/publish.TestForkBeyondMark
  pushback.md:
    - test/ops.TestAlertDrills
    - test/ops.TestDrillPushbackAndFiles
    - server.TestPushbackOverGRPC
    - ledger/edge.TestFloodDelaysOthersByOneCommand
    - ledger/edge.TestRefusalsAreBounded
    - ledger/edge.TestOverloadIsRefusedAndNotQueued
  replace-a-node.md:
    - test/company.TestCompany
    - test/deploy.TestRecoveryRunbooks
    - test/ops.TestRunbooksUnderSystemd
    - test/cluster.TestRaft16ReplaceNode
    - server.TestJoinAndReplace
    - server.TestAddressOfAMemberIsRefused
  restore.md:
    - test/company.TestCompany
    - test/company.TestLostBilling
    - test/company.TestDisasterUnderLoad
    - test/company.TestHostReturnsToASnapshot
    - test/company.TestRolledBackStateIsKept
    - test/company.TestClusterOutlivesItsCopy
    - test/deploy.TestRecoveryRunbooks
    - test/cluster.TestRaft33
    - test/cluster.TestRestoreDoesNotRepeatAPayment
    - test/cluster.TestRestoreKeepsErasuresAndTotals
    - test/cluster.TestRestoreStopsAgentsAndAsksAgain
    - server.TestRestoreWithVault
    - server.TestRestoreRefuses
    - server.TestRestoredStateIsNotForTheOldLog
  retake-state.md:
    - server.TestRetakeInPlace
  rotate-recovery.md:
    - test/company.TestCompany
    - test/deploy.TestChangesUnderLoad
    - setup.TestRotateAndRestore
  second-tenant.md:
    - test/company.TestSecondTenant
  state-unproven.md:
    - test/ops.TestAlertDrills
    - server.TestStateTransfer
  stripe.md:
    - test/ops.TestAlertDrills
    - server.TestStripeOverAChangeOfLeader
    - server.TestStripeWithoutKey
  submit-slow.md:
    - test/ops.TestAlertDrills
    - consensus.TestSlowDiskOfLeaderMovesLeadershipOnly
    - test/ops.TestDrillLeaderChanges
  time-not-certified.md:
    - test/ops.TestAlertDrills
    - ledger.TestFault12Clocks
    - ledger.TestFault12MajorityStep
    - server.TestUnsureClocks
  time-tainted.md:
    - test/ops.TestAlertDrills
    - server.TestRaft27MajorityOfClocksWrong
    - server.TestFault21AuthoritiesHang
    - ledger.TestAnchors
  vault-token.md:
    - server.TestEndingVaultTokenIsReported
    - ledger/vault.TestRealServer
  witness-fails.md:
    - test/ops.TestAlertDrills
    - ledger/witness.TestTlog18WitnessRefuses
    - test/witness.TestLitewitness
