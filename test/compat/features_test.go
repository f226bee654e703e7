package compat

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/compat/internal/sso"
)

// features are used in this order on the cluster of TestExports.
// Add a line for each new feature that leaves something in the log.
var features = []func(*site) exports{
	useGroupApprover,
	useStarter,
	useSeat,
	useMove,
	useRename,
	useOtherPrograms,
	useModels,
	useRunBudget,
	useRun,
	useReconciliation,
	useMessages,
	useInvoice,
	useDelivery,
	useEscape,
	useVoid,
	useControlRecord,
}

// exports maps the name of a file or directory to the command that writes it. The name follows the
// command's last flag.
type exports map[string]string

// useGroupApprover has lee approve a force-push. He is in the approvers' group, and in no team.
func useGroupApprover(s *site) exports {
	request := s.forcePush(s.person("eve").Login().Token, "lee")
	return exports{"group-approver.creto-approval": "approval evidence " + request + " --out"}
}

// useStarter has lee approve the force-push of a CI job that eve started.
func useStarter(s *site) exports {
	token := s.person("job").ExchangeClaims(sso.Provider(s.mocks+"/ci"), map[string]any{"sub": "release", "actor": "eve"})
	return exports{"starter.creto-approval": "approval evidence " + s.forcePush(token, "lee") + " --out"}
}

// useRename renames a team, and limits its models.
func useRename(s *site) exports {
	path := s.path("creto.yaml")
	writeText(s.t, path, strings.Replace(readText(s.t, path), "name: automation", "name: robots\n    renamed_from: automation\n    models: [small]", 1))
	s.run("", "setup creto.yaml --yes")
	return nil
}

// useOtherPrograms lets a team run programs without a hook. Its approvals then have that record.
func useOtherPrograms(s *site) exports {
	path := s.path("creto.yaml")
	writeText(s.t, path, strings.Replace(readText(s.t, path), "name: engineering", "name: engineering\n    other_programs: true", 1))
	s.run("", "setup creto.yaml --yes")
	eve, tenant := s.person("eve").Login().Token, s.config().Inference.Tenant
	_, err := cretov1.NewSupervisionServiceClient(s.dial(eve)).ReportSupervisionGap(s.t.Context(), &cretov1.ReportSupervisionGapRequest{
		Tenant: tenant[:], Type: "other_program", Client: "python3",
	})
	check(s.t, err)
	return exports{"other-programs.creto-approval": "approval evidence " + s.forcePush(eve, "lee") + " --out"}
}

// useSeat has a teammate approve the force-push of sam, whose team has no budget for the gateway.
func useSeat(s *site) exports {
	code, text := request(s.t, "POST", s.api+"/inference/v1/chat/completions", s.person("sam").Login().Token, modelRequest)
	if code != http.StatusForbidden {
		s.t.Errorf("model call with a seat: got %d %s, want 403", code, text)
	}
	return exports{"teammate.creto-approval": "approval evidence " + s.forcePush(s.person("sam").Login().Token, "tom") + " --out"}
}

// useMove has max change teams while his force-push waits.
func useMove(s *site) exports {
	request, _ := s.requestPush(s.person("max").Login().Token)
	s.person("max/design").Login()
	wantState := regexp.MustCompile(`"state": *"expired"`)
	if text := s.run("authority", "approval show "+request+" -o json"); !wantState.MatchString(text) {
		s.t.Errorf("got %s, want an expired request", text)
	}
	return exports{"moved.creto-approval": "approval evidence " + request + " --out"}
}

// useModels makes the calls of a person and a workload, and one with a hosted tool.
func useModels(s *site) exports {
	eve := s.person("eve").Login().Token
	search := strings.Replace(modelRequest, "{", `{"web_search_options": {}, `, 1)
	return exports{
		"person.creto-call":      "inference proof " + s.call(eve, modelRequest) + " --out",
		"workload.creto-call":    "inference proof " + s.call(s.workloadToken(), modelRequest) + " --out",
		"hosted-tool.creto-call": "inference proof " + s.call(eve, search) + " --out",
	}
}

// useRunBudget gives the template a budget, and makes the next run ask for another.
func useRunBudget(s *site) exports {
	edit{old: "warm: 0", new: "warm: 0, budget: 2USD, max_budget: 10USD"}.applyToFile(s.t, s.path("creto.yaml"))
	s.run("", "setup creto.yaml --yes", "budget 2 USD, max budget 10 USD")
	s.host.budget = "5USD"
	return nil
}

