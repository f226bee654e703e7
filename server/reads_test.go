package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// notReads are the methods that answer with something else than the state of a log.
var notReads = map[string]bool{
	cretov1.EventService_Submit_FullMethodName:                     true,
	cretov1.ClusterService_Join_FullMethodName:                     true,
	cretov1.ClusterService_Renew_FullMethodName:                    true,
	cretov1.ClusterService_ChangeMember_FullMethodName:             true,
	cretov1.ClusterService_TransferLeadership_FullMethodName:       true,
	cretov1.ClusterService_SetClock_FullMethodName:                 true,
	cretov1.MaintenanceService_Finalize_FullMethodName:             true,
	cretov1.MaintenanceService_Backup_FullMethodName:               true,
	cretov1.LogKeyService_PrepareLogKey_FullMethodName:             true,
	cretov1.LogKeyService_ListLogKeys_FullMethodName:               true,
	cretov1.LogKeyService_FetchLogKey_FullMethodName:               true,
	cretov1.SandboxService_Connect_FullMethodName:                  true,
	cretov1.NodeService_Forward_FullMethodName:                     true,
	cretov1.NodeService_ReadIndex_FullMethodName:                   true,
	cretov1.NodeService_Cosign_FullMethodName:                      true,
	cretov1.NodeService_ObserveClock_FullMethodName:                true,
	cretov1.TestClockService_SyncClock_FullMethodName:              true,
	cretov1.NodeService_Witnessed_FullMethodName:                   true,
	cretov1.NodeService_PinState_FullMethodName:                    true,
	cretov1.NodeService_StateChunk_FullMethodName:                  true,
	cretov1.NodeService_ReleaseState_FullMethodName:                true,
	cretov1.ClusterService_Drain_FullMethodName:                    true,
	cretov1.NodeService_Dispute_FullMethodName:                     true,
	cretov1.GatewayService_Record_FullMethodName:                   true,
	cretov1.BudgetRequestService_RequestBudget_FullMethodName:      true,
	cretov1.BudgetService_SetBudget_FullMethodName:                 true,
	cretov1.BudgetService_DeleteBudget_FullMethodName:              true,
	cretov1.BudgetService_Reserve_FullMethodName:                   true,
	cretov1.BudgetService_Settle_FullMethodName:                    true,
	cretov1.ApprovalService_RequestApproval_FullMethodName:         true,
	cretov1.ApprovalService_ClaimApproval_FullMethodName:           true,
	cretov1.ApprovalService_ReportApproval_FullMethodName:          true,
	cretov1.ApprovalService_CancelApproval_FullMethodName:          true,
	cretov1.ApprovalService_CommentOnApproval_FullMethodName:       true,
	cretov1.ToolService_PrepareApproval_FullMethodName:             true, // the first step of a write
	cretov1.GatewayService_GetDimensions_FullMethodName:            true, // the first step of a write
	cretov1.ChangeService_RequestChange_FullMethodName:             true,
	cretov1.LargeChangeService_StoreChangeChunk_FullMethodName:     true,
	cretov1.SetupService_ClaimSetupRun_FullMethodName:              true,
	cretov1.SetupService_GetSetupAccess_FullMethodName:             true, // the first step of a write
	cretov1.SetupService_RecordSetupRun_FullMethodName:             true,
	cretov1.SetupService_FinalizeSetupLevel_FullMethodName:         true,
	cretov1.ChangeService_WithdrawChange_FullMethodName:            true,
	cretov1.ChangeService_GetChange_FullMethodName:                 true, // waits for the result of a write
	cretov1.ControlService_StateControlRecord_FullMethodName:       true,
	cretov1.ControlService_ReadControlRecord_FullMethodName:        true, // answers as of the statement that it names
	cretov1.SupervisionService_ReportSupervisionGap_FullMethodName: true,
	cretov1.SupervisionService_ReportUncheckedTool_FullMethodName:  true,
	cretov1.WatchService_Watch_FullMethodName:                      true, // tells what happens, each message with its index and time

	cretov1.MCPRelayService_RelayMCP_FullMethodName: true,

	cretov1.UpstreamCopyService_GetUpstreamCopy_FullMethodName: true,

	cretov1.ReconciliationService_RecordReconciliation_FullMethodName: true,
	cretov1.EvidenceService_GetApprovalEvidence_FullMethodName:        true, // the file has its own checkpoints

	cretov1.RemoteBackupService_WriteRemoteBackup_FullMethodName: true,

	cretov1.ArchiveService_WriteArchive_FullMethodName:   true,
	cretov1.ArchiveService_ForwardArchive_FullMethodName: true,

	cretov1.CertificateService_GetCAStatus_FullMethodName:   true,
	cretov1.CertificateService_ChangeCA_FullMethodName:      true,
	cretov1.CertificateService_ApplyCAChange_FullMethodName: true,
	cretov1.CertificateService_ReportTrust_FullMethodName:   true,
	cretov1.CertificateService_RenewAdmin_FullMethodName:    true,

	cretov1.SandboxSessionService_CreateSandbox_FullMethodName:          true,
	cretov1.SandboxSessionService_ExtendSandbox_FullMethodName:          true,
	cretov1.SandboxSessionService_KillSandbox_FullMethodName:            true,
	cretov1.SandboxListService_ListRunningSandboxes_FullMethodName:      true,
	cretov1.SandboxSessionService_SetSandboxTemplate_FullMethodName:     true,
	cretov1.SandboxSessionService_DeleteSandboxTemplate_FullMethodName:  true,
	cretov1.SandboxProcessService_StartProcess_FullMethodName:           true,
	cretov1.SandboxProcessService_ReadProcess_FullMethodName:            true,
	cretov1.SandboxProcessService_WriteProcess_FullMethodName:           true,
	cretov1.SandboxProcessService_SignalProcess_FullMethodName:          true,
	cretov1.SandboxProcessService_ReadSandboxFile_FullMethodName:        true,
	cretov1.SandboxProcessService_WriteSandboxFile_FullMethodName:       true,
	cretov1.SandboxProcessService_ListSandboxFiles_FullMethodName:       true,
	cretov1.SandboxWorkspaceService_ConfigureSandbox_FullMethodName:     true,
	cretov1.SandboxWorkspaceService_ListProcesses_FullMethodName:        true,
	cretov1.SandboxWorkspaceService_WriteSandboxArchive_FullMethodName:  true,
	cretov1.SandboxWorkspaceService_ReadSandboxArchive_FullMethodName:   true,
	cretov1.SandboxWorkspaceService_StatSandboxFile_FullMethodName:      true,
	cretov1.SandboxWorkspaceService_RemoveSandboxFile_FullMethodName:    true,
	cretov1.SandboxWorkspaceService_RenameSandboxFile_FullMethodName:    true,
	cretov1.SandboxWorkspaceService_MakeSandboxDirectory_FullMethodName: true,
	cretov1.RunService_StopRun_FullMethodName:                           true,
	cretov1.RunDeliveryService_BeginRun_FullMethodName:                  true,
	cretov1.RunDeliveryService_WatchRun_FullMethodName:                  true,
	cretov1.RunDeliveryService_FinishRun_FullMethodName:                 true,
	cretov1.RunDeliveryService_FailRun_FullMethodName:                   true,
	cretov1.SandboxNodeService_OfferSandboxes_FullMethodName:            true,
	cretov1.SandboxNodeService_WriteRunWork_FullMethodName:              true,
	cretov1.RunService_ReadRunWork_FullMethodName:                       true, // the work is not in the log
	cretov1.NodeService_ReadWorkCopy_FullMethodName:                     true,
	cretov1.SandboxNodeService_Attach_FullMethodName:                    true,
	cretov1.SandboxNodeService_ApproveEgress_FullMethodName:             true,
}

