package report

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type flaggedInvoice struct{ grpc.ClientConnInterface }

func (flaggedInvoice) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	r := reply.(*cretov1.InvoiceResult)
	r.Document, r.Warnings = `{"version": 1}`, []*cretov1.InvoiceProblem{{Message: "wrong included units"}}
	return nil
}

func TestInvoiceHasTheClustersWarnings(t *testing.T) {
	_, got, err := NewReader(flaggedInvoice{}, nhi.ID{1}).InvoiceDocument(t.Context(), "INV-000001")
	if want := []string{"wrong included units"}; !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
