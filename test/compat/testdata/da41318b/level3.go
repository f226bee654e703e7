package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/keyfile"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

const listPrices = `id: list
currency: USD
effective: 1970-01-01T00:00:00Z
charges:
  - {id: input, meter: llm_tokens_input, where: {model: [small]}, tiers: [{price: "1", per: "1000"}]}
  - {id: output, meter: llm_tokens_output, where: {model: [small]}, tiers: [{price: "2", per: "1000"}]}
  - {id: messages, meter: messages, tiers: [{price: "0.01"}]}
  - {id: bytes, meter: message_bytes, tiers: [{price: "0"}]}
  - {id: cpu, meter: sandbox_cpu_ns, tiers: [{price: "0.001", per: "1000000000"}]}
  - {id: wall, meter: sandbox_wall_ns, tiers: [{price: "0.001", per: "1000000000"}]}
  - {id: memory, meter: memory_gib_seconds, tiers: [{price: "0"}]}
  - {id: egress, meter: egress_bytes, tiers: [{price: "0"}]}
`

func (m *maker) path(name string) string { return filepath.Join(m.dev.Dir, name) }

func (m *maker) read(name string) []byte { return must(os.ReadFile(m.path(name))) }

// await repeats a command until its JSON output matches a pattern.
func (m *maker) await(line, pattern string) {
	for try := 0; !regexp.MustCompile(pattern).MatchString(m.cli(line + " -o json")); try++ {
		if try == 100 {
			log.Panicf("creto %s never printed %s", line, pattern)
		}
		time.Sleep(300 * time.Millisecond)
	}
}

// february records a month of the customer Globex: a model call, a sandbox and a message.
func (m *maker) february() {
	vars := m.about.Vars
	check(os.Mkdir(m.path("evidence"), 0o700))
	vars["ADA"] = m.cli("identity create --type human --name ada --out ada.key --plain -q")
	m.cli("role set $ADA billing developer")
	m.save("list.yaml", listPrices)
	m.cli("price publish list.yaml")
	m.cli("price approve list.yaml --as ada.key")
	m.cli("customer create --name Globex --currency USD")
	m.cli("agent create bot --account Globex --budget 100USD/total --as ada.key")
	m.cli("agent create peer --suite mldsa87-ed448 --as ada.key")
	m.cli("agent create stopped --scope pay:* --as ada.key")
	m.cli("ledger checkpoint --out evidence/early.checkpoint")

	bot, peer := m.mailbox("bot"), m.mailbox("peer")
	m.deliver(bot, peer, "february")

	m.cli("inference register --dir gateway")
	g := m.startGateway()
	id, salt := g.call("settle", "evidence/")
	vars["SETTLED_CALL"], vars["SALT"] = id, salt
	g.stop()

	m.cli("sandbox template set python --image host --wait 0")
	m.startSandboxNode()
	vars["ENDED_SANDBOX"] = m.cli("sandbox create --template python --network none --agent bot -q")
	m.cli("sandbox exec $ENDED_SANDBOX --agent bot -- echo hello")
	m.cli("sandbox kill $ENDED_SANDBOX --agent bot")
	m.stopSandboxNode()
}