// needsMore are reads of things that this test's cluster has none of; the tests named hold their answers against the same rule.
var needsMore = map[string]string{
	cretov1.RunService_GetRun_FullMethodName:                      "TestFindRuns",
	cretov1.MeterService_GetLease_FullMethodName:                  "TestApproval",
	cretov1.CustomerService_GetCustomer_FullMethodName:            "meter/customer: TestService",
	cretov1.CustomerService_GetPlan_FullMethodName:                "meter/customer: TestService",
	cretov1.CustomerService_ResolvePayer_FullMethodName:           "meter/customer: TestService",
	cretov1.BillingService_GetBook_FullMethodName:                 "billing: TestBooksService",
	cretov1.BillingService_GetInvoice_FullMethodName:              "billing: TestInvoicesService",
	cretov1.BillingService_ListFees_FullMethodName:                "billing: TestTermsService",
	cretov1.BillingService_GetFund_FullMethodName:                 "billing: TestFundsService",
	cretov1.InvoiceService_PreviewInvoice_FullMethodName:          "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.AllowanceService_ListAllowances_FullMethodName:        "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.AllowanceService_ListCorrections_FullMethodName:       "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.InvoiceService_IssueInvoice_FullMethodName:            "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.InvoiceService_DraftInvoices_FullMethodName:           "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.InvoiceService_GetInvoiceDocument_FullMethodName:      "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.InvoiceService_GetCreditNote_FullMethodName:           "billing/invoiceapi: TestCreditNotesAddUpToTheirInvoice",
	cretov1.InvoiceService_StreamEvidence_FullMethodName:          "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.InvoiceService_GetBookText_FullMethodName:             "billing/invoiceapi: TestResponsesHaveReadInfo",
	cretov1.OversightService_GetApproval_FullMethodName:           "TestApproval",
	cretov1.OversightService_AwaitApproval_FullMethodName:         "TestApproval",
	cretov1.ApprovalService_DescribeApproval_FullMethodName:       "TestApprovalsWithToken",
	cretov1.ToolService_FilterOperations_FullMethodName:           "TestFilterOperations",
	cretov1.SupervisionService_ListSupervisionGaps_FullMethodName: "TestSupervisionGaps",
	cretov1.ActivityService_SearchToolCalls_FullMethodName:        "TestSearchToolCalls",
	cretov1.ErasureService_FindCustomerRequests_FullMethodName:    "TestFindCustomerRequests",
	cretov1.ErasureService_PlanErasure_FullMethodName:             "TestFindCustomerRequests",
	cretov1.RetentionService_GetErasure_FullMethodName:            "TestErasureAndRotationOfACluster",
	cretov1.SandboxService_GetSandbox_FullMethodName:              "sandbox: TestGetListAwait",
	cretov1.SandboxService_AwaitSandbox_FullMethodName:            "sandbox: TestGetListAwait",

	cretov1.SandboxSessionService_ListSandboxSamples_FullMethodName: "TestSandboxAPI",

	cretov1.MessageService_GetMessage_FullMethodName:      "TestMessageService",
	cretov1.MessageService_GetMessageProof_FullMethodName: "TestMessageService",
}

