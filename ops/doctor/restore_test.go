package doctor

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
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

// A restore keeps a switch that a person had set, so either can await a review.
func TestTenantSwitchNamesTheRestorePage(t *testing.T) {
	for _, setBy := range []string{"", "ada"} {
		r := new(Report)
		r.CheckRestore(Restore{Stop: &cretov1.KillSwitch{SetBy: setBy}})
		if len(r.Findings) != 1 || !strings.Contains(r.Findings[0].Fix, "Restore page") {
			t.Errorf("set by %q: got %+v, want a fix that names the Restore page", setBy, r.Findings)
		}
	}
}
