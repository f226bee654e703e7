package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/transfer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

var (
	// outageRow is | `method`, `method` stale | `CODE` | … | of docs/operations/outage.md, or a row of notes without a code.
	outageRow  = regexp.MustCompile("(?m)^\\| (`[A-Z][^|]+) \\|(?: `([A-Z_0-9]+)` \\|)?")
	outageName = regexp.MustCompile("`([^`*]+)`( stale)?(?:,|$)")
)

// outageCall is one row: who asks, and what.
type outageCall struct {
	row  string
	as   *grpc.ClientConn
	path string // full method name, or
	url  string // an HTTP request
	req  proto.Message
}

// answer makes the call and says how it ended, in the words of the page.
func (o *outageCall) answer(t *testing.T, c *cluster) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if o.url != "" {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, o.url, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+c.ReadToken)
		tr := &http.Transport{DisableKeepAlives: true}
		defer tr.CloseIdleConnections()
		resp, err := (&http.Client{Transport: tr}).Do(req)
		if err != nil {
			return err.Error()
		}
		resp.Body.Close()
		return fmt.Sprint(resp.StatusCode)
	}
	service, name, _ := strings.Cut(strings.TrimPrefix(o.path, "/"), "/")
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + name))
	if err != nil {
		t.Fatalf("find %s: %v", o.path, err)
	}
	md := d.(protoreflect.MethodDescriptor)
	resp := dynamicpb.NewMessage(md.Output())
	if !md.IsStreamingServer() && !md.IsStreamingClient() {
		err = o.as.Invoke(ctx, o.path, o.req, resp)
	} else {
		// The first message decides; that a stream which is idle stays open is an answer too.
		wait := time.Minute
		if o.path == cretov1.SandboxService_Connect_FullMethodName {
			wait = time.Second
		}
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		var s grpc.ClientStream
		if s, err = o.as.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, o.path); err == nil {
			err = s.SendMsg(o.req)
			if err == nil && !md.IsStreamingClient() {
				err = s.CloseSend()
			}
			if err == nil {
				err = s.RecvMsg(resp)
			}
		}
		if status.Code(err) == codes.DeadlineExceeded {
			return "OPEN"
		}
	}
	if f := md.Output().Fields().ByName("status"); err == nil && f != nil && f.Enum() != nil {
		return string(f.Enum().Values().ByNumber(resp.Get(f).Enum()).Name()) // of a health check
	}
	if err == nil {
		return "OK"
	}
	return codeName(status.Code(err))
}

// codeName is a code as the gRPC specification spells it.
func codeName(c codes.Code) string {
	var b strings.Builder
	for i, r := range c.String() {
		if i > 0 && r >= 'A' && r <= 'Z' {
			b.WriteByte('_')
		}
		b.WriteRune(r)
	}
	return strings.ToUpper(b.String())
}