// useRun has the workload start a run that records a command and calls a model.
func useRun(s *site) exports {
	run := s.host.startRun(s.dial(s.workloadToken()))
	s.recordAction(run, kind.ActionCommand, `{"argv": ["make"]}`)
	call := s.call(s.host.token(run, false), modelRequest)
	s.host.endRun(run)
	return exports{
		"run.creto-run":     fmt.Sprintf("sandbox evidence %d --run --out", run.Claim),
		"run.creto-sandbox": fmt.Sprintf("sandbox evidence %d --out", run.Claim),
		"run.creto-call":    "inference proof " + call + " --out",
	}
}

// recordAction requests an action of a run, as its host does.
func (s *site) recordAction(run *kind.Assignment, operation, arguments string) {
	s.t.Helper()
	action := &cretov1.ApprovalAction{Operation: operation, Parameters: arguments, Erasable: true}
	_, err := cretov1.NewApprovalServiceClient(s.dial(s.host.token(run, true))).RequestApproval(s.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: s.host.tenant[:], Action: action, IdempotencyKey: rand.Text(), ExecutionId: rand.Text(),
	})
	check(s.t, err)
}

// useDelivery records a run that adds to a branch and its pull request. On a fixture, they are
// those of the release's run.
func useDelivery(s *site) exports {
	const repository = "https://git.example.com/acme/app"
	const pull = repository + "/pulls/1"
	branch := cmp.Or(s.vars["BRANCH"], "agent/fix")
	run := s.host.startRun(s.dial(s.workloadToken()))
	s.recordAction(run, kind.ActionTask, fmt.Sprintf(`{"repository": %q, "command": "make", "continues": %q}`, repository, branch))
	s.recordAction(run, kind.ActionPullRequest, fmt.Sprintf(`{"repository": %q, "number": 1, "head": %q, "base": "main"}`, repository, branch))
	s.recordAction(run, kind.ActionResult, fmt.Sprintf(`{"branch": %q, "pull_request": %q}`, branch, pull))
	s.host.endRun(run)
	s.run("authority", fmt.Sprintf("sandbox show %d -o json", run.Claim), `"`+branch+`"`, `"pull_request": "`+pull+`"`)
	return exports{"delivery.creto-run": fmt.Sprintf("sandbox evidence %d --run --out", run.Claim)}
}

// useEscape has an agent without a team force-push, which needs no second person.
func useEscape(s *site) exports {
	s.run("authority", "agent create stray --as ada --supervised")
	hook := s.pushHook(s.run("authority", "agent env stray --api -q"))
	if out, err := hook("PreToolUse"); err != nil {
		s.t.Fatalf("force-push without a team: %v\n%s", err, out)
	}
	return nil
}

// useControlRecord exports the record of the earlier features.
func useControlRecord(*site) exports {
	return exports{"controls": "audit controls --out"}
}

// useReconciliation records a comparison with a bill that has a row of another service.
func useReconciliation(s *site) exports {
	from := time.Now().UTC().AddDate(0, 0, -1).Format(time.DateOnly)
	to := time.Now().UTC().AddDate(0, 0, 1).Format(time.DateOnly)
	period := from + "," + to
	writeText(s.t, s.path("bill.csv"), "ChargePeriodStart,ChargePeriodEnd,BilledCost,BillingCurrency,ServiceName,ChargeDescription\n"+
		period+",4100,USD,Vertex AI,Video generation\n"+period+",12,USD,Cloud Storage,Standard storage\n")
	reconcile := "inference reconcile bill.csv --from " + from + " --to " + to
	s.runWithCode(exit.Different, "authority", reconcile)
	return exports{"reconciliation": reconcile + " --pack"}
}

// useMessages sends a message between two agents of a team.
func useMessages(s *site) exports {
	for _, name := range []string{"writer", "reader"} {
		s.run("authority", "agent create "+name+" --as ada --account engineering")
	}
	s.run("authority", "message receive --agent reader") // publishes its keys
	id := s.run("authority", "message send --agent writer --to reader -q")
	s.run("authority", "message receive --agent reader")
	return exports{"message.creto-message": "message disclose " + id + " --agent reader --out"}
}

