package doctor

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/level"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestClusterThatAwaitsFinalize(t *testing.T) {
	nodes := healthy()
	for _, n := range nodes {
		n.Status.SupportedLevel, n.Status.ActiveLevel = level.Supported, level.MinServed-1
		n.Status.Gateways = []*cretov1.GatewayStatus{{Name: "inference"}}
	}
	for name, run := range map[string]func(*Report){
		"cluster":   func(r *Report) { r.CheckCluster(nodes, nil) },
		"directory": func(r *Report) { r.CheckDirectory(Directory{Node: nodes[0], Stored: nodes[0].Status}) },
		"tenant": func(r *Report) {
			refusal, _ := status.New(codes.Unavailable, "at feature level 7").WithDetails(&errdetails.ErrorInfo{Metadata: map[string]string{"hint": "run `creto cluster finalize`"}})
			r.CheckTenant(&Tenant{Err: refusal.Err()}, true)
		},
	} {
		r := &Report{Now: now}
		run(r)
		saysFinalize := func(f Finding) bool { return f.Level == Failure && strings.Contains(f.Fix, "creto cluster finalize") }
		if r.Count(Failure) != 1 || !slices.ContainsFunc(r.Findings, saysFinalize) {
			t.Errorf("%s: got %+v, want one failure that says to finalize", name, r.Findings)
		}
		for _, f := range r.Findings {
			if f.Level == OK && slices.Contains([]string{"version", "gateway", "calls", "sign_in", "archive", "alerts"}, f.Check) {
				t.Errorf("%s: got %+v, want no result of that check", name, f)
			}
		}
	}
}
