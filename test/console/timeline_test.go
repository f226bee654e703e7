//go:build unix

package console

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/test/lane"
)

// startTimeline starts a cluster in which ada's agent coder and its sub-agent tester have worked. It
// returns the ID of an approved request.
func startTimeline(t *testing.T) (d *devCluster, request string) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		usage := `, "usage": {"prompt_tokens": 20, "completion_tokens": 50, "total_tokens": 70}`
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "no usage") {
			usage = ""
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"id": "c", "object": "chat.completion", "model": "large",
			"choices": [{"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": "Done.",
			"tool_calls": [{"id": "1", "type": "function", "function": {"name": "Bash", "arguments": "{}"}}]}}]%s}`, usage)
	}))
	t.Cleanup(provider.Close)
	prices := filepath.Join(t.TempDir(), "prices.json")
	check(t, os.WriteFile(prices, []byte(`{"large": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 100000,
		"max_output_tokens": 10000, "input_cost_per_token": 0.0001, "output_cost_per_token": 0.001}}`), 0o600))
	d = startReports(t, "--upstream", provider.URL+"/v1", "--prices", prices)
	do := func(command string, more ...string) string {
		t.Helper()
		return d.creto(t, append(strings.Fields(command), more...)...)
	}
	pipe := func(input, command string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), d.bin, strings.Fields(command)...)
		cmd.Env, cmd.Stdin = d.environ(), strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("creto %s: %v\n%s", command, err, out)
		}
	}
	call := func(agent, session, prompt string, maxTokens int) {
		send(t, http.DefaultClient, "POST", d.vars["CRETO_INFERENCE_URL"]+"/v1/chat/completions",
			fmt.Sprintf(`{"model": "large", "max_tokens": %d, "messages": [{"role": "user", "content": %q}]}`, maxTokens, prompt),
			"Authorization", "Bearer "+do("agent env --api -q", agent), "Content-Type", "application/json", "Creto-Session", session)
	}
	const scope = " --scope inference.*,usage,message.send,ask,tool.*:*"
	do("dev clock advance next-month") // midnight is then a day away
	do("identity create --type human --plain --name ada")
	do("approver invite ada")
	do("role set ada member")
	do("approver invite dev-reviewer")
	do("role set dev-reviewer approver")
	do("approver set dev-approver --group finance")
	do("policy publish --soft testdata/soft.cedar --chains testdata/chains.yaml --as", d.vars["CRETO_AUTHORITY"])
	do("agent create coder --as ada --budget 1USD/day" + scope)
	do("agent create tester --parent coder" + scope)
	do("agent create other" + scope)
	do("message init --agent other")
	do("dev clock advance 24h")

	call("coder", "fix-42", "Fix it.", 100)
	for _, event := range []string{"PreToolUse", "PostToolUse"} {
		pipe(fmt.Sprintf(`{"hook_event_name": %q, "session_id": "fix-42", "tool_use_id": "1", "tool_name": "Bash", "tool_input": {"command": "go test <b>"}}`, event),
			"hook claude --agent coder --state-dir "+t.TempDir()+"/../hook")
	}
	call("other", "fix-42", "Another team's.", 100)
	call("tester", "tests", "no usage", 100)
	request = do("approval request ask support --agent coder -q --params", `{"question": "Ship it?"}`)
	reviewer := newViewer(t, d, "dev-reviewer")
	ballot := submatch(t, ballotField, reviewer.get("approvals/"+request, 200))
	if code, body := send(t, reviewer.client, "POST", reviewer.base+"approvals/"+request+"/decide", "choice=approve&ballot="+url.QueryEscape(ballot)); code != 200 {
		t.Fatalf("approve: got status %d: %s", code, body)
	}
	pipe("Ready.", "message send --agent coder --to other")
	do("budget set coder 0.01USD/day")
	call("coder", "fix-42", "Go on.", 100)
	return d, request
}

// csvColumns returns some columns of each row, joined by bars.
func csvColumns(t *testing.T, text string, columns ...string) (rows []string) {
	t.Helper()
	records, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	check(t, err)
	for _, record := range records[1:] {
		var cells []string
		for _, name := range columns {
			cells = append(cells, record[slices.Index(records[0], name)])
		}
		rows = append(rows, strings.Join(cells, "|"))
	}
	return rows
}

func TestTimeline(t *testing.T) {
	lane.System(t)
	d, request := startTimeline(t)
	owner, ada := newViewer(t, d, "dev-owner"), newViewer(t, d, "ada")
	expect := func(v *viewer, path string, want ...string) {
		t.Helper()
		if diff := cmp.Diff(want, csvColumns(t, v.get(path+"&format=csv", 200), "actor", "action", "status", "cost")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
	const called, ran, refused = "coder|Called large|done|0.052", `coder|Ran the command "go test <b>"|done|`, "coder|Tried to call large|refused|"
	asked := `coder|Asked for approval to ask "Ship it?" on support|approved|`
	expect(owner, "timeline?agent=coder", called, ran, "tester|Called large|unresolved|", asked,
		"coder|Published messaging keys|done|", "coder|Sent a message to other|done|", refused)
	expect(owner, "timeline?session=fix-42", called, ran, "other|Called large|done|0.052", refused)
	expect(ada, "timeline?session=fix-42", called, ran, refused)
	expect(owner, "timeline?person=dev-reviewer&day=today", "dev-reviewer|Signed in to the console (dev)|done|", "dev-reviewer|Approved request "+request+"|done|")
	owner.get("timeline?agent=coder", 200, "Approved by dev-reviewer", "20 in, 50 out", "account coder has", "is held", "Times in UTC")
	owner.get("timeline?agent=coder&day=yesterday", 200, "Registered the agent coder")
	owner.get("timeline/totals?agent=coder&day=today", 200, "0.05 USD", "1 unresolved")
	owner.get("events?person=dev-reviewer", 200, "Approved request "+request)
	owner.get("events/"+request, 200, `to ask "Ship it?"`, `"short_code"`)
	if page := owner.get("timeline?agent=coder&before="+request, 200, "Ran the command"); strings.Contains(page, "Ship it?") || strings.Contains(page, "<b>") {
		t.Error("the page before a request has the request, or an agent's markup")
	}
	if page, command := owner.get("timeline?agent=coder&format=csv", 200), d.creto(t, "agent", "timeline", "coder", "-o", "csv"); strings.TrimSpace(page) != command {
		t.Errorf("the command printed:\n%s\nwant the page's export:\n%s", command, page)
	}

	var other struct{ ID string }
	check(t, json.Unmarshal([]byte(d.creto(t, "agent", "show", "other", "-o", "json")), &other))
	ada.get("timeline?agent=coder", 200, "go test <b>", "tester")
	ada.get("timeline?person=ada", 200, "Signed in")
	ada.get("timeline?agent=other", 400, "No agent or person")
	for _, path := range []string{"timeline?agent=", "timeline?format=csv&agent=", "timeline/totals?day=today&agent=", "events?format=csv&agent="} {
		ada.get(path+other.ID, 403)
	}
	// An approver's rows show what their links show, and the latest action comes first.
	reviewer := newViewer(t, d, "dev-reviewer")
	before := reviewer.get("timeline?agent=coder&before="+request, 200, "go test <b>", "do not permit reading what events contain")
	reviewer.get("approvals/"+find(`/approvals/(\d+)`, before)[0], 200, "go test <b>")
	if strings.Index(before, "go test") > strings.LastIndex(before, "Registered") {
		t.Error("the page before a request starts with its oldest action")
	}
	for query, message := range map[string]string{"day=soon": "not today", "format=csv&zone=Mars": "not a time zone", "before=x": "number of an event", "from=today&to=yesterday": "after the start"} {
		owner.get("timeline?agent=coder&"+query, 400, message)
	}
	t.Run("calls", func(t *testing.T) { testCallPages(t, d) })
	d.runScript(t, "timeline.mjs", "REQUEST="+request)
	t.Run("denials", func(t *testing.T) { testDenials(t, d) })
}

// testCallPages continues with the cluster of startTimeline.
func testCallPages(t *testing.T, d *devCluster) {
	owner, ada := newViewer(t, d, "dev-owner"), newViewer(t, d, "ada")
	calls := find(`/calls/(\d+)"`, owner.get("timeline?agent=coder", 200))
	if len(calls) != 2 {
		t.Fatalf("the timeline links to the calls %v, want the finished and the unresolved one", calls)
	}
	ada.get("calls/"+calls[0], 200, "completed", "Agentcoder", "On behalf ofada", "Cost0.052 USD", "20 input tokens", "50 output tokens", "seconds", "1 tool call", "go test <b>")
	ada.get("calls/"+calls[1], 200, "unresolved", "Agenttester", "CostNot known yet", "USD is held")
	ada.get("events/"+calls[1], 200, "started", "Call details")
	ada.get("events?kind=inference.settle&agent=tester", 200, "unresolved")
	file := filepath.Join(t.TempDir(), "call.creto-call")
	check(t, os.WriteFile(file, []byte(ada.get("calls/"+calls[0]+"/proof", 200)), 0o600))
	if out := d.creto(t, "verify", file); !strings.Contains(out, "0.052") {
		t.Errorf("creto verify does not print the call's cost:\n%s", out)
	}

	foreign := find(`/calls/(\d+)"`, owner.get("timeline?agent=other", 200))[0]
	ada.get("calls/"+foreign, 403)
	ada.get("calls/"+foreign+"/proof", 403)
	for _, path := range []string{"calls/x", "calls/999999", "calls/3/proof"} {
		owner.get(path, 404)
	}
	// What is not a call, or cannot be read as one, opens as an event.
	owner.get("calls/3", 200, "Event 3")
	newViewer(t, d, "dev-reviewer").get("calls/"+calls[0], 200, "Event "+calls[0])
}
