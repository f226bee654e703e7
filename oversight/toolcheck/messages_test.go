package toolcheck

import (
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/oversight/kind"
)

func TestServerOutsideTheScopeSuggestsALoginFirst(t *testing.T) {
	refusal, err := status.New(codes.PermissionDenied, "outside_scope; name the operation in the agent's scope with creto agent renew --scope").
		WithDetails(&errdetails.ErrorInfo{Reason: string(kind.ReasonScope)})
	if err != nil {
		t.Fatal(err)
	}
	got := Explain("mcp.payments.refund", refusal.Err()).Error()
	if !strings.Contains(got, "outside_scope. Ask the user to run `creto login`") {
		t.Errorf("got %q, want the cause and then creto login", got)
	}
}
