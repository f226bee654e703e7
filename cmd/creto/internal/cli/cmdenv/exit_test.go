package cmdenv

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/clitest"
)

func TestExitTable(t *testing.T) {
	clitest.Golden(t, "../../../../../docs/reference/exit-codes.md", exitTable())
	seen := make(map[int]bool)
	for _, e := range exitCodes {
		if seen[e.code] {
			t.Errorf("code %d stands in the table twice", e.code)
		}
		seen[e.code] = true
	}
	for c := verify.OutcomeCode(0); !strings.HasPrefix(c.String(), "outcome-"); c++ {
		if code := exitOfOutcome(c); !seen[code] || (code == ExitOK) != c.Accepted() {
			t.Errorf("outcome %s: exit code %d", c, code)
		}
	}
	for c := codes.OK; c <= codes.Unauthenticated; c++ {
		if code := exitOfCode(c); !seen[code] || (code == ExitOK) != (c == codes.OK) {
			t.Errorf("gRPC code %s: exit code %d", c, code)
		}
	}
}

func TestExplain(t *testing.T) {
	refused := func(kind string, s creto.State, o verify.OutcomeCode) error {
		return &creto.RefusedError{Kind: kind, Result: &creto.Result{State: s, Outcome: o}}
	}
	for _, tt := range []struct {
		name string
		err  error
		code int
		text string
	}{
		{"usage", UsageError(fmt.Errorf("no file")), ExitLocal, "no file"},
		{"wrapped", fmt.Errorf("do: %w", LocalError(fmt.Errorf("bad"))), ExitLocal, "do: bad"},
		{"not found", status.Error(codes.NotFound, "not found"), ExitNotFound, "not found"},
		{"wrapped status", fmt.Errorf("ask: %w", status.Error(codes.Unavailable, "no leader")), ExitUnavailable, "ask: no leader"},
		{"refused connection", status.Error(codes.Unavailable, `connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`),
			ExitUnavailable, "no connection: dial tcp 127.0.0.1:1: connect: connection refused"},
		{"another protocol", fmt.Errorf("ask: %w", status.Error(codes.Unavailable, `connection error: desc = "transport: authentication handshake failed: no \"h2\". If you upgraded from a grpc-go version earlier, read on"`)),
			ExitUnavailable, `ask: no connection: authentication handshake failed: no "h2"`},
		{"quota", refused("usage", creto.StateSequenced, verify.OutcomeQuotaExhausted), ExitQuota, "usage refused: quota_exhausted"},
		{"claimed", refused("approval.claim", creto.StateSequenced, verify.OutcomeClosed), exitApproval, "approval.claim refused: closed"},
		{"closed lease", refused("quota.close", creto.StateSequenced, verify.OutcomeClosed), ExitRefused, "quota.close refused: closed"},
		{"conflict", refused("usage", creto.StateConflict, 0), ExitRefused, "usage refused: conflict"},
		{"stale", refused("usage", creto.StateStale, 0), ExitUnavailable, "usage refused: stale"},
		{"verify", &verify.Failure{Step: "spine", ExitCode: verify.ExitInclusion, Advice: "x"}, ExitInclusion, ""},
		{"evidence", &creto.EvidenceError{Err: fmt.Errorf("other leaf")}, ExitConsistency, "receipt contradicts the published log: other leaf"},
	} {
		f := Explain(tt.err)
		if f.Code != tt.code || tt.text != "" && f.Text() != tt.text {
			t.Errorf("%s: got %d %q, want %d %q", tt.name, f.Code, f.Text(), tt.code, tt.text)
		}
	}
}
