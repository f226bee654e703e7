package invoiceapi

import (
	"cmp"
	"testing"

	"google.golang.org/grpc"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type response interface{ GetRead() *cretov1.ReadInfo }

// lastRead reads a stream to its end, and returns the last ReadInfo in it.
func lastRead[T any](stream grpc.ServerStreamingClient[T], err error) (read *cretov1.ReadInfo) {
	for err == nil {
		var message *T
		message, err = stream.Recv()
		read = cmp.Or(any(message).(response).GetRead(), read)
	}
	return read
}

func TestResponsesHaveReadInfo(t *testing.T) {
	w, acme, _ := billedJanuary(t)
	ctx, rpc, tenant, book := t.Context(), cretov1.NewInvoiceServiceClient(w.conn), w.Tenant[:], w.book.Hash()
	check := func(method string, read *cretov1.ReadInfo) {
		t.Helper()
		if read.GetTreeSize() == 0 || read.GetTimeNs() == 0 {
			t.Errorf("%s: got read %v, want a size and a time", method, read)
		}
	}
	check("PreviewInvoice", must(rpc.PreviewInvoice(ctx, w.request(acme, "2026-01")))(t).GetRead())
	check("ListAllowances", must(w.service.ListAllowances(ctx, &cretov1.ListAllowancesRequest{Tenant: tenant, Customer: acme[:], ToNs: day(2, 1)}))(t).GetRead())
	check("ListCorrections", must(w.service.ListCorrections(ctx, &cretov1.ListCorrectionsRequest{Tenant: tenant, Customer: acme[:], ToNs: day(2, 1)}))(t).GetRead())
	issued := must(rpc.IssueInvoice(ctx, w.request(acme, "2026-01")))(t)
	check("IssueInvoice", issued.GetRead())
	document := &cretov1.GetInvoiceDocumentRequest{Tenant: tenant, Number: issued.GetIssued().GetNumber()}
	check("GetInvoiceDocument", must(rpc.GetInvoiceDocument(ctx, document))(t).GetRead())
	check("GetBookText", must(rpc.GetBookText(ctx, &cretov1.GetBookTextRequest{Tenant: tenant, Sha256: book[:]}))(t).GetRead())
	check("StreamEvidence", lastRead(rpc.StreamEvidence(ctx, &cretov1.StreamEvidenceRequest{Tenant: tenant, Documents: []string{issued.GetDocument()}})))
	one := &cretov1.DraftInvoicesRequest{Tenant: tenant, Customers: [][]byte{acme[:]}, Period: "2026-01", IncludeIssued: true}
	check("DraftInvoices", lastRead(rpc.DraftInvoices(ctx, one)))
}