// march invoices February, and leaves work open for a later version to finish.
func (m *maker) march() {
	vars := m.about.Vars
	m.cli("invoice run --period 2024-02 --customer Globex --book list --series US --issue --out evidence")

	m.cli("approver set $BOB --group finance")
	m.cli("approval standing create " + m.about.Agent + ` pay rent:* --uses 2 --for 24h --as bob.key`)
	m.cli(`approval request pay rent:1 --params {"amount":150} $AS_AGENT`)
	vars["APPROVED"] = m.cli(`approval request pay invoice:10 --params {"amount":250} --reason due -q $AS_AGENT`)
	m.cli("approval approve $APPROVED --as bob.key --yes")
	vars["CLAIM_TOKEN"] = m.cli("approval claim $APPROVED -q $AS_AGENT")
	m.cli("kill-switch set stopped --reason incident")

	bot, peer := m.mailbox("bot"), m.mailbox("peer")
	read := m.deliver(bot, peer, "question")
	m.deliver(peer, bot, "answer")
	m.save("evidence/message.creto-message", string(must(peer.Disclose(m.ctx, read, []byte("question")))))
	queued := must(bot.Send(m.ctx, peer.agent.ID(), []byte("queued"), mailbox.SendOptions{}))
	vars["READ"], vars["QUEUED"] = fmt.Sprint(read), fmt.Sprint(queued.ID)

	g := m.startGateway()
	vars["UNRESOLVED_CALL"], _ = g.call("omit usage", "")
	m.await("inference calls --unresolved", `"id": "?`+vars["UNRESOLVED_CALL"])
	vars["SPOOLED_CALL"], _ = g.call("disconnect", "")
	g.stop()
	m.await("inference calls", `"id": "?`+vars["SPOOLED_CALL"])
	if len(must(filepath.Glob(m.path("gateway/data/*.spool")))) == 0 {
		log.Panic("the gateway's spool is empty")
	}

	m.startSandboxNode()
	vars["RUNNING_SANDBOX"] = m.cli("sandbox create --template python --network none --timeout 2h --agent peer -q")
}

type agentMailbox struct {
	*mailbox.Mailbox
	agent *creto.Agent
}

// mailbox opens an agent's mailbox in the files that the CLI uses. The CLI would date its keys,
// sessions and records by the wall clock, so this uses the SDK with the ledger's clock.
func (m *maker) mailbox(name string) agentMailbox {
	d := m.dev
	store := agents.NewStore(m.path("keys"), d.Tenant)
	profile := must(store.Load(name))
	file, _, err := keyfile.Read(store.KeyFile(name), nil)
	check(err)
	agent := must(m.agent(must(file.Private()), profile.ID, profile.Link, profile.Account))
	files := agents.NewMailboxFiles(m.path("mailboxes"), d.LedgerID, d.Tenant, profile.ID, store.KeyFile(name))
	box := must(mailbox.Open(mailbox.Config{
		Agent: agent, Client: m.client, Trust: must(verify.ParseTrust(m.read("trust.txt"))),
		Dir: files.Dir, Key: must(files.Key()), Now: d.Clock.Now,
	}))
	must(box.Init(m.ctx, mailbox.InitOptions{}))
	return agentMailbox{box, agent}
}

// deliver sends a message that the recipient reads and acknowledges, and returns its ID.
func (m *maker) deliver(from, to agentMailbox, text string) uint64 {
	sent := must(from.Send(m.ctx, to.agent.ID(), []byte(text), mailbox.SendOptions{}))
	got := must(to.Receive(m.ctx, mailbox.ReceiveOptions{Wait: time.Minute}))
	if len(got) != 1 || string(got[0].Content) != text {
		log.Panicf("received %+v, want %q", got, text)
	}
	check(to.Ack(m.ctx, sent.ID))
	return sent.ID
}

// gateway is the released gateway, with a mock provider and a connection to the cluster that the
// provider can cut.
type gateway struct {
	m    *maker
	url  string
	stop func()
}

