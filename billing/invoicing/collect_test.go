package invoicing

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// closingInvoice is a cluster whose invoice changes state just before a request arrives.
type closingInvoice struct {
	grpc.ClientConnInterface
	state, next string
}

func (*closingInvoice) Tenant() nhi.ID { return nhi.ID{1} }

func (c *closingInvoice) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*cretov1.GetInvoiceResponse).Invoice = &cretov1.Invoice{State: c.state, Total: 2380}
	return nil
}

func (c *closingInvoice) Do(context.Context, string, []byte, ...creto.EventOption) (*creto.Result, error) {
	c.state = c.next
	return nil, &creto.RefusedError{Result: &creto.Result{Outcome: verify.OutcomeClosed}}
}

func TestCollectInvoiceThatClosesConcurrently(t *testing.T) {
	for next, wantErr := range map[string]bool{"paid": false, "void": true} {
		cluster := &closingInvoice{state: Issued, next: next}
		got, err := Collect(t.Context(), cluster, cluster, CollectRequest{Numbers: []string{"INV-000001"}})
		if err != nil {
			t.Fatal(err)
		}
		if (got[0].Err != nil) != wantErr {
			t.Errorf("%s: got error %v, want an error: %t", next, got[0].Err, wantErr)
		}
	}
}
