package approval

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// pagedApprovals serves ListApprovals from pages keyed by cursor.
type pagedApprovals struct {
	cretov1.OversightServiceClient
	pages map[string]*cretov1.ListApprovalsResponse
}

func (p pagedApprovals) ListApprovals(_ context.Context, r *cretov1.ListApprovalsRequest, _ ...grpc.CallOption) (*cretov1.ListApprovalsResponse, error) {
	return p.pages[r.GetCursor()], nil
}

func TestFindShortCode(t *testing.T) {
	rpc := pagedApprovals{pages: map[string]*cretov1.ListApprovalsResponse{
		"":  {Approvals: []*cretov1.Approval{{RequestId: 9, ShortCode: "aaaa-aaaa"}}, NextCursor: "9"},
		"9": {Approvals: []*cretov1.Approval{{RequestId: 5, ShortCode: "bbbb-bbbb"}, {RequestId: 3, ShortCode: "aaaa-aaaa"}}},
	}}
	if id, err := findShortCode(t.Context(), rpc, nil, "BBBB-bbbb"); id != 5 || err != nil {
		t.Errorf("code on the second page: got %d, %v; want 5", id, err)
	}
	for code, want := range map[string]string{"aaaa-aaaa": "matches requests 9, 3", "cccc-cccc": "no request has"} {
		if _, err := findShortCode(t.Context(), rpc, nil, code); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", code, err, want)
		}
	}
}

func TestCheckShortCode(t *testing.T) {
	q := &creto.Question{RequestDigest: nhi.Digest{0xff, 0, 0xff, 0, 0xff}}
	for typed, ok := range map[string]bool{"120": true, "74AP-6ah7": true, "74ap-6ah6": false} {
		if err := checkShortCode(typed, q); (err == nil) != ok {
			t.Errorf("%s: got %v, want accepted=%t", typed, err, ok)
		}
	}
}
