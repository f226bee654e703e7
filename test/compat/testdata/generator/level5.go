package main

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/compat/internal/mock"
)

// finish writes the corpus, about.json and the data of a stopped cluster.
func (m *maker) finish(dir, nodeDir string, stopped time.Time) {
	hash, applied, err := m.corpus(nodeDir)
	check(err)
	m.about.Time, m.about.StateHash, m.about.Applied = stopped.UTC(), hex.EncodeToString(hash[:]), applied
	m.json("about.json", m.about)
	check(m.pack(dir))
}

func (m *maker) fillLevel5(mocks *mock.Server) {
	d, vars := m.dev, m.about.Vars
	m.client = must(creto.Dial(m.ctx, creto.Options{Addrs: must(d.Ready()).GRPC, CA: d.AdminSVID.Bundle, Token: d.ReadToken}))
	m.receipt = must(creto.OpenReceipts(filepath.Join(m.out, "receipts")))
	m.auth = must(m.agent(d.AuthorityKey, d.Authority, nhi.LinkID{}, nhi.ID{}))
	check(os.Mkdir(m.path("evidence"), 0o700))

	// February, for the invoice that Stripe collects.
	vars["ADA"] = m.cli("identity create --type human --name ada --out ada.key --plain -q")
	m.cli("role set $ADA billing developer")
	m.save("list.yaml", listPrices)
	m.cli("price publish list.yaml")
	m.cli("price approve list.yaml --as ada.key")
	m.cli("customer create --name Globex --currency USD")
	m.cli("usage add messages=1000 --account Globex")
	m.prunedTenant()

	m.cli("agent create bot --account Globex --budget 100USD/total --as ada.key")
	invitation := m.cli("approver invite dana -q")
	m.level2Work()
	m.payment()
	m.toolCalls()
	m.passkeys(invitation)
	personalToken := m.signIn()
	m.connection(mocks, m.provision())
	m.modelCalls(personalToken)
	m.spares()
	check(m.files())
	m.level4Evidence()
	m.level5Evidence()
	m.level5Outputs()
}

// send makes a request that must succeed, and returns the response's header and body.
func send(method, url, token, body string) (http.Header, []byte) {
	req := must(http.NewRequest(method, url, strings.NewReader(body)))
	req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	resp := must(http.DefaultClient.Do(req))
	defer resp.Body.Close()
	answer := must(io.ReadAll(resp.Body))
	if resp.StatusCode >= http.StatusMultipleChoices {
		log.Panicf("%s %s: %s: %s", method, url, resp.Status, answer)
	}
	return resp.Header, answer
}

