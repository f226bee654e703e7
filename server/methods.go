package server

import (
	"strings"

	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// subject is what a method is about.
type subject uint8

const (
	onCluster subject = iota // the cluster, or nothing that its request names
	onTenant                 // the tenant that the request names; 16 zero bytes are the system log
	onLog                    // the same; no tenant at all means the spine
)

// record says how an administrative act gets into the log before it takes effect.
type record uint8

const (
	noAct      record = iota // nothing is done that an administrator answers for
	actRecord                // the wrapper commits a leaf about the call before its handler is called
	actSigned                // the request holds the signed event; the handler acts on what the log says of it
	actHandler               // the handler commits its own acts first
)

// rule says what a method does, with what, and how that is recorded. A method without action has no rule, and nobody may call it.
type rule struct {
	action roles.Action
	on     subject
	act    record
}

// Rules of the methods that are about no log.
var (
	accessPublic   = rule{action: roles.Public}
	accessOperator = rule{action: roles.ClusterStatus}
	accessAdmin    = rule{action: roles.ClusterChange, act: actRecord}
	accessNode     = rule{action: roles.NodePeer}
	accessSandbox  = rule{action: roles.SandboxConnect}
)

// of is the rule of a method that is about the tenant its request names.
func of(action roles.Action) rule { return rule{action: action, on: onTenant} }

// methods is the one table of who may call what: method → action and resource. Which roles permit which action is written in
// nhi/authz/roles. A test holds the table against the registered services.
var methods = map[string]rule{
	cretov1.EventService_Submit_FullMethodName:     of(roles.EventSubmit),
	cretov1.EventService_GetEvent_FullMethodName:   of(roles.EventRead),
	cretov1.EventService_ListEvents_FullMethodName: of(roles.EventRead),
	cretov1.EventService_TailEvents_FullMethodName: of(roles.EventRead),

	cretov1.GatewayService_Record_FullMethodName:        of(roles.UsageRecord),
	cretov1.GatewayService_ListTokens_FullMethodName:    of(roles.IdentityRead),
	cretov1.GatewayService_GetDimensions_FullMethodName: of(roles.IdentityRead), // like GetTenant, for all who sign

	cretov1.WorkloadService_ListWorkloadBindings_FullMethodName: of(roles.IdentityRead),

	cretov1.InferenceService_ListCalls_FullMethodName: of(roles.MeterSplit),
	cretov1.InferenceService_GetToken_FullMethodName:  of(roles.IdentityRead),

	// The ledger checks the token again.
	cretov1.ReconciliationService_RecordReconciliation_FullMethodName: of(roles.UsageReconcile),

	// Every role with event.addenda can also read the proofs and requests that a file has.
	cretov1.EvidenceService_GetApprovalEvidence_FullMethodName: of(roles.EventAddenda),

	cretov1.LedgerService_GetHeads_FullMethodName:       {action: roles.LedgerRead, on: onLog},
	cretov1.LedgerService_GetProof_FullMethodName:       of(roles.LedgerProof),
	cretov1.LedgerService_GetConsistency_FullMethodName: {action: roles.LedgerRead, on: onLog},
	cretov1.LedgerService_Export_FullMethodName:         of(roles.LedgerExport),
	cretov1.LedgerService_GetTrust_FullMethodName:       accessPublic,

	cretov1.IdentityService_GetTenant_FullMethodName:      of(roles.IdentityRead),
	cretov1.IdentityService_GetIdentity_FullMethodName:    of(roles.IdentityRead),
	cretov1.IdentityService_ListIdentities_FullMethodName: of(roles.IdentityRead),
	cretov1.IdentityService_GetKey_FullMethodName:         of(roles.IdentityKey),
	cretov1.IdentityService_GetChain_FullMethodName:       of(roles.IdentityRead),
	cretov1.IdentityService_GetAuthority_FullMethodName:   of(roles.PolicyRead),

	cretov1.CredentialService_ListCredentials_FullMethodName: of(roles.IdentityRead),

	// nameAccess says which names the caller sees.
	cretov1.NameService_LookupName_FullMethodName: of(roles.IdentityRead),
	cretov1.NameService_GetNames_FullMethodName:   of(roles.IdentityRead),

	cretov1.RetentionService_GetRetention_FullMethodName:     of(roles.LedgerRead),
	cretov1.RetentionService_GetErasure_FullMethodName:       of(roles.LedgerRead),
	cretov1.RetentionService_ListErasures_FullMethodName:     of(roles.LedgerRead),
	cretov1.RetentionService_GetKeyEncryption_FullMethodName: accessOperator,

	// They also need event.payload and event.addenda; see more.
	cretov1.ErasureService_FindCustomerRequests_FullMethodName: of(roles.EventRead),
	cretov1.ErasureService_PlanErasure_FullMethodName:          of(roles.EventRead),

	cretov1.ArchiveService_WriteArchive_FullMethodName:   of(roles.LedgerRead), // and event.submit; see more
	cretov1.ArchiveService_ForwardArchive_FullMethodName: accessNode,

	cretov1.MCPRelayService_RelayMCP_FullMethodName: accessNode,

	cretov1.UpstreamCopyService_GetUpstreamCopy_FullMethodName: accessNode,

	cretov1.MeterService_GetQuota_FullMethodName:         of(roles.MeterRead),
	cretov1.MeterService_QueryUsage_FullMethodName:       of(roles.MeterRead),
	cretov1.MeterService_StreamUsage_FullMethodName:      of(roles.MeterRead),
	cretov1.MeterService_QueryDelegation_FullMethodName:  of(roles.MeterRead),
	cretov1.MeterService_StreamDelegation_FullMethodName: of(roles.MeterRead),
	cretov1.MeterService_ListAccounts_FullMethodName:     of(roles.MeterRead),
	cretov1.MeterService_ListReservations_FullMethodName: of(roles.MeterRead),
	cretov1.MeterService_GetLease_FullMethodName:         of(roles.MeterRead),

	// The ledger checks the token of a write again.
	cretov1.BudgetService_GetBudget_FullMethodName:    of(roles.MeterRead),
	cretov1.BudgetService_SetBudget_FullMethodName:    of(roles.UsageRecord),
	cretov1.BudgetService_DeleteBudget_FullMethodName: of(roles.UsageRecord),
	cretov1.BudgetService_Reserve_FullMethodName:      of(roles.UsageRecord),
	cretov1.BudgetService_Settle_FullMethodName:       of(roles.UsageRecord),

	cretov1.BudgetRequestService_RequestBudget_FullMethodName: of(roles.UsageRecord),

	cretov1.CatalogService_ListMeters_FullMethodName:      of(roles.MeterRead),
	cretov1.CatalogService_GetMeter_FullMethodName:        of(roles.MeterRead),
	cretov1.CatalogService_ListDefinitions_FullMethodName: of(roles.MeterRead),
	cretov1.CatalogService_QueryMeter_FullMethodName:      of(roles.MeterRead),
	cretov1.CatalogService_StreamMeter_FullMethodName:     of(roles.MeterRead),

	cretov1.CustomerService_ListCustomers_FullMethodName:     of(roles.MeterBilling),
	cretov1.CustomerService_GetCustomer_FullMethodName:       of(roles.MeterBilling),
	cretov1.CustomerService_ListPlans_FullMethodName:         of(roles.MeterBilling),
	cretov1.CustomerService_GetPlan_FullMethodName:           of(roles.MeterBilling),
	cretov1.CustomerService_ListSubscriptions_FullMethodName: of(roles.MeterBilling),
	cretov1.CustomerService_ResolvePayer_FullMethodName:      of(roles.MeterBilling),
	cretov1.CustomerService_ListUnassigned_FullMethodName:    of(roles.MeterBilling),

	cretov1.BillingService_ListBooks_FullMethodName:    of(roles.MeterRead),
	cretov1.BillingService_GetBook_FullMethodName:      of(roles.MeterRead),
	cretov1.BillingService_ListInvoices_FullMethodName: of(roles.MeterBilling),
	cretov1.BillingService_GetInvoice_FullMethodName:   of(roles.MeterBilling),
	cretov1.BillingService_ListPayers_FullMethodName:   of(roles.MeterBilling),
	cretov1.BillingService_ListFees_FullMethodName:     of(roles.MeterBilling),
	cretov1.BillingService_ListFunds_FullMethodName:    of(roles.MeterBilling),
	cretov1.BillingService_GetFund_FullMethodName:      of(roles.MeterBilling),

	cretov1.InvoiceService_PreviewInvoice_FullMethodName:     of(roles.InvoiceRead),
	cretov1.InvoiceService_IssueInvoice_FullMethodName:       of(roles.InvoiceRead), // the ledger checks the token again
	cretov1.InvoiceService_DraftInvoices_FullMethodName:      of(roles.InvoiceRead),
	cretov1.InvoiceService_GetInvoiceDocument_FullMethodName: of(roles.InvoiceRead),
	cretov1.InvoiceService_GetCreditNote_FullMethodName:      of(roles.InvoiceRead),
	cretov1.InvoiceService_StreamEvidence_FullMethodName:     of(roles.InvoiceRead),
	cretov1.AllowanceService_ListAllowances_FullMethodName:   of(roles.MeterBilling),
	cretov1.AllowanceService_ListCorrections_FullMethodName:  of(roles.InvoiceRead), // it has the lines of invoices
	cretov1.InvoiceService_GetBookText_FullMethodName:        of(roles.MeterSplit),

	cretov1.StripeService_GetStripe_FullMethodName:           of(roles.MeterBilling),
	cretov1.StripeService_ListStripeCustomers_FullMethodName: of(roles.MeterBilling),
	cretov1.StripeService_ListStripeProblems_FullMethodName:  of(roles.MeterBilling),
	cretov1.WatchService_WatchRecalls_FullMethodName:         of(roles.MeterRead),
	cretov1.WatchService_Watch_FullMethodName:                of(roles.MeterRead),

	// Charges tell models apart, and a proof holds all events of its window.
	cretov1.CostService_QueryCost_FullMethodName:    of(roles.MeterSplit),
	cretov1.CostService_StreamCost_FullMethodName:   of(roles.MeterSplit),
	cretov1.CostService_GetCostProof_FullMethodName: of(roles.LedgerExport),

	cretov1.OversightService_GetPolicy_FullMethodName:     of(roles.PolicyRead),
	cretov1.OversightService_GetApproval_FullMethodName:   of(roles.ApprovalRead),
	cretov1.OversightService_ListApprovals_FullMethodName: of(roles.ApprovalRead),
	cretov1.OversightService_AwaitApproval_FullMethodName: of(roles.ApprovalRead),

	// The ledger checks the token of a write again.
	cretov1.ApprovalService_DescribeApproval_FullMethodName:  of(roles.ApprovalRead),
	cretov1.ApprovalService_GetControls_FullMethodName:       of(roles.ApprovalRead),
	cretov1.ApprovalService_ListApprovers_FullMethodName:     of(roles.ApproverRead),
	cretov1.ApprovalService_RequestApproval_FullMethodName:   of(roles.UsageRecord),
	cretov1.ApprovalService_ClaimApproval_FullMethodName:     of(roles.UsageRecord),
	cretov1.ApprovalService_ReportApproval_FullMethodName:    of(roles.UsageRecord),
	cretov1.ApprovalService_CancelApproval_FullMethodName:    of(roles.UsageRecord),
	cretov1.ApprovalService_CommentOnApproval_FullMethodName: of(roles.UsageRecord),

	cretov1.ToolService_FilterOperations_FullMethodName:            of(roles.UsageRecord),
	cretov1.ToolService_PrepareApproval_FullMethodName:             of(roles.ApprovalRead),
	cretov1.SupervisionService_ReportSupervisionGap_FullMethodName: of(roles.UsageRecord),
	cretov1.SupervisionService_ReportUncheckedTool_FullMethodName:  of(roles.IdentityRead), // see isGateway
	cretov1.SupervisionService_ListSupervisionGaps_FullMethodName:  of(roles.EventRead),

	cretov1.ControlService_StateControlRecord_FullMethodName: of(roles.LedgerProof),
	cretov1.ControlService_ReadControlRecord_FullMethodName:  of(roles.LedgerProof),
	cretov1.ControlService_ListAccess_FullMethodName:         of(roles.ApprovalRead),

	cretov1.ChangeService_RequestChange_FullMethodName:         of(roles.ChangeRequest),
	cretov1.LargeChangeService_StoreChangeChunk_FullMethodName: of(roles.ChangeRequest),
	cretov1.ChangeService_GetChange_FullMethodName:             of(roles.ChangeRequest),
	cretov1.ChangeService_WithdrawChange_FullMethodName:        of(roles.ChangeRequest),
	cretov1.SetupService_ClaimSetupRun_FullMethodName:          of(roles.ChangeRequest),
	cretov1.SetupService_GetSetupAccess_FullMethodName:         of(roles.ChangeRequest),
	cretov1.SetupService_RecordSetupRun_FullMethodName:         of(roles.ChangeRequest),
	cretov1.SetupService_FinalizeSetupLevel_FullMethodName:     of(roles.ChangeRequest),
	cretov1.ChangeService_GetChangeSettings_FullMethodName:     of(roles.PolicyRead),

	cretov1.ActivityService_SearchToolCalls_FullMethodName: of(roles.ApprovalRead), // see activityReader

	cretov1.ChannelService_ListChannels_FullMethodName: of(roles.PolicyRead),
	cretov1.ExpiryService_ListExpiring_FullMethodName:  of(roles.IdentityRead),

	cretov1.SignInService_GetSignInRules_FullMethodName: of(roles.PolicyRead),

	cretov1.MessageService_GetMailboxKeys_FullMethodName:  of(roles.IdentityRead),
	cretov1.MessageService_FetchMessages_FullMethodName:   of(roles.EventAddenda),
	cretov1.MessageService_GetMessage_FullMethodName:      of(roles.EventPayload),
	cretov1.MessageService_GetMessageProof_FullMethodName: of(roles.IdentityRead), // for a message, see mayProveMessage

	cretov1.SandboxService_Connect_FullMethodName:       accessSandbox,
	cretov1.SandboxService_GetSandbox_FullMethodName:    of(roles.SandboxRead),
	cretov1.SandboxService_ListSandboxes_FullMethodName: of(roles.SandboxRead),
	cretov1.SandboxService_AwaitSandbox_FullMethodName:  of(roles.SandboxRead),

	// The ledger checks the token of a write again.
	cretov1.SandboxSessionService_CreateSandbox_FullMethodName:         of(roles.UsageRecord),
	cretov1.SandboxSessionService_ExtendSandbox_FullMethodName:         of(roles.UsageRecord),
	cretov1.SandboxSessionService_KillSandbox_FullMethodName:           of(roles.UsageRecord),
	cretov1.SandboxListService_ListRunningSandboxes_FullMethodName:     of(roles.UsageRecord),
	cretov1.SandboxSessionService_SetSandboxTemplate_FullMethodName:    of(roles.UsageRecord),
	cretov1.SandboxSessionService_DeleteSandboxTemplate_FullMethodName: of(roles.UsageRecord),
	cretov1.SandboxSessionService_ListSandboxSamples_FullMethodName:    of(roles.SandboxRead),
	cretov1.SandboxSessionService_ListSandboxTemplates_FullMethodName:  of(roles.SandboxRead),

	// The handlers limit each caller to their own runs; see runViewer.
	cretov1.RunService_ListRuns_FullMethodName:    of(roles.SandboxRead),
	cretov1.RunService_GetRun_FullMethodName:      of(roles.SandboxRead),
	cretov1.RunService_StopRun_FullMethodName:     of(roles.UsageRecord),
	cretov1.RunService_ReadRunWork_FullMethodName: of(roles.SandboxRead),

	// The handlers admit only the agent that created the sandbox.
	cretov1.SandboxProcessService_StartProcess_FullMethodName:           of(roles.UsageRecord),
	cretov1.SandboxProcessService_ReadProcess_FullMethodName:            of(roles.UsageRecord),
	cretov1.SandboxProcessService_WriteProcess_FullMethodName:           of(roles.UsageRecord),
	cretov1.SandboxProcessService_SignalProcess_FullMethodName:          of(roles.UsageRecord),
	cretov1.SandboxProcessService_ReadSandboxFile_FullMethodName:        of(roles.UsageRecord),
	cretov1.SandboxProcessService_WriteSandboxFile_FullMethodName:       of(roles.UsageRecord),
	cretov1.SandboxProcessService_ListSandboxFiles_FullMethodName:       of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_ConfigureSandbox_FullMethodName:     of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_ListProcesses_FullMethodName:        of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_WriteSandboxArchive_FullMethodName:  of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_ReadSandboxArchive_FullMethodName:   of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_StatSandboxFile_FullMethodName:      of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_RemoveSandboxFile_FullMethodName:    of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_RenameSandboxFile_FullMethodName:    of(roles.UsageRecord),
	cretov1.SandboxWorkspaceService_MakeSandboxDirectory_FullMethodName: of(roles.UsageRecord),
	cretov1.RunDeliveryService_BeginRun_FullMethodName:                  of(roles.UsageRecord),
	cretov1.RunDeliveryService_WatchRun_FullMethodName:                  of(roles.UsageRecord),
	cretov1.RunDeliveryService_FinishRun_FullMethodName:                 of(roles.UsageRecord),
	cretov1.RunDeliveryService_FailRun_FullMethodName:                   of(roles.UsageRecord),

	cretov1.SandboxNodeService_OfferSandboxes_FullMethodName: accessSandbox,
	cretov1.SandboxNodeService_Attach_FullMethodName:         accessSandbox,
	cretov1.SandboxNodeService_WriteRunWork_FullMethodName:   accessSandbox,
	cretov1.SandboxNodeService_ApproveEgress_FullMethodName:  of(roles.EventSubmit), // the handler admits only the sandbox's node

	cretov1.ClusterService_Status_FullMethodName:             accessOperator,
	cretov1.ClusterService_Join_FullMethodName:               {action: roles.Public, act: actHandler}, // the token in the request is the authority
	cretov1.ClusterService_Renew_FullMethodName:              {action: roles.ClusterRenew, act: actHandler},
	cretov1.ClusterService_ChangeMember_FullMethodName:       {action: roles.ClusterChange, act: actSigned},
	cretov1.ClusterService_TransferLeadership_FullMethodName: accessAdmin,
	cretov1.ClusterService_Drain_FullMethodName:              accessAdmin,
	cretov1.ClusterService_SetClock_FullMethodName:           accessAdmin,

	cretov1.CertificateService_GetCAStatus_FullMethodName:   accessOperator,
	cretov1.CertificateService_ChangeCA_FullMethodName:      {action: roles.ClusterChange, act: actHandler},
	cretov1.CertificateService_RenewAdmin_FullMethodName:    {action: roles.ClusterChange, act: actHandler},
	cretov1.CertificateService_ApplyCAChange_FullMethodName: accessNode, // the handler checks the admin's signature
	cretov1.CertificateService_ReportTrust_FullMethodName:   accessSandbox,

	cretov1.MaintenanceService_Finalize_FullMethodName: {action: roles.ClusterChange, act: actSigned},
	cretov1.MaintenanceService_Backup_FullMethodName:   {action: roles.ClusterBackup, act: actRecord},

	cretov1.RemoteBackupService_WriteRemoteBackup_FullMethodName: {action: roles.ClusterBackup, act: actRecord},

	cretov1.LogKeyService_PrepareLogKey_FullMethodName: accessAdmin,
	cretov1.LogKeyService_ListLogKeys_FullMethodName:   accessOperator,
	cretov1.LogKeyService_FetchLogKey_FullMethodName:   accessNode,

	cretov1.NodeService_Forward_FullMethodName:      accessNode,
	cretov1.NodeService_ReadIndex_FullMethodName:    accessNode,
	cretov1.NodeService_Cosign_FullMethodName:       accessNode,
	cretov1.NodeService_ObserveClock_FullMethodName: accessNode,
	cretov1.NodeService_Witnessed_FullMethodName:    accessNode,

	cretov1.NodeService_PinState_FullMethodName:     accessNode,
	cretov1.NodeService_StateChunk_FullMethodName:   accessNode,
	cretov1.NodeService_ReleaseState_FullMethodName: accessNode,
	cretov1.NodeService_Dispute_FullMethodName:      accessNode,
	cretov1.NodeService_ReadWorkCopy_FullMethodName: accessNode,

	cretov1.TestClockService_SyncClock_FullMethodName: accessNode,

	"/grpc.health.v1.Health/Check":                                   accessPublic,
	"/grpc.health.v1.Health/List":                                    accessPublic,
	"/grpc.health.v1.Health/Watch":                                   accessPublic,
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      accessPublic,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": accessPublic,
}

// listsCalls reports whether a request asks only for the bodies of events about model calls. They
// have what usage by model and the list of open calls show, and no content.
func listsCalls(req any) bool {
	r, _ := req.(*cretov1.ListEventsRequest)
	kind := r.GetFilter().GetKind()
	return r.GetWithPayload() && r.GetWithoutSignatures() && (strings.HasPrefix(kind, "inference.") || kind == "system.inference.resolved")
}

// listsRestores reports whether a request asks only for the records of restores. Their bodies have
// only times and a digest, and readers of the log need them to find its gaps.
func listsRestores(req any) bool {
	r, _ := req.(*cretov1.ListEventsRequest)
	return r.GetFilter().GetKind() == ledger.KindTenantRestored
}

// listsMarks reports whether a request asks only for the marks of price books. Whoever approves a book
// reads its proposed kind from them.
func listsMarks(req any) bool {
	r, _ := req.(*cretov1.ListEventsRequest)
	return r.GetFilter().GetKind() == meterkind.BookMark
}

// more are the actions that a request asks for besides its method's.
func more(req any) []roles.Action {
	var out []roles.Action
	if listsCalls(req) {
		out = append(out, roles.MeterSplit)
	} else if listsMarks(req) {
		out = append(out, roles.MeterRead)
	} else if r, ok := req.(interface{ GetWithPayload() bool }); ok && r.GetWithPayload() && !listsRestores(req) {
		out = append(out, roles.EventPayload)
	}
	if r, ok := req.(interface{ GetWithPayloads() bool }); ok && r.GetWithPayloads() {
		out = append(out, roles.EventPayload)
	}
	// A session is named in event bodies, so searching for one reveals part of them.
	if r, ok := req.(interface{ GetFilter() *cretov1.EventFilter }); ok && r.GetFilter().GetSession() != "" && !listsCalls(req) {
		out = append(out, roles.EventPayload)
	}
	if r, ok := req.(interface{ GetWithAddenda() bool }); ok && r.GetWithAddenda() {
		out = append(out, roles.EventAddenda)
	}
	switch req.(type) {
	case *cretov1.StateControlRecordRequest, *cretov1.ReadControlRecordRequest, *cretov1.FindCustomerRequestsRequest, *cretov1.PlanErasureRequest:
		out = append(out, roles.EventPayload, roles.EventAddenda)
	}
	if _, ok := req.(*cretov1.WriteArchiveRequest); ok {
		out = append(out, roles.EventSubmit)
	}
	if _, ok := req.(*cretov1.GetCostProofRequest); ok {
		out = append(out, roles.EventPayload)
	}
	if r, ok := req.(*cretov1.QueryMeterRequest); ok && len(r.GetGroupBy())+len(r.GetFilters()) > 0 {
		out = append(out, roles.MeterSplit)
	}
	if r, ok := req.(*cretov1.GetTokenRequest); ok && r.GetCurrency() != "" {
		out = append(out, roles.MeterRead)
	}
	if r, ok := req.(*cretov1.GetTokenRequest); ok && len(r.GetCountKeys()) > 0 {
		out = append(out, roles.MeterSplit)
	}
	return out
}
