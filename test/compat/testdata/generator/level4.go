package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/compat/internal/sso"
	"github.com/creto-systems/creto/test/fakes/stripe"
)

func (m *maker) json(name string, v any) {
	check(m.file(name, append(must(json.MarshalIndent(v, "", " ")), '\n')))
}

func (m *maker) browser(user string) *sso.Browser {
	return sso.NewBrowser(user, must(m.dev.Ready()).API, m.dev.Tenant, check)
}

const treasury = `
@id("daily") @oversight("treasury") forbid (principal, action == Action::"transfer", resource) when { context.totals.sent > 100 };`

// level2Work records the events that every fixture has, under a policy with a running total.
func (m *maker) level2Work() {
	vars := m.about.Vars
	register := func(t registry.Type, name string) (nhi.ID, *nhi.PrivateKey, uint64) {
		id, key, index, err := m.register(t, name)
		check(err)
		return id, key, index
	}
	alice, aliceKey, _ := register(registry.Human, "Alice Example")
	bob, bobKey, named := register(registry.Human, "Bob Example")
	_, _, erased := register(registry.Human, "Carol Example")
	id, key, _ := register(registry.Agent, "buyer")
	m.cli(fmt.Sprint("erase leaf ", erased))
	m.about.Named, m.about.Erased, m.about.Name, m.about.Agent = named, erased, "Bob Example", id.String()
	link := must(m.delegate(aliceKey, alice, key, id, "*"))
	team := must(nhi.ParseID(m.cli("account create --type team -q")))
	vars["BOB"], vars["TEAM"], vars["LINK"] = bob.String(), team.String(), link.String()
	m.saveKey("agent.key", "agent", id, key)
	m.saveKey("bob.key", "human", bob, bobKey)
	m.cli("quota set / eur 500 --period total")
	m.cli("quota set $TEAM tokens 1000 --period total")

	check(os.Mkdir(m.path("policy"), 0o700))
	m.save("policy/hard.cedar", hard)
	m.save("policy/soft.cedar", soft+treasury)
	m.save("policy/totals.yaml", "- {name: sent, operations: [transfer], amount: amount, group_by: [payee], scope: person, window: 24h}\n")
	m.save("policy/chains.yaml", fmt.Sprintf(`- {name: finance, steps: [{eligible: [%s, %s], approve: 1, timeout: 1h}]}
- {name: treasury, min_assurance: passkey, steps: [{eligible: [dana], approve: 1, timeout: 1h}]}
`, alice, bob))
	m.cli("policy publish --dir policy")

	agent := must(m.agent(key, id, link, team))
	check(m.use(agent))
	check(m.approve(agent, must(m.agent(aliceKey, alice, nhi.LinkID{}, nhi.ID{})), must(m.agent(bobKey, bob, nhi.LinkID{}, nhi.ID{}))))
	m.billing()
	m.tokens(id, link, team)
	m.pendingApproval()
}

// startStripe runs the fake Stripe. It logs each POST to stripe.log, from which tests rebuild its state.
func (m *maker) startStripe() []datadir.StripeConfig {
	fake, handler := stripe.Handler(m.dev.Clock.Now)
	fake.SetCard("cus_globex", stripe.BankDebit)
	var posts string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if check(r.ParseForm()); r.Method == http.MethodPost {
			posts += r.URL.Path + "?" + r.PostForm.Encode() + "\n"
			m.save("stripe.log", posts)
		}
		handler.ServeHTTP(w, r)
	}))
	m.save("stripe.key", stripe.Key)
	m.save("stripe.secret", stripe.Secret)
	return []datadir.StripeConfig{{Tenant: m.dev.Tenant, URL: server.URL, KeyFile: m.path("stripe.key"), WebhookSecretFile: m.path("stripe.secret")}}
}

// payment leaves a bank debit that Stripe is still processing.
func (m *maker) payment() {
	m.cli("stripe link Globex cus_globex --payments-only --as ada.key")
	m.cli("invoice run --period 2024-02 --customer Globex --book list --series US --issue --collect --out evidence")
	m.await("invoice list US-000001", `"payment": "processing"`)
}

// toolCalls leaves the total of the payee acme at 60 of 100. For the payee globex, it leaves one
// request with erased arguments and two that wait for dana.
func (m *maker) toolCalls() {
	vars := m.about.Vars
	const request = `approval request transfer bank --params {"amount":%d,"payee":%q,"note":%q} -q $AS_AGENT`
	err := m.command(fmt.Sprintf(request, 60, "acme", "allowed")).Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 7 {
		log.Panicf("got %v, want a transfer that needs no approval", err)
	}
	for _, name := range []string{"ERASED", "BY_PASSKEY", "TRANSFER"} {
		vars[name] = m.cli(fmt.Sprintf(request, 500, "globex", "note-"+name))
	}
	m.cli("erase request $ERASED")

	hook := m.command("hook claude")
	m.cli("agent create coder --supervised --as ada.key")
	hook.Env = append(hook.Env, "CRETO_TOKEN="+strings.TrimSpace(string(m.read("keys/"+m.dev.Tenant.String()+"/coder.token"))))
	hook.Stdin = strings.NewReader(`{"hook_event_name":"PreToolUse","session_id":"s1","tool_use_id":"toolu_1","tool_name":"Bash","tool_input":{"command":"ls"}}`)
	check(hook.Run())
	vars["ALLOWED"] = m.cli("approval list --allowed --limit 1 -q")
}