// eventually waits for a condition.
func eventually(what string, ok func() bool) {
	for try := 0; !ok(); try++ {
		if try == 600 {
			log.Panicf("gave up waiting for %s", what)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// provision creates frank, the deactivated grace and their group through SCIM. It returns the token
// of frank's sign-in, which can use MCP servers only because of that group.
func (m *maker) provision() string {
	vars := m.about.Vars
	scim := func(method, path, schema, fields string) string {
		body := fmt.Sprintf(`{"schemas": ["urn:ietf:params:scim:%s"], %s}`, schema, fields)
		_, answer := send(method, must(m.dev.Ready()).API+"/scim/v2"+path, string(m.read("scim.token")), body)
		var resource struct{ ID string }
		check(json.Unmarshal(answer, &resource))
		return resource.ID
	}
	for _, name := range []string{"frank", "grace"} {
		vars[strings.ToUpper(name)] = scim("POST", "/Users", "schemas:core:2.0:User",
			fmt.Sprintf(`"userName": "%s@example.org", "externalId": %[1]q, "displayName": %[1]q, "active": true`, name))
	}
	vars["GROUP"] = scim("POST", "/Groups", "schemas:core:2.0:Group",
		fmt.Sprintf(`"displayName": "research", "members": [{"value": %q}, {"value": %q}]`, vars["FRANK"], vars["GRACE"]))
	scim("PATCH", "/Users/"+vars["GRACE"], "api:messages:2.0:PatchOp", `"Operations": [{"op": "replace", "path": "active", "value": false}]`)

	const rules = "  rules:\n"
	const research = "    - {group: research, account: engineering, scope: ['mcp.*', usage]}\n"
	m.save("config/access.yaml", strings.Replace(string(m.read("config/access.yaml")), rules, rules+research, 1))
	m.cli("apply -f config --yes")
	login := m.browser("frank").Login()
	if login.Creto.Person != vars["FRANK"] {
		log.Panicf("frank signed in as %s, want %s", login.Creto.Person, vars["FRANK"])
	}
	m.save("frank.token", login.Token)
	return login.Token
}

// connection has frank connect to the MCP server, which then rejects his first access token. So the
// ledger has the first tokens in an addendum, and "access-2" in a rotation.
func (m *maker) connection(mocks *mock.Server, token string) {
	frank := m.browser("frank")
	frank.SignIn()
	frank.Connect("wiki", mock.Code)
	for range 2 {
		want := fmt.Sprint("access-", mocks.Generation.Add(1))
		if got := mock.WhoAmI(m.ctx, must(m.dev.Ready()).API, token); got != want {
			log.Panicf("the MCP call returned %q, want %q", got, want)
		}
	}
	m.about.Vars["CONNECTED"] = m.cli("event list --kind access.connect --limit 1 -q")
}

// spares leaves three settled calls of the agent eager, one of them on a spare. One unused spare
// was returned, and one is still held because its gateway was killed.
func (m *maker) spares() {
	vars := m.about.Vars
	m.cli("agent create eager --budget 1000USD/total --as ada.key")
	token := strings.TrimSpace(string(m.read("keys/" + m.dev.Tenant.String() + "/eager.token")))
	vars["AHEAD_CLUSTER"] = must(m.dev.Ready()).GRPC[0]
	m.save("gateway/ahead.yaml", fmt.Sprintf(`listen: 127.0.0.1:0
data_dir: ahead
price_book: list
admission: ahead
cluster: {addresses: [%q], ca_file: ca.pem, key_file: gateway.key, token_file: gateway.token}
deployments:
  - {name: small, url: %q, model: small}
`, vars["AHEAD_CLUSTER"], mock.ModelURL))

	// call makes a model call, and waits until it has settled and left one spare.
	call := func(url string) (id, spare string) {
		header, _ := send("POST", url+"/chat/completions", token, `{"model":"small","max_tokens":100,"messages":[{"role":"user","content":"hello"}]}`)
		id = header.Get("Creto-Call-Id")
		eventually("a spare", func() bool {
			var open []string
			list := must(cretov1.NewInferenceServiceClient(m.client).ListCalls(m.ctx, &cretov1.ListCallsRequest{Tenant: m.dev.Tenant[:]}))
			for _, c := range list.GetCalls() {
				if spare = fmt.Sprint(c.GetId()); c.GetSpare() || spare == id {
					open = append(open, spare)
				}
			}
			return len(open) == 1 && open[0] == spare && spare != id
		})
		return id, spare
	}
	gateway, url := m.startAheadGateway()
	_, vars["USED_SPARE"] = call(url)
	if id, _ := call(url); id != vars["USED_SPARE"] {
		log.Panicf("call %s did not use the spare %s", id, vars["USED_SPARE"])
	}
	check(errors.Join(gateway.Process.Signal(syscall.SIGTERM), gateway.Wait()))

	gateway, url = m.startAheadGateway()
	_, vars["HELD_SPARE"] = call(url)
	check(gateway.Process.Kill())
	log.Print("gateway: ", gateway.Wait())
}

func (m *maker) startAheadGateway() (cmd *exec.Cmd, url string) {
	cmd = m.command("inference serve --config gateway/ahead.yaml --ready ahead.json")
	check(cmd.Start())
	var ready struct {
		URL string `json:"inference_url"`
	}
	eventually("the gateway", func() bool {
		text, err := os.ReadFile(m.path("ahead.json"))
		return err == nil && json.Unmarshal(text, &ready) == nil
	})
	check(os.Remove(m.path("ahead.json")))
	return cmd, ready.URL
}

// level5Evidence adds to the files and verdicts of level4Evidence.
func (m *maker) level5Evidence() {
	var verdicts []any
	check(json.Unmarshal(must(os.ReadFile(filepath.Join(m.out, "verdicts.json"))), &verdicts))
	for _, c := range []struct{ export, path string }{
		{"inference proof $USED_SPARE", "evidence/spare.creto-call"},
		{"ledger proof $CONNECTED", "evidence/connected.creto-proof"},
	} {
		m.cli(c.export + " --out " + c.path)
		line := "verify " + c.path + " --trust trust.txt"
		cmd := m.command(line + " -o json")
		cmd.Env = []string{"HOME=" + filepath.Join(m.work, "home"), "TZ=UTC"} // offline
		verdicts = append(verdicts, map[string]any{"command": line, "file": c.path, "exit": 0, "output": json.RawMessage(must(cmd.Output()))})
	}
	m.json("verdicts.json", verdicts)
}

// level5Outputs records what the release's read commands print as JSON. It lists no open calls,
// whose status depends on the time since the last election.
func (m *maker) level5Outputs() {
	all := make(map[string]json.RawMessage)
	for _, line := range []string{
		"agent list", "approval list --allowed", "approval show $ERASED", "approval show $TRANSFER", "approver list",
		"budget get eager", "budget get eve-agent", "identity list", "inference calls --all --session s2",
		"invoice show US-000001", "policy show", "stripe customers --payments-only", "token list", "workload list",
	} {
		all[line] = json.RawMessage(m.cli(line + " -o json"))
	}
	m.json("outputs.json", all)
}
