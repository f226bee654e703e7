package creto

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// scripted answers each read and claim with the next word of a script.
type scripted struct {
	cretov1.ApprovalServiceClient
	script []string
}

func (s *scripted) next() (word string) {
	word, s.script = s.script[0], s.script[1:]
	return word
}

func (s *scripted) detail() (*cretov1.ApprovalDetail, error) {
	outcome, digest, _ := strings.Cut(s.next(), "/")
	if outcome == "missing" {
		return nil, status.Error(codes.NotFound, "approval request does not exist")
	}
	return &cretov1.ApprovalDetail{Outcome: outcome, Approval: &cretov1.Approval{RequestId: 7, RequestDigest: []byte(digest)}}, nil
}

func (s *scripted) RequestApproval(context.Context, *cretov1.RequestApprovalRequest, ...grpc.CallOption) (*cretov1.RequestApprovalResponse, error) {
	detail, err := s.detail()
	return &cretov1.RequestApprovalResponse{Detail: detail}, err
}

func (s *scripted) DescribeApproval(context.Context, *cretov1.DescribeApprovalRequest, ...grpc.CallOption) (*cretov1.DescribeApprovalResponse, error) {
	detail, err := s.detail()
	return &cretov1.DescribeApprovalResponse{Detail: detail}, err
}

func (s *scripted) ClaimApproval(context.Context, *cretov1.ClaimApprovalRequest, ...grpc.CallOption) (*cretov1.ClaimApprovalResponse, error) {
	word := s.next()
	if word == "missing" {
		return nil, status.Error(codes.NotFound, "approval request does not exist")
	}
	if word == "claim" {
		return &cretov1.ClaimApprovalResponse{FencingToken: strings.Repeat("00", 16), StartByNs: time.Now().Add(time.Hour).UnixNano()}, nil
	}
	refusal, err := status.New(codes.PermissionDenied, word).WithDetails(&errdetails.ErrorInfo{Reason: word})
	if err != nil {
		return nil, err
	}
	return nil, refusal.Err()
}

func (*scripted) ReportApproval(context.Context, *cretov1.ReportApprovalRequest, ...grpc.CallOption) (*cretov1.ReportApprovalResponse, error) {
	return new(cretov1.ReportApprovalResponse), nil
}

// refusing finds every request invalid, and keeps its parameters.
type refusing struct {
	cretov1.ApprovalServiceClient
	got []string
}

func (s *refusing) RequestApproval(_ context.Context, req *cretov1.RequestApprovalRequest, _ ...grpc.CallOption) (*cretov1.RequestApprovalResponse, error) {
	s.got = append(s.got, req.GetAction().GetParameters())
	return nil, status.Error(codes.InvalidArgument, "invalid")
}

// signing allows every action, and has a call token if it is asked for one.
type signing struct {
	cretov1.ApprovalServiceClient
	token, reported string
}

func (s *signing) claim(asked bool) *cretov1.ClaimApprovalResponse {
	resp := &cretov1.ClaimApprovalResponse{FencingToken: strings.Repeat("00", 16)}
	if asked {
		resp.CallToken = s.token
	}
	return resp
}

func (s *signing) RequestApproval(_ context.Context, req *cretov1.RequestApprovalRequest, _ ...grpc.CallOption) (*cretov1.RequestApprovalResponse, error) {
	return &cretov1.RequestApprovalResponse{Allowed: true, Claim: s.claim(req.GetWithCallToken())}, nil
}

func (s *signing) ClaimApproval(_ context.Context, req *cretov1.ClaimApprovalRequest, _ ...grpc.CallOption) (*cretov1.ClaimApprovalResponse, error) {
	return s.claim(req.GetWithCallToken()), nil
}

func (s *signing) ReportApproval(_ context.Context, req *cretov1.ReportApprovalRequest, _ ...grpc.CallOption) (*cretov1.ReportApprovalResponse, error) {
	s.reported = req.GetResult()
	return new(cretov1.ReportApprovalResponse), nil
}

func TestCallToken(t *testing.T) {
	server, got := &signing{token: "jwt"}, ""
	a := &Approvals{rpc: server}
	err := a.Run(t.Context(), Request{CallToken: true}, nil, func(_ context.Context, e *Execution) error {
		got = e.CallToken
		return nil
	})
	if got != "jwt" || err != nil || server.reported != "executed" {
		t.Errorf("Run: got %q, %v and report %q, want the token and a report of the execution", got, err, server.reported)
	}
	server.reported = ""
	if _, got, err = a.ClaimWithCallToken(t.Context(), 7, Request{}); got != "jwt" || err != nil || server.reported != "" {
		t.Errorf("ClaimWithCallToken: got %q, %v and report %q, want the token and no report", got, err, server.reported)
	}
}

func TestRunSendsAnInvalidRequestOnce(t *testing.T) {
	server := new(refusing)
	r := Request{Parameters: json.RawMessage(`{"purpose_":"<a>", "n":5.0}`)}
	err := (&Approvals{rpc: server}).Run(t.Context(), r, nil, func(context.Context, *Execution) error { return nil })
	const want = `{"n":5.0,"purpose":"<a>"}`
	if got := strings.Join(server.got, " "); status.Code(err) != codes.InvalidArgument || got != want {
		t.Errorf("got %v after the requests %s, want the refusal of %s", err, got, want)
	}
}

func TestRunAcrossRestore(t *testing.T) {
	for script, want := range map[string]error{
		"approved pending approved approved claim":                   nil,
		"approved approved restored pending approved approved claim": nil,
		"pending missing":         ErrRequestLost,
		"pending approved/other":  ErrRequestLost,
		"approved approved/other": ErrRequestLost,

		"approved approved missing missing":                ErrRequestLost,
		"approved approved digest_mismatch approved/other": ErrRequestLost,
	} {
		server, runs := &scripted{script: strings.Fields(script)}, 0
		a := &Approvals{client: &Client{timeout: time.Second}, rpc: server}
		err := a.Run(t.Context(), Request{Operation: "pay"}, nil, func(context.Context, *Execution) error { runs++; return nil })
		if !errors.Is(err, want) || (runs == 1) != (want == nil) || len(server.script) > 0 {
			t.Errorf("%s: got %v, %d runs and the unused answers %v, want %v", script, err, runs, server.script, want)
		}
	}
}