func (m *maker) startGateway() *gateway {
	addr, disconnect := forward(must(m.dev.Ready()).GRPC[0])
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		prompt, usage := must(io.ReadAll(r.Body)), `,"usage":{"prompt_tokens":20,"completion_tokens":10}`
		if bytes.Contains(prompt, []byte("omit usage")) {
			usage = ""
		}
		if bytes.Contains(prompt, []byte("disconnect")) {
			disconnect()
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"id":"chatcmpl-1","object":"chat.completion","model":"small",`+
			`"choices":[{"message":{"role":"assistant","content":"ok"},"finish_reason":"stop"}]%s}`, usage)
	}))
	// Tests replace these two addresses in the file with those of their own servers.
	m.about.Vars["GATEWAY_CLUSTER"], m.about.Vars["GATEWAY_PROVIDER"] = addr, provider.URL
	m.save("gateway/gateway.yaml", fmt.Sprintf(`listen: 127.0.0.1:0
metrics_listen: 127.0.0.1:0
data_dir: data
price_book: list
cluster: {addresses: [%q], ca_file: ca.pem, key_file: gateway.key, token_file: gateway.token}
deployments:
  - {name: small, url: "%s/v1", model: small, timeout: 30m}
`, addr, provider.URL))
	cmd := m.command("inference serve --config gateway/gateway.yaml --ready gateway.json")
	check(cmd.Start())
	var ready struct {
		URL string `json:"inference_url"`
	}
	for try := 0; ready.URL == ""; try++ {
		time.Sleep(100 * time.Millisecond)
		if text, err := os.ReadFile(m.path("gateway.json")); err == nil || try == 600 {
			check(json.Unmarshal(text, &ready))
		}
	}
	return &gateway{m, ready.URL, func() {
		check(cmd.Process.Signal(syscall.SIGTERM))
		check(cmd.Wait())
		provider.Close()
		disconnect()
	}}
}

// call makes a model call as the agent bot. If dir is set, it saves the bodies there.
func (g *gateway) call(prompt, dir string) (id, salt string) {
	body := fmt.Sprintf(`{"model":"small","max_tokens":100,"messages":[{"role":"user","content":%q}]}`, prompt)
	req := must(http.NewRequest("POST", g.url+"/chat/completions", strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+must(agents.NewStore(g.m.path("keys"), g.m.dev.Tenant).Token("bot")))
	resp := must(http.DefaultClient.Do(req))
	defer resp.Body.Close()
	answer := must(io.ReadAll(resp.Body))
	if resp.StatusCode != http.StatusOK {
		log.Panicf("model call: %s: %s", resp.Status, answer)
	}
	if dir != "" {
		g.m.save(dir+"request.json", body)
		g.m.save(dir+"response.json", string(answer))
	}
	return resp.Header.Get("Creto-Call-Id"), resp.Header.Get("Creto-Salt")
}

// forward relays TCP connections to target until disconnect is called.
func forward(target string) (addr string, disconnect func()) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var mu sync.Mutex
	open := []io.Closer{l}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out := must(net.Dial("tcp", target))
			mu.Lock()
			open = append(open, in, out)
			mu.Unlock()
			go io.Copy(in, out)
			go io.Copy(out, in)
		}
	}()
	return l.Addr().String(), func() {
		mu.Lock()
		defer mu.Unlock()
		for _, c := range open {
			c.Close()
		}
	}
}

// startSandboxNode runs a node on gVisor. Its long lease keeps it from adding samples while the
// fixture's files are written.
func (m *maker) startSandboxNode() {
	dir := filepath.Join(m.out, "..", "sandbox-node")
	if _, err := os.Stat(dir); err != nil {
		token := m.cli("cluster token --role sandbox -q --as admin/admin.key")
		check(os.WriteFile(dir+".token", []byte(token), 0o600))
		m.cli("cluster join --role sandbox --join-token-file " + dir + ".token --dir " + dir)
		check(os.WriteFile(dir+".yaml", []byte("lease: 1h\nimages: {host: true}\n"), 0o600))
	}
	m.sandboxNode = m.command("sandbox-node --dir " + dir + " --config " + dir + ".yaml")
	check(m.sandboxNode.Start())
	m.await("sandbox template list", `"nodes": "?1`)
}

func (m *maker) stopSandboxNode() {
	if cmd := m.sandboxNode; cmd != nil {
		check(cmd.Process.Signal(syscall.SIGTERM))
		log.Print("sandbox node stopped: ", cmd.Wait())
		m.sandboxNode = nil
	}
}
