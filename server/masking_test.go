package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	approvalproof "github.com/creto-systems/creto/evidence/approval"
	runproof "github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

func (e *runProofTest) masksCredentials(t *testing.T) {
	const secret = "hunter2x"
	r := e.start(e.tenant.me)
	r.do(kind.ActionCommand, runspec.Command{Sandbox: r.id, Argv: []string{"deploy", "--password", secret}})
	if _, err := r.ask(runAction("tool.WebFetch", map[string]string{"url": "https://ada:" + secret + "@x.test/"})); err == nil {
		t.Fatal("policy allowed WebFetch")
	}
	own := must(r.actions.RequestApproval(t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: e.Tenant[:], IdempotencyKey: rand.Text(), Action: runAction(kind.ActionPush, map[string]any{"amount": 5, "password": secret, "to": "a"}),
		Reason: "I found PGPASSWORD=" + secret, Checkpoint: []byte(`{"call":{"password":"` + secret + `"}}`),
	})).GetDetail()
	id := own.GetApproval().GetRequestId()
	if !strings.Contains(own.GetAction().GetParameters(), secret) || own.GetCredentials() != 1 || own.GetArgumentsMasked() {
		t.Errorf("the agent got %v, want its exact arguments", own)
	}
	wantMasked := func(what string, data []byte) {
		t.Helper()
		if bytes.Contains(data, []byte(secret)) || bytes.Contains(data, own.GetArgumentsSalt()) || !bytes.Contains(data, []byte("[masked-1]")) {
			t.Errorf("%s has the credential or the salt, or lacks the mask", what)
		}
	}

	events := cretov1.NewEventServiceClient(e.auditor)
	list := must(events.ListEvents(t.Context(), &cretov1.ListEventsRequest{
		Tenant: e.Tenant[:], Filter: &cretov1.EventFilter{FromIndex: id, ToIndex: id + 1}, WithAddenda: true, Unmasked: true,
	}))
	if v := list.GetEvents()[0]; len(v.GetAddenda()) != 0 || len(v.GetMaskedAddenda()) != 3 {
		t.Errorf("an auditor got %v, want copies of the arguments, the reason and the checkpoint", v)
	}
	if _, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: e.Tenant[:], Index: id, WithAddenda: true}); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("a client that knows no copies got %v, want FailedPrecondition", err)
	}
	d := must(cretov1.NewApprovalServiceClient(e.auditor).DescribeApproval(t.Context(), &cretov1.DescribeApprovalRequest{Tenant: e.Tenant[:], RequestId: id}))
	if wantMasked("the detail", fmt.Append(nil, d)); len(d.GetDetail().GetArgumentsSalt()) > 0 {
		t.Error("the detail has the salt")
	}

	must(0, e.service.Current(t.Context(), e.Tenant, func(state *approvalapi.State) error {
		a, _ := oversight.GetApproval(state.View, id)
		for edit, keeps := range map[string]bool{`{"amount":4,"password":"[masked-1]","to":"a"}`: true, `{"amount":4,"password":"[masked-1]","to":"b"}`: false} {
			if got := state.KeepCredentials(a, []byte(edit)); bytes.Contains(got, []byte(secret)) != keeps {
				t.Errorf("%s became %s", edit, got)
			}
		}
		return nil
	}))

	e.decide(e.cy, approvalkind.AssuranceSession, approvalkind.Deny, id)
	r.sample(kind.EndIdle)
	file := must(runproof.Download(t.Context(), e.auditor, e.Tenant, r.id, runproof.FetchOptions{}))
	wantMasked("the run's evidence", file)
	e.contains(e.text(file), "(masked, unproved) deploy --password", "ada:[masked-1]@x.test", `denied by "cy"`)

	file = must(approvalproof.Fetch(t.Context(), e.auditor, e.Tenant, id, approvalproof.FetchOptions{}))
	wantMasked("the approval's evidence", file)
	if s := must(e.verified(file)).Approval; s.Action.Parameters != nil || s.Action.ArgumentsMissing != approvalproof.ArgumentsMasked || !s.Reason.Masked {
		t.Errorf("got %+v and %+v, want both marked as masked", s.Action, s.Reason)
	}
	for name, change := range map[string]func(*approvalproof.Entry){
		"no copy":               func(entry *approvalproof.Entry) { entry.MaskedArguments = nil },
		"a copy without a mask": func(entry *approvalproof.Entry) { entry.MaskedArguments = []byte("{}") },
		"a copy in every entry": func(entry *approvalproof.Entry) { entry.MaskedReason = []byte("[masked-1]") },
	} {
		changed := must(approvalproof.Decode(file))
		for i := range changed.Entries {
			change(&changed.Entries[i])
		}
		if _, err := e.verified(must(changed.Encode())); err == nil {
			t.Errorf("a file with %s verifies", name)
		}
	}
}