// useInvoice bills one call of a team.
func useInvoice(s *site) exports {
	s.run("authority", "customer create engineering --currency USD --name Engineering")
	from := time.Now().UTC().Format(time.RFC3339Nano) // an invoice cannot begin before its price book
	call := s.call(s.person("eve").Login().Token, modelRequest)
	s.run("authority", "inference proof "+call+" --wait 1m --out billed.creto-call") // waits for the settlement
	s.run("authority", "ledger export --payloads --from "+from+" --out billed.creto-complete")
	book := s.run("authority", "price books -q")
	s.run("authority", "invoice make --customer Engineering --log billed.creto-complete --interim --one-period --out draft.json --book "+book)
	s.run("authority", "invoice issue draft.json --as keys/authority/authority.key")
	return exports{invoices: "invoice download INV-000001 --out"}
}

// invoices is the directory of an invoice and its evidence, which have their own verifier.
const invoices = "invoices"

func (s *site) person(name string) *sso.Browser {
	return sso.NewBrowser(name, s.api, s.config().Inference.Tenant, func(err error) { check(s.t, err) })
}

func (s *site) workloadToken() string {
	return s.person("job").Exchange(sso.Provider(s.mocks + "/ci"))
}

// dial connects to the node with a token.
func (s *site) dial(token string) *creto.Client {
	s.t.Helper()
	client, err := creto.Dial(s.t.Context(), creto.Options{
		Addrs: []string{s.config().Listen.GRPC}, CA: s.path("cluster/node1/svid/bundle.pem"), Token: token,
	})
	check(s.t, err)
	s.t.Cleanup(func() { client.Close() })
	return client
}

// call makes a model call and returns its ID.
func (s *site) call(token, body string) string {
	s.t.Helper()
	return s.callFor("", token, body)
}

// callFor is call at the expense of a workload's customer, unless that is empty.
func (s *site) callFor(customer, token, body string) string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), "POST", s.api+"/inference/v1/chat/completions", strings.NewReader(body))
	check(s.t, err)
	if customer != "" {
		req.Header.Set("Creto-Customer", customer)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	check(s.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(s.t, err)
	if resp.StatusCode != http.StatusOK {
		s.t.Fatalf("model call: got %s %s, want 200", resp.Status, text)
	}
	return resp.Header.Get("Creto-Call-Id")
}

var pendingRequest = regexp.MustCompile(`Approval request (\d+) is pending`)

// forcePush has the hook hold an agent's force-push until the approver has approved it in the
// console. It returns the request's ID.
func (s *site) forcePush(token, approver string) string {
	t := s.t
	t.Helper()
	console := s.person(approver)
	console.SignIn()
	request, hook := s.requestPush(token)
	console.ApproveWithSession(request)
	for _, event := range []string{"PreToolUse", "PostToolUse"} {
		if out, err := hook(event); err != nil {
			t.Fatalf("%s of the approved force-push: %v\n%s", event, err, out)
		}
	}
	return request
}

// requestPush returns the pending request of a force-push, and the hook for that call's events.
func (s *site) requestPush(token string) (request string, hook func(event string) ([]byte, error)) {
	t := s.t
	t.Helper()
	hook = s.pushHook(token)
	out, err := hook("PreToolUse")
	pending := pendingRequest.FindSubmatch(out)
	if err == nil || pending == nil {
		t.Fatalf("force-push: got %v, want a pending request:\n%s", err, out)
	}
	return string(pending[1]), hook
}

// pushHook returns a function that gives the hook an event of one force-push.
func (s *site) pushHook(token string) func(event string) ([]byte, error) {
	session := rand.Text()
	return func(event string) ([]byte, error) {
		cmd := s.command("", "hook claude --wait 0s")
		cmd.Env = append(cmd.Env, "CRETO_ADDR="+s.api, "CRETO_TOKEN="+token)
		cmd.Stdin = strings.NewReader(fmt.Sprintf(`{"hook_event_name": %q, "session_id": %q, "tool_use_id": "toolu_1", "cwd": "/home/eve/app",
			"tool_name": "Bash", "tool_input": {"command": "git push --force"}}`, event, session))
		return cmd.CombinedOutput()
	}
}