// asOfWhen holds what an answer says it was read from against what every answer must say.
func asOfWhen(t *testing.T, what string, read *cretov1.ReadInfo, linearizable bool) {
	t.Helper()
	if read.GetTreeSize() == 0 || read.GetTimeNs() == 0 || read.GetTimeQuality() == "" || read.GetNodeId() == "" || read.GetLinearizable() != linearizable {
		t.Errorf("%s: got read %v, want size, time, its quality, the node, and linearizable %t", what, read, linearizable)
	}
}

// priceBook is one that requests about costs carry.
const priceBook = `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[{"id":"a","meter":"tokens","tiers":[{"price":"1"}]}]}`

// Every read says whether it is linearizable, and as of which index and time.
func TestEveryReadSaysAsOfWhen(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	cc, admin := c.dial(0, c.ReadToken, false), c.dial(0, "", true)
	service, key := c.register(cc, registry.Service)
	c.submit(cc, key, c.usage(service, 3))
	human, humanKey := c.register(cc, registry.Human)
	agent, agentKey := c.register(cc, registry.Agent)
	link := c.delegate(cc, human, humanKey, agent, agentKey)
	for method := range methods {
		if notReads[method] || strings.HasPrefix(method, "/grpc.") {
			continue
		}
		service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + name))
		if err != nil {
			t.Fatal(err)
		}
		md := d.(protoreflect.MethodDescriptor)
		field := md.Output().Fields().ByName("read")
		if field == nil || field.Message() == nil || field.Message().Name() != "ReadInfo" {
			t.Errorf("%s: its answer has no read of type ReadInfo", method)
			continue
		}
		if needsMore[method] != "" {
			continue
		}
		req := dynamicpb.NewMessage(md.Input())
		for field, v := range map[protoreflect.Name]any{
			"tenant": c.Tenant[:], "id": c.Authority[:], "identity": c.Authority[:], "key_id": bytesOf(c.AuthorityKey.Public().ID()), "wait": true, "from_size": uint64(1), "to_size": uint64(2),
			"holder": agent[:], "account": c.Tenant[:], "name": "images", "from_time_ns": int64(1), "to_time_ns": time.Now().UnixNano(), "book": priceBook,
		} {
			if f := md.Input().Fields().ByName(field); f != nil && !f.IsList() {
				req.Set(f, protoreflect.ValueOf(v))
			}
		}
		switch fields := md.Input().Fields(); method {
		case cretov1.IdentityService_GetChain_FullMethodName:
			req.Set(fields.ByName("link_id"), protoreflect.ValueOfBytes(link[:]))
		case cretov1.MessageService_GetMailboxKeys_FullMethodName, cretov1.MessageService_FetchMessages_FullMethodName:
			req.Set(fields.ByName("agent"), protoreflect.ValueOfBytes(agent[:]))
		case cretov1.NameService_LookupName_FullMethodName, cretov1.NameService_GetNames_FullMethodName:
			req.Set(fields.ByName("kind"), protoreflect.ValueOfString("identity"))
		case cretov1.InferenceService_GetToken_FullMethodName:
			req.Set(fields.ByName("id"), protoreflect.ValueOfBytes(make([]byte, 32)))
		case cretov1.LedgerService_Export_FullMethodName, cretov1.CostService_GetCostProof_FullMethodName:
			req.Clear(fields.ByName("to_time_ns"))
		}
		conn := cc
		if methods[method].action == roles.ClusterStatus {
			conn = admin
		}
		resp, err := readOnce(t, conn, md, method, req)
		if err != nil {
			t.Errorf("%s: %v", method, err)
			continue
		}
		raw, err := proto.Marshal(resp.Get(field).Message().Interface())
		if err != nil {
			t.Fatal(err)
		}
		read := new(cretov1.ReadInfo)
		if err := proto.Unmarshal(raw, read); err != nil {
			t.Fatal(err)
		}
		stale := method == cretov1.ClusterService_Status_FullMethodName || method == cretov1.RetentionService_GetKeyEncryption_FullMethodName || method == cretov1.LedgerService_GetTrust_FullMethodName ||
			method == cretov1.EventService_TailEvents_FullMethodName
		asOfWhen(t, method, read, !stale)
	}
}

func bytesOf[T ~[32]byte](b T) []byte { return b[:] }

// readOnce returns the first answer of a method.
func readOnce(t *testing.T, cc *grpc.ClientConn, md protoreflect.MethodDescriptor, method string, req *dynamicpb.Message) (*dynamicpb.Message, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	resp := dynamicpb.NewMessage(md.Output())
	if !md.IsStreamingServer() {
		return resp, cc.Invoke(ctx, method, req, resp)
	}
	if f := md.Input().Fields().ByName("filter"); f != nil {
		filter := dynamicpb.NewMessage(f.Message())
		filter.Set(f.Message().Fields().ByName("from_index"), protoreflect.ValueOfUint64(1))
		req.Set(f, protoreflect.ValueOfMessage(filter))
	}
	s, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return nil, err
	}
	if err := s.SendMsg(req); err != nil {
		return nil, err
	}
	if err := s.CloseSend(); err != nil {
		return nil, err
	}
	return resp, s.RecvMsg(resp)
}
