package doctor

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
)

type deniedConn struct{ grpc.ClientConnInterface }

func (deniedConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.PermissionDenied, "requires a role")
}

func TestDeniedSurveysAreReportedAsNotChecked(t *testing.T) {
	r := new(Report)
	r.CheckRestore(SurveyRestore(t.Context(), deniedConn{}, nhi.ID{1}))
	r.CheckNotifications(SurveyNotifications(t.Context(), deniedConn{}, nhi.ID{1}))
	if len(r.Findings) != 2 {
		t.Fatalf("got %+v, want one finding for each check", r.Findings)
	}
	for _, f := range r.Findings {
		if f.Level != OK || !strings.HasPrefix(f.Message, "not checked: ") || !strings.HasSuffix(f.Message, "s: requires a role") {
			t.Errorf("got %+v, want a check that was not run, with its cause", f)
		}
	}
}