// outageCalls are valid requests of every method to node i, each with the right caller, from the time before the outage.
func (c *cluster) outageCalls(i int) []outageCall {
	c.t.Helper()
	t := c.t.(*testing.T)
	s := c.Servers()[i]
	token, admin, nobody := c.dial(i, c.ReadToken, false), c.dial(i, "", true), c.dial(i, "", false)
	svid := func(files spiffe.Files) *grpc.ClientConn {
		src, err := spiffe.OpenSource(time.Now, "dev.creto.internal", files)
		if err != nil {
			t.Fatal(err)
		}
		return c.dialAs(i, src, "", true)
	}
	bundle, err := os.ReadFile(c.AdminSVID.Bundle)
	if err != nil {
		t.Fatal(err)
	}
	joined := c.join(admin, &JoinConfig{Addr: c.Servers()[i].GRPCAddr(), Bundle: bundle, Dir: filepath.Join(t.TempDir(), "s"), Role: "sandbox"})
	sandbox := svid(datadir.SVIDFiles(filepath.Join(joined.Dir, datadir.SVIDDir)))

	service, key := c.register(token, registry.Service)
	event := c.submit(token, key, c.usage(service, 1))
	lease := c.event(c.Tenant, service, meterkind.Reserve, meterkind.ReserveBody{Meter: "tokens", Want: 5, TTL: int64(time.Minute)})
	lease.Account = c.Tenant
	leased := c.submit(token, key, lease)
	eventually(t, "publishing", func() bool {
		_, err := cretov1.NewLedgerServiceClient(token).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: c.Tenant[:], Index: leased.GetIndex()})
		return err == nil
	})
	holder := c.dial(i, c.agentToken(service), false)
	spender := c.dial(i, c.agentToken(service, meterkind.Close, meterkind.Reserve, meterkind.Set), false)
	sandboxer := c.dial(i, c.agentToken(service, "sandbox.*"), false)
	issuer := c.dial(i, c.agentToken(service, meterkind.InvoiceIssue), false)
	// Everything that is on the log is on this node: nothing is left to hear from the others.
	head := uint64(0)
	for _, n := range c.Servers() {
		head = max(head, n.ledger.AppliedIndex())
	}
	eventually(t, "the last entry", func() bool { return s.ledger.AppliedIndex() >= head })

	tenant, id, keyID := c.Tenant[:], service[:], key.Public().ID()
	_, csr, err := tlsRequest(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	stale := cretov1.Consistency_CONSISTENCY_STALE
	member := c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberAdd, Node: joined.NodeID, Address: "127.0.0.1:1"}))
	other, cosign := c.cosignRequest(i)
	raw, err := s.pins.Pin(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	copied, err := transfer.DecodeManifest(raw)
	if err != nil {
		t.Fatal(err)
	}
	largest := slices.MaxFunc(copied.Files, func(a, b transfer.File) int { return cmp.Compare(a.Size, b.Size) })
	voter := svid(datadir.SVIDFiles(filepath.Join(c.dirs[other], datadir.SVIDDir)))
	now, line := time.Now().Add(time.Hour).UnixNano(), s.ReadURL()
	submit := &cretov1.SubmitRequest{Tenant: tenant, Envelopes: []*cretov1.Envelope{c.sign(key, c.usage(service, 2))}}
	joinToken := c.joinToken(admin, registry.RoleVoter)
	newNode, newKey := nhi.ID{7}, make([]byte, 16)
	pay := &cretov1.ApprovalAction{Operation: "pay", Resource: "invoice"}
	calls := []outageCall{
		{row: "EventService.Submit", as: token, req: submit},
		{row: "EventService.GetEvent", as: token, req: &cretov1.GetEventRequest{Tenant: tenant, Index: event.GetIndex()}},
		{row: "EventService.GetEvent stale", as: token, req: &cretov1.GetEventRequest{Tenant: tenant, Index: event.GetIndex(), Consistency: stale}},
		{row: "EventService.ListEvents", as: token, req: &cretov1.ListEventsRequest{Tenant: tenant}},
		{row: "EventService.ListEvents stale", as: token, req: &cretov1.ListEventsRequest{Tenant: tenant, Consistency: stale}},
		{row: "EventService.TailEvents", as: token, req: &cretov1.TailEventsRequest{Tenant: tenant}},

		{row: "GatewayService.Record", as: holder, req: &cretov1.RecordRequest{Tenant: tenant, Usage: []*cretov1.Usage{
			{Id: "outage", Account: tenant, Quantities: []*cretov1.Quantity{{Meter: "tokens", N: 1}}},
		}}},
		{row: "BudgetRequestService.RequestBudget", as: spender, req: &cretov1.RequestBudgetRequest{Tenant: tenant, Amount: "1", Currency: "USD"}},
		{row: "BudgetService.GetBudget", as: token, req: &cretov1.GetBudgetRequest{Tenant: tenant}},
		{row: "BudgetService.SetBudget", as: spender, req: &cretov1.SetBudgetRequest{Tenant: tenant, Account: tenant, Limit: "5", Currency: "USD", Period: "total"}},
		{row: "BudgetService.DeleteBudget", as: spender, req: &cretov1.DeleteBudgetRequest{Tenant: tenant, Account: tenant, Currency: "USD", Period: "total"}},
		{row: "BudgetService.Reserve", as: spender, req: &cretov1.ReserveRequest{Tenant: tenant, Account: c.Tenant.String(), IdempotencyKey: "k", Amount: "1", Currency: "USD"}},
		{row: "BudgetService.Settle", as: spender, req: &cretov1.SettleRequest{Tenant: tenant, ReservationId: leased.GetIndex(), Amount: "1"}},
		{row: "WorkloadService.ListWorkloadBindings", as: token, req: &cretov1.ListWorkloadBindingsRequest{Tenant: tenant}},
		{row: "GatewayService.ListTokens", as: token, req: &cretov1.ListTokensRequest{Tenant: tenant}},

		{row: "LedgerService.GetHeads", as: token, req: &cretov1.GetHeadsRequest{Tenant: tenant}},
		{row: "LedgerService.GetProof", as: token, req: &cretov1.GetProofRequest{Tenant: tenant, Index: event.GetIndex()}},
		{row: "LedgerService.GetConsistency", as: token, req: &cretov1.GetConsistencyRequest{Tenant: tenant, FromSize: 1, ToSize: 2}},
		{row: "LedgerService.Export", as: token, req: &cretov1.ExportRequest{Tenant: tenant}},
		{row: "LedgerService.GetTrust", as: nobody, req: &cretov1.GetTrustRequest{}},

		{row: "IdentityService.GetTenant", as: token, req: &cretov1.GetTenantRequest{Tenant: tenant}},
		{row: "IdentityService.GetIdentity", as: token, req: &cretov1.GetIdentityRequest{Tenant: tenant, Id: id}},
		{row: "IdentityService.GetIdentity stale", as: token, req: &cretov1.GetIdentityRequest{Tenant: tenant, Id: id, Consistency: stale}},
		{row: "IdentityService.ListIdentities", as: token, req: &cretov1.ListIdentitiesRequest{Tenant: tenant}},
		{row: "IdentityService.GetKey", as: token, req: &cretov1.GetKeyRequest{Tenant: tenant, KeyId: keyID[:]}},
		{row: "IdentityService.GetAuthority", as: token, req: &cretov1.GetAuthorityRequest{Tenant: tenant, Identity: id}},
		{row: "IdentityService.GetChain", as: token, req: &cretov1.GetChainRequest{Tenant: tenant, LinkId: make([]byte, 32)}},

		{row: "MeterService.GetQuota", as: token, req: &cretov1.GetQuotaRequest{Tenant: tenant, Account: tenant}},
		{row: "MeterService.GetQuota stale", as: token, req: &cretov1.GetQuotaRequest{Tenant: tenant, Account: tenant, Consistency: stale}},
		{row: "MeterService.QueryUsage", as: token, req: &cretov1.QueryUsageRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now}},
		{row: "MeterService.StreamUsage", as: token, req: &cretov1.QueryUsageRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now}},
		{row: "MeterService.QueryDelegation", as: token, req: &cretov1.QueryDelegationRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now}},
		{row: "MeterService.StreamDelegation", as: token, req: &cretov1.QueryDelegationRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now}},
		{row: "MeterService.QueryDelegation stale", as: token, req: &cretov1.QueryDelegationRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now, Consistency: stale}},
		{row: "MeterService.StreamDelegation stale", as: token, req: &cretov1.QueryDelegationRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now, Consistency: stale}},
		{row: "MeterService.QueryUsage stale", as: token, req: &cretov1.QueryUsageRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now, Consistency: stale}},
		{row: "MeterService.StreamUsage stale", as: token, req: &cretov1.QueryUsageRequest{Tenant: tenant, FromTimeNs: 1, ToTimeNs: now, Consistency: stale}},
		{row: "MeterService.ListAccounts", as: token, req: &cretov1.ListAccountsRequest{Tenant: tenant}},
		{row: "MeterService.ListReservations", as: token, req: &cretov1.ListReservationsRequest{Tenant: tenant}},
		{row: "MeterService.GetLease", as: token, req: &cretov1.GetLeaseRequest{Tenant: tenant, LeaseId: leased.GetIndex()}},

		{row: "CostService.QueryCost", as: token, req: &cretov1.QueryCostRequest{Tenant: tenant, Book: priceBook}},
		{row: "CostService.StreamCost", as: token, req: &cretov1.QueryCostRequest{Tenant: tenant, Book: priceBook}},
		{row: "CostService.QueryCost stale", as: token, req: &cretov1.QueryCostRequest{Tenant: tenant, Book: priceBook, Consistency: stale}},
		{row: "CostService.StreamCost stale", as: token, req: &cretov1.QueryCostRequest{Tenant: tenant, Book: priceBook, Consistency: stale}},
		{row: "CostService.GetCostProof", as: token, req: &cretov1.GetCostProofRequest{Tenant: tenant, Book: priceBook}},

		{row: "WatchService.Watch", as: token, req: &cretov1.WatchRequest{Tenant: tenant}},
		{row: "WatchService.WatchRecalls", as: token, req: &cretov1.WatchRecallsRequest{Tenant: tenant, Holder: id}},
		{row: "GatewayService.GetDimensions", as: token, req: &cretov1.GetDimensionsRequest{Tenant: tenant}},
		{row: "CatalogService.ListMeters", as: token, req: &cretov1.ListMetersRequest{Tenant: tenant}},
		{row: "CatalogService.ListMeters stale", as: token, req: &cretov1.ListMetersRequest{Tenant: tenant, Consistency: stale}},
		{row: "CatalogService.GetMeter", as: token, req: &cretov1.GetMeterRequest{Tenant: tenant, Name: "images"}},
		{row: "CatalogService.ListDefinitions", as: token, req: &cretov1.ListDefinitionsRequest{Tenant: tenant, ToTimeNs: now}},
		{row: "CatalogService.QueryMeter", as: token, req: &cretov1.QueryMeterRequest{Tenant: tenant, Name: "images"}},
		{row: "CatalogService.StreamMeter", as: token, req: &cretov1.QueryMeterRequest{Tenant: tenant, Name: "images"}},
		{row: "CatalogService.QueryMeter stale", as: token, req: &cretov1.QueryMeterRequest{Tenant: tenant, Name: "images", Consistency: stale}},
		{row: "CatalogService.StreamMeter stale", as: token, req: &cretov1.QueryMeterRequest{Tenant: tenant, Name: "images", Consistency: stale}},
		{row: "CustomerService.ListCustomers", as: token, req: &cretov1.ListCustomersRequest{Tenant: tenant}},
		{row: "CustomerService.GetCustomer", as: token, req: &cretov1.GetCustomerRequest{Tenant: tenant, Id: id}},
		{row: "CustomerService.ListPlans", as: token, req: &cretov1.ListPlansRequest{Tenant: tenant}},
		{row: "CustomerService.GetPlan", as: token, req: &cretov1.GetPlanRequest{Tenant: tenant, Name: "x"}},
		{row: "CustomerService.ListSubscriptions", as: token, req: &cretov1.ListSubscriptionsRequest{Tenant: tenant}},
		{row: "CustomerService.ResolvePayer", as: token, req: &cretov1.ResolvePayerRequest{Tenant: tenant, Of: &cretov1.ResolvePayerRequest_Account{Account: tenant}}},
		{row: "StripeService.GetStripe", as: token, req: &cretov1.GetStripeRequest{Tenant: tenant}},
		{row: "StripeService.ListStripeCustomers", as: token, req: &cretov1.ListStripeCustomersRequest{Tenant: tenant}},
		{row: "StripeService.ListStripeProblems", as: token, req: &cretov1.ListStripeProblemsRequest{Tenant: tenant}},
		{row: "CustomerService.ListUnassigned", as: token, req: &cretov1.ListUnassignedRequest{Tenant: tenant}},
		{row: "InferenceService.ListCalls", as: token, req: &cretov1.ListCallsRequest{Tenant: tenant}},
		{row: "InferenceService.GetToken", as: token, req: &cretov1.GetTokenRequest{Tenant: tenant, Id: make([]byte, 32)}},
		{row: "BillingService.ListBooks", as: token, req: &cretov1.ListBooksRequest{Tenant: tenant}},
		{row: "BillingService.GetBook", as: token, req: &cretov1.GetBookRequest{Tenant: tenant, Sha256: make([]byte, 32)}},
		{row: "BillingService.ListFees", as: token, req: &cretov1.ListFeesRequest{Tenant: tenant, Subscription: id, ToNs: now}},
		{row: "BillingService.ListFunds", as: token, req: &cretov1.ListFundsRequest{Tenant: tenant}},
		{row: "BillingService.GetFund", as: token, req: &cretov1.GetFundRequest{Tenant: tenant, Id: id}},
		{row: "BillingService.ListPayers", as: token, req: &cretov1.ListPayersRequest{Tenant: tenant}},
		{row: "BillingService.ListInvoices", as: token, req: &cretov1.ListInvoicesRequest{Tenant: tenant}},
		{row: "BillingService.GetInvoice", as: token, req: &cretov1.GetInvoiceRequest{Tenant: tenant, Which: &cretov1.GetInvoiceRequest_Number{Number: "INV-1"}}},
		{row: "InvoiceService.PreviewInvoice", as: token, req: &cretov1.InvoiceRequest{Tenant: tenant, Customer: id}},
		{row: "AllowanceService.ListAllowances", as: token, req: &cretov1.ListAllowancesRequest{Tenant: tenant, Customer: id}},
		{row: "AllowanceService.ListCorrections", as: token, req: &cretov1.ListCorrectionsRequest{Tenant: tenant, Customer: id}},
		{row: "InvoiceService.IssueInvoice", as: issuer, req: &cretov1.InvoiceRequest{Tenant: tenant, Customer: id}},
		{row: "InvoiceService.DraftInvoices", as: token, req: &cretov1.DraftInvoicesRequest{Tenant: tenant}},
		{row: "InvoiceService.GetInvoiceDocument", as: token, req: &cretov1.GetInvoiceDocumentRequest{Tenant: tenant, Number: "INV-1"}},
		{row: "InvoiceService.GetCreditNote", as: token, req: &cretov1.GetCreditNoteRequest{Tenant: tenant, Number: "CN-1"}},
		{row: "InvoiceService.StreamEvidence", as: token, req: &cretov1.StreamEvidenceRequest{Tenant: tenant, Documents: []string{`{"version": 1}`}}},
		{row: "InvoiceService.GetBookText", as: token, req: &cretov1.GetBookTextRequest{Tenant: tenant, Sha256: make([]byte, 32)}},

		{row: "OversightService.GetPolicy", as: token, req: &cretov1.GetPolicyRequest{Tenant: tenant}},
		{row: "OversightService.GetApproval", as: token, req: &cretov1.GetApprovalRequest{Tenant: tenant, RequestId: 1}},
		{row: "OversightService.ListApprovals", as: token, req: &cretov1.ListApprovalsRequest{Tenant: tenant}},
		{row: "OversightService.AwaitApproval", as: token, req: &cretov1.AwaitApprovalRequest{Tenant: tenant, RequestId: 1, TimeoutMs: 500}},
		{row: "ApprovalService.DescribeApproval", as: token, req: &cretov1.DescribeApprovalRequest{Tenant: tenant, RequestId: 1}},
		{row: "EvidenceService.GetApprovalEvidence", as: token, req: &cretov1.GetApprovalEvidenceRequest{Tenant: tenant, RequestId: 1}},
		{row: "ReconciliationService.RecordReconciliation", as: token, req: &cretov1.RecordReconciliationRequest{Tenant: tenant}},
		{row: "SignInService.GetSignInRules", as: token, req: &cretov1.GetSignInRulesRequest{Tenant: tenant}},
		{row: "ChannelService.ListChannels", as: token, req: &cretov1.ListChannelsRequest{Tenant: tenant}},
		{row: "NameService.LookupName", as: token, req: &cretov1.LookupNameRequest{Tenant: tenant, Kind: "identity", Name: "bot"}},
		{row: "NameService.GetNames", as: token, req: &cretov1.GetNamesRequest{Tenant: tenant, Kind: "identity", Ids: [][]byte{tenant}}},
		{row: "CredentialService.ListCredentials", as: token, req: &cretov1.ListCredentialsRequest{Tenant: tenant, Holder: tenant}},
		{row: "ExpiryService.ListExpiring", as: token, req: &cretov1.ListExpiringRequest{Tenant: tenant}},
		{row: "ApprovalService.GetControls", as: token, req: &cretov1.GetControlsRequest{Tenant: tenant}},
		{row: "ApprovalService.ListApprovers", as: token, req: &cretov1.ListApproversRequest{Tenant: tenant}},
		{row: "ApprovalService.RequestApproval", as: holder, req: &cretov1.RequestApprovalRequest{Tenant: tenant, Action: pay, IdempotencyKey: "k"}},
		{row: "ApprovalService.ClaimApproval", as: holder, req: &cretov1.ClaimApprovalRequest{Tenant: tenant, Action: pay, ExecutionId: rand.Text()}},
		{row: "ApprovalService.ReportApproval", as: holder, req: &cretov1.ReportApprovalRequest{Tenant: tenant, FencingToken: strings.Repeat("0", 32), Result: "failed"}},
		{row: "ApprovalService.CancelApproval", as: holder, req: &cretov1.CancelApprovalRequest{Tenant: tenant}},
		{row: "ApprovalService.CommentOnApproval", as: holder, req: &cretov1.CommentOnApprovalRequest{Tenant: tenant, Text: "text"}},
		{row: "ToolService.FilterOperations", as: holder, req: &cretov1.FilterOperationsRequest{Tenant: tenant}},
		{row: "ToolService.PrepareApproval", as: token, req: &cretov1.PrepareApprovalRequest{Tenant: tenant, Agent: tenant, Action: pay}},
		{row: "SupervisionService.ReportSupervisionGap", as: holder, req: &cretov1.ReportSupervisionGapRequest{Tenant: tenant, Type: "hook_missing"}},
		{row: "SupervisionService.ReportUncheckedTool", as: token, req: &cretov1.ReportUncheckedToolRequest{Tenant: tenant, Token: make([]byte, 32)}},
		{row: "SupervisionService.ListSupervisionGaps", as: token, req: &cretov1.ListSupervisionGapsRequest{Tenant: tenant}},
		{row: "ActivityService.SearchToolCalls", as: token, req: &cretov1.SearchToolCallsRequest{Tenant: tenant}},
		{row: "ErasureService.FindCustomerRequests", as: token, req: &cretov1.FindCustomerRequestsRequest{Tenant: tenant, Account: tenant}},
		{row: "ErasureService.PlanErasure", as: token, req: &cretov1.PlanErasureRequest{Tenant: tenant, Subject: tenant}},
		{row: "ControlService.StateControlRecord", as: token, req: &cretov1.StateControlRecordRequest{Tenant: tenant}},
		{row: "ControlService.ReadControlRecord", as: token, req: &cretov1.ReadControlRecordRequest{Tenant: tenant, ToTimeNs: 1}},
		{row: "ControlService.ListAccess", as: token, req: &cretov1.ListAccessRequest{Tenant: tenant}},
		{row: "ChangeService.RequestChange", as: token, req: &cretov1.RequestChangeRequest{Tenant: tenant}},
		{row: "LargeChangeService.StoreChangeChunk", as: token, req: &cretov1.StoreChangeChunkRequest{Tenant: tenant}},
		{row: "SetupService.ClaimSetupRun", as: token, req: &cretov1.ClaimSetupRunRequest{Tenant: tenant, Instance: make([]byte, 8)}},
		{row: "SetupService.GetSetupAccess", as: token, req: &cretov1.GetSetupAccessRequest{Tenant: tenant}},
		{row: "SetupService.RecordSetupRun", as: token, req: &cretov1.RecordSetupRunRequest{Tenant: tenant}},
		{row: "SetupService.FinalizeSetupLevel", as: token, req: &cretov1.FinalizeSetupLevelRequest{Tenant: tenant}},
		{row: "ChangeService.GetChange", as: token, req: &cretov1.GetChangeRequest{Tenant: tenant}},
		{row: "ChangeService.WithdrawChange", as: token, req: &cretov1.WithdrawChangeRequest{Tenant: tenant}},
		{row: "ChangeService.GetChangeSettings", as: token, req: &cretov1.GetChangeSettingsRequest{Tenant: tenant}},

		{row: "MessageService.GetMailboxKeys", as: token, req: &cretov1.GetMailboxKeysRequest{Tenant: tenant, Agent: tenant}},
		{row: "MessageService.FetchMessages", as: token, req: &cretov1.FetchMessagesRequest{Tenant: tenant, Agent: tenant}},
		{row: "MessageService.GetMessage", as: token, req: &cretov1.GetMessageRequest{Tenant: tenant}},
		{row: "MessageService.GetMessageProof", as: token, req: &cretov1.GetMessageProofRequest{Tenant: tenant}},

		{row: "SandboxService.Connect", as: sandbox, req: &cretov1.NodeMessage{Message: &cretov1.NodeMessage_Hello{Hello: &cretov1.NodeHello{NodeId: joined.NodeID[:], Tenant: tenant}}}},
		{row: "SandboxService.GetSandbox", as: token, req: &cretov1.GetSandboxRequest{Tenant: tenant, Claim: 1}},
		{row: "RunService.ListRuns", as: token, req: &cretov1.ListRunsRequest{Tenant: tenant}},
		{row: "RunService.GetRun", as: token, req: &cretov1.GetRunRequest{Tenant: tenant}},
		{row: "RunService.ReadRunWork", as: token, req: &cretov1.ReadRunWorkRequest{Tenant: tenant}},
		{row: "RunService.StopRun", as: sandboxer, req: &cretov1.StopRunRequest{Tenant: tenant}},
		{row: "SandboxService.ListSandboxes", as: token, req: &cretov1.ListSandboxesRequest{Tenant: tenant}},
		{row: "SandboxService.AwaitSandbox", as: token, req: &cretov1.GetSandboxRequest{Tenant: tenant, Claim: 1, TimeoutMs: 500}},
		{row: "SandboxSessionService.CreateSandbox", as: sandboxer, req: &cretov1.CreateSandboxRequest{Tenant: tenant, Template: "t"}},
		{row: "SandboxSessionService.ExtendSandbox", as: sandboxer, req: &cretov1.ExtendSandboxRequest{Tenant: tenant, TimeoutSeconds: 1}},
		{row: "SandboxSessionService.KillSandbox", as: sandboxer, req: &cretov1.KillSandboxRequest{Tenant: tenant}},
		{row: "SandboxListService.ListRunningSandboxes", as: sandboxer, req: &cretov1.ListRunningSandboxesRequest{Tenant: tenant}},
		{row: "SandboxSessionService.ListSandboxSamples", as: token, req: &cretov1.ListSandboxSamplesRequest{Tenant: tenant}},
		{row: "SandboxSessionService.SetSandboxTemplate", as: sandboxer, req: &cretov1.SetSandboxTemplateRequest{Tenant: tenant, Template: &cretov1.SandboxTemplate{Name: "t", Image: "host", Digest: "sha256:" + strings.Repeat("1", 64)}}},
		{row: "SandboxSessionService.DeleteSandboxTemplate", as: sandboxer, req: &cretov1.DeleteSandboxTemplateRequest{Tenant: tenant, Name: "t"}},
		{row: "SandboxSessionService.ListSandboxTemplates", as: token, req: &cretov1.ListSandboxTemplatesRequest{Tenant: tenant}},
		{row: "SandboxProcessService.StartProcess", as: sandboxer, req: &cretov1.StartProcessRequest{Tenant: tenant, ProcessId: "p", Command: []string{"true"}}},
		{row: "SandboxProcessService.ReadProcess", as: sandboxer, req: &cretov1.ReadProcessRequest{Tenant: tenant}},
		{row: "SandboxProcessService.WriteProcess", as: sandboxer, req: &cretov1.WriteProcessRequest{Tenant: tenant}},
		{row: "SandboxProcessService.SignalProcess", as: sandboxer, req: &cretov1.SignalProcessRequest{Tenant: tenant}},
		{row: "SandboxProcessService.ReadSandboxFile", as: sandboxer, req: &cretov1.ReadSandboxFileRequest{Tenant: tenant, Path: "f"}},
		{row: "SandboxProcessService.WriteSandboxFile", as: sandboxer, req: &cretov1.WriteSandboxFileRequest{Tenant: tenant, Path: "f"}},
		{row: "SandboxProcessService.ListSandboxFiles", as: sandboxer, req: &cretov1.ListSandboxFilesRequest{Tenant: tenant}},
		{row: "SandboxWorkspaceService.ConfigureSandbox", as: sandboxer, req: &cretov1.ConfigureSandboxRequest{Tenant: tenant}},
		{row: "SandboxWorkspaceService.ListProcesses", as: sandboxer, req: &cretov1.ListProcessesRequest{Tenant: tenant}},
		{row: "SandboxWorkspaceService.WriteSandboxArchive", as: sandboxer, req: &cretov1.WriteSandboxArchiveRequest{Tenant: tenant, Path: "f", TransferId: "f"}},
		{row: "SandboxWorkspaceService.ReadSandboxArchive", as: sandboxer, req: &cretov1.ReadSandboxArchiveRequest{Tenant: tenant, Path: "f", TransferId: "f"}},
		{row: "SandboxWorkspaceService.StatSandboxFile", as: sandboxer, req: &cretov1.StatSandboxFileRequest{Tenant: tenant, Path: "f"}},
		{row: "SandboxWorkspaceService.RemoveSandboxFile", as: sandboxer, req: &cretov1.RemoveSandboxFileRequest{Tenant: tenant, Path: "f"}},
		{row: "SandboxWorkspaceService.RenameSandboxFile", as: sandboxer, req: &cretov1.RenameSandboxFileRequest{Tenant: tenant, Path: "f", NewPath: "f", RequestId: "f"}},
		{row: "SandboxWorkspaceService.MakeSandboxDirectory", as: sandboxer, req: &cretov1.MakeSandboxDirectoryRequest{Tenant: tenant, Path: "f"}},
		{row: "RunDeliveryService.BeginRun", as: sandboxer, req: &cretov1.BeginRunRequest{Tenant: tenant}},
		{row: "RunDeliveryService.WatchRun", as: sandboxer, req: &cretov1.WatchRunRequest{Tenant: tenant, Directory: "/"}},
		{row: "RunDeliveryService.FinishRun", as: sandboxer, req: &cretov1.FinishRunRequest{Tenant: tenant}},
		{row: "RunDeliveryService.FailRun", as: sandboxer, req: &cretov1.FailRunRequest{Tenant: tenant}},
		{row: "SandboxNodeService.OfferSandboxes", as: sandbox, req: &cretov1.OfferSandboxesRequest{Tenant: tenant, Envelope: c.sign(key, c.event(c.Tenant, joined.NodeID, sandboxkind.Offer, &sandboxkind.KillBody{}))}},
		{row: "SandboxNodeService.ApproveEgress", as: sandbox, req: &cretov1.ApproveEgressRequest{Tenant: tenant}},
		{row: "SandboxNodeService.WriteRunWork", as: sandbox, req: &cretov1.WriteRunWorkRequest{Tenant: tenant, Sequence: 1}},
		{row: "SandboxNodeService.Attach", as: sandbox, req: &cretov1.AttachRequest{Message: &cretov1.AttachRequest_Tenant{Tenant: tenant}}},

		{row: "RetentionService.GetRetention", as: token, req: &cretov1.GetRetentionRequest{Tenant: tenant}},
		{row: "RetentionService.GetRetention stale", as: token, req: &cretov1.GetRetentionRequest{Tenant: tenant, Consistency: stale}},
		{row: "RetentionService.GetErasure", as: token, req: &cretov1.GetErasureRequest{Tenant: tenant, Index: 1}},
		{row: "RetentionService.ListErasures", as: token, req: &cretov1.ListErasuresRequest{Tenant: tenant}},
		{row: "RetentionService.ListErasures stale", as: token, req: &cretov1.ListErasuresRequest{Tenant: tenant, Consistency: stale}},
		{row: "RetentionService.GetKeyEncryption", as: admin, req: &cretov1.GetKeyEncryptionRequest{}},

		{row: "ArchiveService.WriteArchive", as: admin, req: &cretov1.WriteArchiveRequest{Tenant: tenant}},
		{row: "ArchiveService.ForwardArchive", as: voter, req: &cretov1.ForwardArchiveRequest{Request: &cretov1.WriteArchiveRequest{Tenant: tenant}}},

		{row: "ClusterService.Status", as: admin, req: &cretov1.StatusRequest{}},
		{row: "ClusterService.Join", as: nobody, req: &cretov1.JoinRequest{Token: joinToken, Role: "voter", NodeId: newNode[:], Csr: csr, PublicKey: newKey, Possession: newKey}},
		{row: "ClusterService.Renew", as: voter, req: &cretov1.RenewRequest{Csr: csr}},
		{row: "ClusterService.ChangeMember", as: admin, req: &cretov1.ChangeMemberRequest{Envelope: member}},
		{row: "ClusterService.Drain", as: admin, req: &cretov1.DrainRequest{}},
		{row: "ClusterService.TransferLeadership", as: admin, req: &cretov1.TransferLeadershipRequest{}},
		{row: "ClusterService.SetClock", as: admin, req: &cretov1.SetClockRequest{}},

		{row: "CertificateService.GetCAStatus", as: voter, req: &cretov1.GetCAStatusRequest{}},
		{row: "CertificateService.ChangeCA", as: admin, req: &cretov1.ChangeCARequest{}},
		{row: "CertificateService.ApplyCAChange", as: voter, req: &cretov1.ApplyCAChangeRequest{}},
		{row: "CertificateService.ReportTrust", as: sandbox, req: &cretov1.ReportTrustRequest{}},
		{row: "CertificateService.RenewAdmin", as: admin, req: &cretov1.RenewAdminRequest{}},

		{row: "MCPRelayService.RelayMCP", as: voter, req: &cretov1.RelayMCPRequest{}},
		{row: "UpstreamCopyService.GetUpstreamCopy", as: voter, req: &cretov1.GetUpstreamCopyRequest{Entry: []byte("{}")}},
		{row: "NodeService.Forward", as: voter, req: submit},
		{row: "NodeService.ReadIndex", as: voter, req: &cretov1.ReadIndexRequest{}},
		{row: "NodeService.Cosign", as: voter, req: cosign},
		{row: "NodeService.Witnessed", as: voter, req: &cretov1.WitnessedRequest{Note: []byte("note")}},
		{row: "NodeService.Dispute", as: voter, req: &cretov1.DisputeRequest{}},
		{row: "NodeService.ReadWorkCopy", as: voter, req: &cretov1.ReadWorkCopyRequest{Tenant: tenant, KeyId: make([]byte, 32)}},
		{row: "NodeService.PinState", as: voter, req: &cretov1.PinStateRequest{}},
		{row: "NodeService.StateChunk", as: voter, req: &cretov1.StateChunkRequest{Pin: copied.Pin[:], File: largest.Sum[:]}},
		{row: "NodeService.ReleaseState", as: voter, req: &cretov1.ReleaseStateRequest{Pin: make([]byte, 16)}},
		{row: "TestClockService.SyncClock", as: voter, req: &cretov1.SyncClockRequest{}},
		{row: "NodeService.ObserveClock", as: voter, req: &cretov1.ObserveClockRequest{Nonce: make([]byte, 16)}},

		{row: "LogKeyService.PrepareLogKey", as: admin, req: &cretov1.PrepareLogKeyRequest{}},
		{row: "LogKeyService.ListLogKeys", as: admin, req: &cretov1.ListLogKeysRequest{}},
		{row: "LogKeyService.FetchLogKey", as: voter, req: &cretov1.FetchLogKeyRequest{PublicKey: s.identity.Keys.Log[32:]}},

		{row: "MaintenanceService.Backup", as: admin, req: &cretov1.BackupRequest{}},
		{row: "MaintenanceService.Finalize", as: admin, req: &cretov1.FinalizeRequest{}},
		{row: "RemoteBackupService.WriteRemoteBackup", as: admin, req: &cretov1.WriteRemoteBackupRequest{}},
	}
	for k := range calls {
		name, _, _ := strings.Cut(calls[k].row, " ")
		service, method, _ := strings.Cut(name, ".")
		calls[k].path = "/creto.v1." + service + "/" + method
	}
	calls = append(calls,
		outageCall{row: "Health.Check", as: nobody, path: grpc_health_v1.Health_Check_FullMethodName, req: &grpc_health_v1.HealthCheckRequest{}},
		outageCall{row: "Health.List", as: nobody, path: grpc_health_v1.Health_List_FullMethodName, req: &grpc_health_v1.HealthListRequest{}},
		outageCall{row: "Health.Watch", as: nobody, path: grpc_health_v1.Health_Watch_FullMethodName, req: &grpc_health_v1.HealthCheckRequest{}},
		outageCall{row: "ServerReflection.ServerReflectionInfo", as: nobody, path: grpc_reflection_v1.ServerReflection_ServerReflectionInfo_FullMethodName,
			req: &grpc_reflection_v1.ServerReflectionRequest{MessageRequest: &grpc_reflection_v1.ServerReflectionRequest_ListServices{}}},
		// The request of the older version has the same bytes.
		outageCall{row: "ServerReflection.ServerReflectionInfo", as: nobody, path: "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
			req: &grpc_reflection_v1.ServerReflectionRequest{MessageRequest: &grpc_reflection_v1.ServerReflectionRequest_ListServices{}}},
	)
	for row, url := range map[string]string{
		"GET /spine/checkpoint": line + "/spine/checkpoint", "GET /trust.txt": line + "/trust.txt",
		"GET /t/TENANT/checkpoint": line + "/t/" + c.Tenant.String() + "/checkpoint", "GET /t/TENANT/tile/…": line + "/t/" + c.Tenant.String() + "/tile/0/000.p/1",
		"GET /livez": "http://" + s.MetricsAddr() + "/livez", "GET /readyz": "http://" + s.MetricsAddr() + "/readyz", "GET /metrics": "http://" + s.MetricsAddr() + "/metrics",
	} {
		calls = append(calls, outageCall{row: row, url: url})
	}
	slices.SortFunc(calls, func(a, b outageCall) int { return strings.Compare(a.row, b.row) })
	return calls
}

