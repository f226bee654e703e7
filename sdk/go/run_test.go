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

	"github.com/creto-systems/creto/oversight/kind"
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

// level3 allows every action that a node before feature level 4 can parse.
type level3 struct {
	cretov1.ApprovalServiceClient
	got []string
}

func (s *level3) RequestApproval(_ context.Context, req *cretov1.RequestApprovalRequest, _ ...grpc.CallOption) (*cretov1.RequestApprovalResponse, error) {
	text := req.GetAction().GetParameters()
	s.got = append(s.got, text)
	parameters, err := kind.CanonicalParameters([]byte(text))
	if err == nil {
		_, err = (&kind.Action{Operation: "pay", Resource: "r", Parameters: parameters, Agent: [16]byte{1}}).Check()
	}
	if err != nil || !req.GetAction().GetErasable() {
		return nil, status.Error(codes.InvalidArgument, "invalid")
	}
	return &cretov1.RequestApprovalResponse{Allowed: true}, nil
}

// signing allows every action, and has a call token if it is asked for one and is not too old.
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
	for _, c := range []struct {
		token, afterRun, afterClaim string
		err                         error
	}{{"jwt", "executed", "", nil}, {"", "failed", "failed", errNoCallToken}} {
		server, got := &signing{token: c.token}, ""
		a := &Approvals{rpc: server}
		err := a.Run(t.Context(), Request{CallToken: true}, nil, func(_ context.Context, e *Execution) error {
			got = e.CallToken
			return nil
		})
		if got != c.token || !errors.Is(err, c.err) || server.reported != c.afterRun {
			t.Errorf("Run: got %q, %v and report %q, want %+v", got, err, server.reported, c)
		}
		server.reported = ""
		if _, got, err = a.ClaimWithCallToken(t.Context(), 7, Request{}); got != c.token || !errors.Is(err, c.err) || server.reported != c.afterClaim {
			t.Errorf("ClaimWithCallToken: got %q, %v and report %q, want %+v", got, err, server.reported, c)
		}
	}
}

func TestRunOnOlderNode(t *testing.T) {
	server, ran := new(level3), ""
	a := &Approvals{rpc: server}
	err := a.Run(t.Context(), Request{Parameters: json.RawMessage(`{"purpose_":"<a>", "n":5.0}`)}, nil, func(_ context.Context, e *Execution) error {
		ran = string(e.Parameters)
		return nil
	})
	const plain = `{"n":5,"purpose_":"<a>"}`
	if got, want := strings.Join(server.got, " "), `{"n":5.0,"purpose":"<a>"} `+plain; err != nil || ran != plain || got != want {
		t.Errorf("got %v, a run with %s and the requests %s; want a run with %s and the requests %s", err, ran, got, plain, want)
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