// passkeys has dana enroll a passkey, vote with it and confirm a new agent.
func (m *maker) passkeys(invitation string) {
	m.cli("role set dana tenant-admin approver")
	m.cli("tenant set --delegated-admin")
	dana := m.browser("dana")
	dana.Accept(invitation)
	dana.Approve(m.about.Vars["BY_PASSKEY"])
	dana.Confirm("/agents", url.Values{"name": {"confirmed"}, "days": {"30"}})
	m.about.Vars["CONFIRMED"] = m.cli("identity show confirmed -q")
	m.about.Vars["CONFIRMED_EVENT"] = m.cli("event list --kind identity.register --limit 1 -q")
}

// signIn has eve sign in for the first time, and returns her token. It also binds a workload.
func (m *maker) signIn() string {
	check(os.Mkdir(m.path("config"), 0o700))
	m.save("config/access.yaml", `accounts:
  engineering: {type: team}
quotas:
  - {account: engineering, budget: 5000USD/month}
sign_in:
  rules:
    - {group: engineering, account: engineering, budgets: [50USD/month]}
`)
	m.cli("apply -f config --yes")
	m.cli("workload bind bot --issuer https://issuer.test --audience creto --subject job")
	login := m.browser("eve").Login()
	m.about.Vars["EVE"], m.about.Vars["EVE_AGENT"] = login.Creto.Person, login.Creto.Agent
	m.save("eve.token", login.Token)
	return login.Token
}

// modelCalls leaves two settled calls, an unresolved one and one in the gateway's spool.
func (m *maker) modelCalls(personalToken string) {
	vars := m.about.Vars
	m.cli("inference register --dir gateway")
	g := m.startGateway()
	vars["SETTLED_CALL"], vars["SALT"] = g.call("settle", "evidence/")
	req := must(http.NewRequest("POST", g.url+"/chat/completions", strings.NewReader(string(m.read("evidence/request.json")))))
	req.Header = http.Header{"Authorization": {"Bearer " + personalToken}, "Creto-Session": {"s2"}}
	resp := must(http.DefaultClient.Do(req))
	log.Printf("eve's call: %s %s", resp.Status, must(io.ReadAll(resp.Body)))
	vars["EVE_CALL"] = resp.Header.Get("Creto-Call-Id")
	vars["UNRESOLVED_CALL"], _ = g.call("omit usage", "")
	g.stop() // waits for the settlements

	g = m.startGateway()
	vars["SPOOLED_CALL"], _ = g.call("disconnect", "")
	g.stop()
	m.await("inference calls", `"id": "?`+vars["SPOOLED_CALL"])
}

// level4Evidence writes the evidence files that level 4 changed, and records the release's verdicts.
func (m *maker) level4Evidence() {
	m.backup()
	var verdicts []map[string]any
	for _, c := range []struct{ export, path, flags, part string }{
		{export: "approval evidence $BY_PASSKEY", path: "evidence/passkey.creto-approval"},
		{export: "approval evidence $ERASED", path: "evidence/erased.creto-approval"},
		{export: "approval evidence $ALLOWED", path: "evidence/allowed.creto-approval"},
		{export: "ledger proof $CONFIRMED_EVENT", path: "evidence/confirmed.creto-proof"},
		{export: "inference proof $EVE_CALL", path: "evidence/signed-in.creto-call"},
		{export: "inference proof $SETTLED_CALL", path: "evidence/settled.creto-call", flags: " --request evidence/request.json --response evidence/response.json --salt $SALT"},
		{export: "usage prove --by-chain --book list $THIS_MONTH", path: "evidence/chains.creto-cost"},
		{export: "audit pack $THIS_MONTH", path: "evidence/pack", part: "/index.html"},
		{path: "state.creto-backup"},
		{path: "state.creto-keyring"},
	} {
		if c.export != "" {
			m.cli(c.export + " --out " + c.path)
		}
		line := "verify " + c.path + c.flags + " --trust trust.txt"
		cmd := m.command(line + " -o json")
		cmd.Env = []string{"HOME=" + filepath.Join(m.work, "home"), "TZ=UTC"} // offline
		verdicts = append(verdicts, map[string]any{"command": line, "file": c.path + c.part, "exit": 0, "output": json.RawMessage(must(cmd.Output()))})
	}
	m.json("verdicts.json", verdicts)
}