// cosignRequest is the cosignature of some node but i over the newest checkpoint, as that node sends it to i.
func (c *cluster) cosignRequest(i int) (node int, req *cretov1.CosignRequest) {
	c.t.Helper()
	s := c.Servers()[i]
	h, note := s.publisher.Checkpoint()
	for j, other := range c.Servers() {
		if j == i {
			continue
		}
		req := &cretov1.CosignRequest{NodeId: other.ID().String(), Epoch: h.Epoch, Size: h.Size, Root: h.Root[:]}
		for line := range strings.Lines(string(note)) {
			if strings.HasPrefix(line, "— ") && strings.Contains(line, other.ID().String()) {
				req.Lines = append(req.Lines, line)
			}
		}
		if len(req.Lines) == 2 {
			return j, req
		}
	}
	c.t.Fatalf("no other node's two cosignatures in %q", note)
	return 0, nil
}

// What every method of the API and every HTTP listener answers 3 s, 10 s and 10 min after the majority is gone, on a node that
// followed and on one that led, is what docs/operations/outage.md says; and what was waiting is settled when the majority is back. The ten
// minutes pass on the ledger's clock.
func TestOutage(t *testing.T) {
	lane.Volume(t)
	lane.Reads(t, "docs/operations/outage.md")
	testOutage(t, false)
}

