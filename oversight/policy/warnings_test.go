package policy

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi/authz"
)

type deniedConn struct{ grpc.ClientConnInterface }

func (deniedConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.PermissionDenied, "denied")
}

func TestWarningsWithoutReads(t *testing.T) {
	s := Source{Hard: authz.DefaultHard, Soft: "// none\n", Chains: "- {name: a, channels: [b], steps: [{groups: [c], approve: 1, timeout: 1h}]}"}
	b, err := s.Encode(PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	if got := (Cluster{Conn: deniedConn{}}).Warnings(t.Context(), b); len(got) != 1 || !strings.Contains(got[0], "no soft rules") {
		t.Errorf("got %q, want only the warning about soft rules", got)
	}
}
