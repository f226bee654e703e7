package hook

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// askingCluster gives every request one outcome. It denies a request that a client waits for.
type askingCluster struct {
	grpc.ClientConnInterface
	outcome       string
	owner         []byte
	calls, keys   []string
	actions, gaps []string
}

func (c *askingCluster) Invoke(_ context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	d := &cretov1.ApprovalDetail{
		Outcome: c.outcome, Rules: []*cretov1.PolicyRule{{Id: "a", Reason: "It installs software"}, {Id: "b"}},
		Approval: &cretov1.Approval{RequestId: 7, Operation: "tool.Bash", Owner: c.owner, Policies: []string{"a", "b"}},
	}
	switch r := request.(type) {
	case *cretov1.RequestApprovalRequest:
		reply.(*cretov1.RequestApprovalResponse).Detail, c.keys = d, append(c.keys, r.GetIdempotencyKey())
		c.actions = append(c.actions, r.GetAction().GetOperation()+" "+string(r.GetAction().GetParameters()))
	case *cretov1.ReportSupervisionGapRequest:
		c.gaps = append(c.gaps, r.GetType())
	case *cretov1.DescribeApprovalRequest:
		reply.(*cretov1.DescribeApprovalResponse).Detail, d.Outcome = d, "denied"
	case *cretov1.ClaimApprovalRequest:
		c.calls = append(c.calls, fmt.Sprint("claim prompted=", r.GetPrompted()))
	case *cretov1.ReportApprovalRequest:
		c.calls = append(c.calls, "report "+r.GetResult())
	}
	return nil
}

func (c *askingCluster) hook(t *testing.T, client Client, attended string) *Hook {
	dir := t.TempDir()
	return &Hook{Client: client, Attended: attended, StateDir: dir, Connect: func(context.Context) (*toolcheck.Checker, error) {
		return &toolcheck.Checker{Cluster: c, StateDir: dir, Timeout: time.Minute}, nil
	}}
}

func send(t *testing.T, h *Hook, e event) (string, error) {
	e.Session, e.Tool, e.Input, e.CallID = "s", "Bash", json.RawMessage(`{"command":"npm install"}`), "c"+e.CallID
	text, _ := json.Marshal(e) // it has only valid values
	var out strings.Builder
	err := h.Run(t.Context(), strings.NewReader(string(text)), &out)
	return out.String(), err
}

func writeTranscript(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "s.jsonl")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOwnerIsPromptedOnlyWhereClientAsks(t *testing.T) {
	const ask = `{"hookSpecificOutput":{"hookEventName":"PreToolUse","permissionDecision":"ask",` +
		`"permissionDecisionReason":"Creto: It installs software. Confirmation is required by b."}}` + "\n"
	for _, c := range []struct {
		client               Client
		name, mode, attended string
		prompted             bool
	}{
		{Claude, preToolUse, "", "", true},
		{Claude, preToolUse, "default", "1", true},
		{Claude, preToolUse, "bypassPermissions", "1", true},
		{Claude, preToolUse, "bypassPermissions", "", false},
		{Claude, preToolUse, "default", "0", false},
		{Claude, preToolUse, "future", "1", false},
		{Claude, preSkillCommand, "default", "1", false},
		{Codex, preToolUse, "default", "1", false},
	} {
		fake := &askingCluster{outcome: "pending", owner: []byte{1}}
		out, err := send(t, fake.hook(t, c.client, c.attended), event{Name: c.name, Mode: c.mode})
		if c.prompted && (out != ask || err != nil || !slices.Equal(fake.calls, []string{"claim prompted=true"})) ||
			!c.prompted && (out != "" || len(fake.calls) > 0 || !strings.Contains(fmt.Sprint(err), "owner to confirm it in the console")) {
			t.Errorf("%+v: got %q, %v after %q", c, out, err, fake.calls)
		}
	}
}

func TestOtherRequestsAreNeverPrompted(t *testing.T) {
	fake := &askingCluster{outcome: "pending"}
	if out, err := send(t, fake.hook(t, Claude, "1"), event{Name: preToolUse}); out != "" || !toolcheck.IsPending(err) {
		t.Errorf("a request for approvers got %q, %v, want it to be pending", out, err)
	}
	// The owner always allows this one. No report follows a skill's command, so it must leave no key.
	fake = &askingCluster{outcome: "approved", owner: []byte{1}}
	h := fake.hook(t, Claude, "1")
	for _, name := range []string{preSkillCommand, preToolUse} {
		if out, err := send(t, h, event{Name: name, CallID: name}); out != "" || err != nil {
			t.Errorf("%s: got %q, %v, want no output", name, out, err)
		}
	}
	if slices.Contains(fake.calls, "claim prompted=true") || fake.keys[0] == fake.keys[1] {
		t.Errorf("got %q with the keys %q, want two requests without a prompt", fake.calls, fake.keys)
	}
}

const declined = `{"message":{"content":[{"type":"tool_result","is_error":true,"tool_use_id":"c1"},{"tool_use_id":"c2"}]}}`

func TestDeclinedCallIsReportedAndAskedAgain(t *testing.T) {
	fake := &askingCluster{outcome: "pending", owner: []byte{1}}
	h := fake.hook(t, Claude, "1")
	for i, transcript := range []string{"", "", "cut off\n" + declined, declined} {
		if _, err := send(t, h, event{Name: preToolUse, CallID: fmt.Sprint(i + 1), Transcript: writeTranscript(t, transcript)}); err != nil {
			t.Fatal(err)
		}
	}
	const claim = "claim prompted=true"
	if diff := cmp.Diff([]string{claim, claim, "report failed", claim, claim}, fake.calls); diff != "" || len(slices.Compact(fake.keys)) != 4 {
		t.Errorf("got the keys %q, want four; calls (-want +got):\n%s", fake.keys, diff)
	}
}

func TestWaitIsVisible(t *testing.T) {
	const notice = "Approval request 7 (tool.Bash) waits for an approver."
	for _, c := range []struct {
		client                    Client
		attended, transcript, out string
		announced                 bool
	}{
		{Claude, "1", "", `{"systemMessage":"` + notice + `"}` + "\n", true},
		{Claude, "0", "", "", false},
		{Codex, "", `{"payload":{"originator":"codex-tui"}}`, "", true},
		{Codex, "1", `{"payload":{"originator":"codex_exec"}}`, "", false},
	} {
		var stderr strings.Builder
		h := (&askingCluster{outcome: "pending"}).hook(t, c.client, c.attended)
		h.Wait, h.Stderr = time.Minute, &stderr
		out, err := send(t, h, event{Name: preToolUse, Transcript: writeTranscript(t, c.transcript)})
		if out != c.out || toolcheck.IsPending(err) != c.announced || (stderr.String() == toolcheck.NotYet+notice+"\n") == c.announced {
			t.Errorf("%+v: got %q, %v and the standard error %q", c, out, err, &stderr)
		}
	}
}

func FuzzFailedCalls(f *testing.F) {
	f.Add(declined)
	f.Fuzz(func(t *testing.T, text string) {
		if ids := failedCalls([]byte(text)); len(ids) > 0 && !strings.Contains(text, "is_error") {
			t.Errorf("got %q from a transcript without errors", ids)
		}
	})
}