func TestOutageLatency(t *testing.T) {
	lane.Long(t)
	testOutage(t, true)
}

func testOutage(t *testing.T, checkLatency bool) {
	text, err := os.ReadFile("../docs/operations/outage.md")
	if err != nil {
		t.Fatal(err)
	}
	want := make(map[string]string) // empty or absent for UNAVAILABLE
	for _, row := range outageRow.FindAllStringSubmatch(string(text), -1) {
		for _, m := range outageName.FindAllStringSubmatch(row[1], -1) {
			if _, ok := want[m[1]+m[2]]; ok {
				t.Errorf("docs/operations/outage.md lists %s twice", m[1]+m[2])
			}
			want[m[1]+m[2]] = row[2]
		}
	}
	for _, led := range []bool{false, true} {
		t.Run(map[bool]string{false: "follower", true: "leader"}[led], func(t *testing.T) { outage(t, led, checkLatency, want) })
	}
}

func outage(t *testing.T, led, checkLatency bool, want map[string]string) {
	// The page is about the timers of a default configuration.
	c := startDev(t, DevConfig{Raft: datadir.RaftConfig{Heartbeat: time.Second, Election: time.Second, LeaderLease: time.Second}, configure: archiveIn(t.TempDir())})
	i := c.Leader()
	eventually(t, "a leader", func() bool { i = c.Leader(); return i >= 0 })
	if !led {
		i = (i + 1) % 3
	}
	calls := c.outageCalls(i)
	covered := make(map[string]bool)
	rows := make(map[string]bool)
	for _, o := range calls {
		covered[o.path] = true
		rows[o.row] = true
	}
	for m := range methods {
		if !covered[m] {
			t.Errorf("%s has no call here to check docs/operations/outage.md", m)
		}
	}
	for row := range want {
		if !rows[row] {
			t.Errorf("docs/operations/outage.md has a row %s that nothing here calls", row)
		}
	}
	var stopped []int
	for j := range 3 {
		if j != i {
			stopped = append(stopped, j)
			go c.running()[j].stop()
		}
	}
	for _, j := range stopped {
		if err := c.StopNode(j); err != nil {
			t.Fatal(err)
		}
	}
	gone := time.Now()
	if !checkLatency {
		eventually(t, "the node to notice the outage", func() bool { return c.Servers()[i].raft.State().Leader.ID == "" })
	}
	for _, at := range []time.Duration{3 * time.Second, 10 * time.Second, 10 * time.Minute} {
		if at == 10*time.Minute {
			c.Clock.Advance(at - time.Since(gone))
		} else {
			timer := time.NewTimer(at - time.Since(gone))
			<-timer.C
		}
		got := make(map[string]string)
		var mu sync.Mutex
		var all sync.WaitGroup
		for _, o := range calls {
			all.Go(func() {
				start := time.Now()
				answer := o.answer(t, c)
				// Nobody is kept waiting for what cannot come; an operator who drains a node waits for another leader.
				if took := time.Since(start); checkLatency && took > 5*time.Second && (o.row != "ClusterService.Drain" || took > 15*time.Second) {
					t.Errorf("after %v: %s took %v", at, o.row, took)
				}
				mu.Lock()
				defer mu.Unlock()
				got[o.row] = answer
			})
		}
		all.Wait()
		for _, row := range slices.Sorted(maps.Keys(got)) {
			if w := cmp.Or(want[row], "UNAVAILABLE"); w != got[row] {
				t.Errorf("after %v: %s: got %s, docs/operations/outage.md says %q", at, row, got[row], w)
			}
		}
	}
	// The majority is back: what was refused is taken, under its old id, and what had ended on the clock ends on the log.
	for _, j := range stopped {
		if err := c.startNode(context.WithoutCancel(t.Context()), j, nil); err != nil {
			t.Fatal(err)
		}
	}
	cc := c.dial(i, c.ReadToken, false)
	for _, o := range calls {
		switch req := o.req.(type) {
		case *cretov1.SubmitRequest:
			eventually(t, "the refused event", func() bool {
				r, err := cretov1.NewEventServiceClient(cc).Submit(t.Context(), req)
				return err == nil && r.GetResults()[0].GetOutcome() == "accepted"
			})
		case *cretov1.GetLeaseRequest:
			eventually(t, "the end of the lease", func() bool {
				r, err := cretov1.NewMeterServiceClient(cc).GetLease(t.Context(), req)
				return err == nil && r.GetState() != "open"
			})
		}
	}
}
