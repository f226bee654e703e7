package cli

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// TestGoApprovals runs the Go SDK's token API against a cluster, with the CLI as the approver.
func TestGoApprovals(t *testing.T) {
	lane.Volume(t)
	t.Chdir(t.TempDir())
	d, err := server.StartDev(t.Context(), server.DevConfig{Dir: t.TempDir(), Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	ready, err := d.Ready()
	if err == nil {
		err = errors.Join(server.WriteReady("ready.json", ready),
			os.WriteFile("soft.cedar", []byte(`@id("p") @oversight("c") forbid (principal, action in [Action::"pay", Action::"ask"], resource)
				unless { context has amount && context.amount <= 100 };`), 0o600),
			os.WriteFile("chains.yaml", []byte("- {name: c, hold: 1s, steps: [{eligible: [ada], approve: 1, timeout: 1h}]}"), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	cli := func(line string, more ...string) string {
		t.Helper()
		vars := map[string]string{"CRETO_READY": "ready.json", "CRETO_KEY_DIR": "keys", "CRETO_HEADS": "off"}
		code, out, stderr := runApp(t, vars, append(strings.Fields(line), more...)...)
		if code != 0 {
			t.Fatalf("%s: exit code %d: %s", line, code, stderr)
		}
		return strings.TrimSpace(out)
	}
	cli("identity create --type human --name owner --out owner.key --plain")
	cli("identity create --type human --name ada --out ada.key --plain")
	cli("agent create bot --scope pay,ask --as owner.key")
	cli("policy publish --soft soft.cedar --chains chains.yaml")
	client, err := creto.Dial(t.Context(), creto.Options{Addrs: ready.GRPC, CA: ready.CA, Token: cli("agent env bot --api -q")})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	api, err := client.Approvals()
	if err != nil {
		t.Fatal(err)
	}

	ctx := t.Context()
	open := func(r creto.Request) string {
		t.Helper()
		p, err := api.Request(ctx, r)
		if err != nil || p.Outcome != creto.ApprovalPending || string(p.Checkpoint) != string(r.Checkpoint) {
			t.Fatalf("Request = %+v, %v; want a pending request with the checkpoint", p, err)
		}
		return strconv.FormatUint(p.ID, 10)
	}
	pay := func(key string, amount int) creto.Request {
		return creto.Request{Operation: "pay", Resource: "invoice:7", Parameters: map[string]int{"amount": amount}, Key: key, Checkpoint: []byte("step 3")}
	}
	var ran []string
	tool := func(_ context.Context, e *creto.Execution) error {
		ran = append(ran, string(e.Parameters))
		return nil
	}
	wantOutcome := func(err error, want creto.ApprovalOutcome) {
		t.Helper()
		if e, ok := errors.AsType[*creto.NotApprovedError](err); !ok || e.Approval.Outcome != want {
			t.Errorf("got %v, want the outcome %s", err, want)
		}
	}

	// An edit that policy allows runs once.
	cli("approval edit --as ada.key --yes --params {\"amount\":50}", open(pay("edit", 900)))
	if err := api.Run(ctx, pay("edit", 900), nil, tool); err != nil {
		t.Error(err)
	}
	if err := api.Run(ctx, pay("edit", 900), nil, tool); creto.ApprovalReason(err) != kind.ReasonAlreadyClaimed {
		t.Errorf("replay of an edit: got %v, want %s", err, kind.ReasonAlreadyClaimed)
	}

	// An allowed action runs once for its key, also if it failed, and asking about it changes nothing.
	allowed, runs := pay("allowed", 5), 0
	allowed.Parameters = map[string]any{"amount": 5, "a b": []any{nil, 0.5}, "text": strings.Repeat("x", 1_000_000)}
	flaky := func(context.Context, *creto.Execution) error {
		if runs++; runs == 1 {
			return os.ErrClosed
		}
		return nil
	}
	if err := api.Run(ctx, allowed, nil, flaky); !errors.Is(err, os.ErrClosed) {
		t.Errorf("an allowed action: got %v, want the tool's error", err)
	}
	wantOutcome(api.Run(ctx, allowed, nil, flaky), creto.ApprovalFailed)
	allowed.Key = "allowed/2"
	if err := api.Run(ctx, allowed, nil, flaky); err != nil {
		t.Errorf("a retry with a new key: %v", err)
	}
	wantOutcome(api.Run(ctx, allowed, nil, flaky), creto.ApprovalExecuted)
	_, err = api.Request(ctx, allowed)
	wantOutcome(err, creto.ApprovalExecuted)
	allowed.Key = ""
	if p, err := api.Request(ctx, allowed); err != nil || p.Outcome != creto.ApprovalAllowed || p.ID != 0 || runs != 2 {
		t.Errorf("Request = %+v, %v after %d runs; want allowed after 2", p, err, runs)
	}
	if err := api.Run(ctx, allowed, nil, flaky); err != nil || runs != 3 {
		t.Errorf("a repeat without a key: got %v after %d runs, want 3 runs", err, runs)
	}

	// The CLI finds its own repeat and the token's, and follows an edit with the approver's numbers.
	const request = "approval request pay invoice:7 --agent bot -q --idempotency-key cli --params"
	const params, edit = `{"amount":900,"purpose":null,"rate":0.50}`, `{"amount":800,"purpose_":"x","purpose":1.50}`
	first := cli(request, params)
	if again := cli(request, params); again != first {
		t.Errorf("got request %s for a repeat of request %s", again, first)
	}
	if _, err := api.Request(ctx, pay("cli", 901)); creto.ApprovalReason(err) != "conflict" {
		t.Errorf("other parameters under the key: got %v, want a conflict", err)
	}
	if got := open(creto.Request{Operation: "pay", Resource: "invoice:7", Parameters: json.RawMessage(params), Key: "cli"}); got != first {
		t.Errorf("the token's repeat is request %s, want %s", got, first)
	}
	cli("approval edit --as ada.key --yes --params", edit, first)
	cli(request, edit, "--supersedes", first)

	cli("approval deny --as ada.key --yes", open(pay("deny", 900)))
	wantOutcome(api.Run(ctx, pay("deny", 900), nil, tool), creto.ApprovalDenied)

	cli("approval respond --as ada.key --yes", open(creto.Request{Operation: "ask", Resource: "x", Parameters: map[string]string{"question": "Which?"}, Key: "q"}), "Blue")
	if got, err := api.Ask(ctx, "x", "Which?", "q"); got != "Blue" || err != nil {
		t.Errorf("Ask = %q, %v; want Blue", got, err)
	}

	// A failure of the tool is reported.
	id := open(pay("fail", 700))
	cli("approval approve --as ada.key --yes", id)
	errTool := errors.New("declined")
	if err := api.Run(ctx, pay("fail", 700), nil, func(context.Context, *creto.Execution) error { return errTool }); !errors.Is(err, errTool) {
		t.Errorf("got %v, want the tool's error", err)
	}
	wantOutcome(api.Run(ctx, pay("fail", 700), nil, tool), creto.ApprovalFailed)

	// Run resumes a request, answers a question, survives the loss of its node and waits for the hold.
	id = open(pay("resume", 800))
	cli("approval comment --as ada.key", id, "Why?")
	done := make(chan error, 1)
	go func() {
		done <- api.Run(ctx, pay("resume", 800), func(_ context.Context, question string) (string, error) { return "Re: " + question, nil }, tool)
	}()
	for !strings.Contains(cli("approval show", id), "| Re: Why?") {
		if len(done) > 0 {
			t.Fatalf("Run ended early: %v", <-done)
		}
	}
	if err := d.StopNode(slices.Index(ready.GRPC, strings.TrimPrefix(client.Target(), "passthrough:///"))); err != nil {
		t.Fatal(err)
	}
	cli("approval approve --as ada.key --yes", id)
	if err := <-done; err != nil {
		t.Error(err)
	}
	wantOutcome(api.Run(ctx, pay("resume", 800), nil, tool), creto.ApprovalExecuted)
	if got, want := strings.Join(ran, " "), `{"amount":50} {"amount":800}`; got != want {
		t.Errorf("the tool ran with %s, want %s", got, want)
	}
}
