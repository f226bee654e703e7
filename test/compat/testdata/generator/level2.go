package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
)

const prices = `id: standard
currency: EUR
effective: 1970-01-01T00:00:00Z
charges:
  - {id: calls, meter: calls, tiers: [{price: 1}]}
`

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// startInThePast founds a ledger in 2024. By the wall clock, its tokens and deadlines have
// already expired, so a test that depends on the date fails at once instead of years later.
func startInThePast(ctx context.Context, dir string) (*server.Dev, error) {
	clock := new(timekeeper.TestClock)
	clock.Advance(time.Until(time.Date(2024, 2, 28, 9, 0, 0, 0, time.UTC)))
	// StartDev replaces these addresses with those of its own listeners.
	must(datadir.Init(datadir.InitConfig{
		Dir: dir, Cluster: "dev.creto", TrustDomain: "dev.creto.internal", Test: true, Plain: true,
		CAOnNodes: true, Now: clock.Now(),
		Nodes: []datadir.InitNode{{Peer: "127.0.0.1:7400", GRPC: "127.0.0.1:7401"}},
	}))
	for _, svid := range []string{"node1/svid", "admin"} {
		must(datadir.RenewSVID(filepath.Join(dir, "ca"), filepath.Join(dir, svid), 0, time.Now()))
	}
	return server.StartDev(ctx, server.DevConfig{Dir: dir, Nodes: 1, Clock: clock})
}

// command returns a command of the released binary, with $NAME taken from the fixture's variables.
func (m *maker) command(line string) *exec.Cmd {
	home := filepath.Join(m.work, "home")
	check(os.MkdirAll(home, 0o700))
	ready := filepath.Join(home, "ready.json")
	check(server.WriteReady(ready, must(m.dev.Ready())))
	log.Print("creto ", line)
	line = os.Expand(line, func(name string) string { return m.about.Vars[name] })
	cmd := exec.CommandContext(m.ctx, m.bin, strings.Fields(line)...)
	cmd.Dir, cmd.Stderr = m.dev.Dir, os.Stderr
	cmd.Env = []string{
		"HOME=" + home, "TZ=UTC", "CRETO_READY=" + ready, "CRETO_AS=tenant/authority.key",
		"CRETO_KEY_DIR=keys", "CRETO_MAILBOX_DIR=mailboxes", "PATH=" + os.Getenv("PATH"),
	}
	return cmd
}

// cli runs a command and returns its output.
func (m *maker) cli(line string) string {
	return strings.TrimSpace(string(must(m.command(line).Output())))
}

func (m *maker) save(name, text string) {
	check(os.WriteFile(filepath.Join(m.dev.Dir, name), []byte(text), 0o600))
}

func (m *maker) saveKey(name, role string, id nhi.ID, key *nhi.PrivateKey) {
	check(keyfile.WritePlain(filepath.Join(m.dev.Dir, name), keyfile.Key{
		Role: role, ID: id, Tenant: m.dev.Tenant, Suite: key.Public().Suite(), Seed: key.Seed(),
	}))
}

// prunedTenant adds a second tenant with two pruned events and one under a legal hold. The main
// tenant's log stays complete, so that it can be exported and invoiced.
func (m *maker) prunedTenant() {
	id := m.cli("tenant create --dir pruned --plain -q --as admin/admin.key")
	m.about.Vars["IN_PRUNED"] = "--tenant " + id + " --token-file pruned/read-token --as pruned/authority.key"
	m.about.Vars["PRUNED"] = id
	m.cli("retention terms usage=2 --log-days 30 --backup-days 35 --as admin/admin.key")
	m.cli("retention set usage=2 $IN_PRUNED")
	m.cli("usage add calls=1 --account $PRUNED $IN_PRUNED")
	m.cli("usage add calls=2 --account $PRUNED $IN_PRUNED")
	m.dev.Clock.Advance(72 * time.Hour)
	for done := regexp.MustCompile(`"pruned": "?2`); !done.MatchString(m.cli("retention show -o json $IN_PRUNED")); {
		time.Sleep(time.Second)
	}
	m.cli("usage add calls=3 --account $PRUNED $IN_PRUNED")
	m.about.Vars["HOLD"] = m.cli("retention hold --reason audit -q $IN_PRUNED")
	m.cli("retention set usage=400 approvals=3650")
}

// billing leaves an unpaid invoice with a credit note, and a wallet that is partly used.
func (m *maker) billing() {
	vars := m.about.Vars
	m.save("prices.yaml", prices)
	m.cli("role set $BOB billing approver developer")
	m.cli("meter define calls --unit call")
	m.cli("price publish prices.yaml")
	m.cli("price approve prices.yaml --as bob.key")
	vars["ORG"] = m.cli("account create --type org -q")
	vars["CUSTOMER"] = m.cli("customer create $ORG --currency EUR --name Acme -q")
	m.cli("plan set pro --currency EUR --fee base=49.00 --included calls=2")
	m.cli("subscription create $CUSTOMER pro --external-id sub_1")
	vars["WALLET"] = m.cli("wallet create $CUSTOMER 20 --name welcome --meter calls -q")
	m.cli("contract create $CUSTOMER 100 --end 2030-01-01")
	m.cli("usage add calls=10 --account $ORG")
	m.cli("usage add calls=4 --external-subscription sub_1")
	vars["THIS_MONTH"] = "--from 2024-03-01"
	m.cli("ledger export --payloads $THIS_MONTH --out invoice.creto-complete")
	m.cli("invoice make --customer $CUSTOMER --interim --log invoice.creto-complete --book prices.yaml --tax VAT=19 --out invoice.json")
	m.cli("invoice issue invoice.json")
	m.cli("invoice credit INV-000001 --amount 0.40 --reason outage")
}

// tokens leaves a valid and a revoked token of each type. The CLI would date agent tokens by the
// wall clock, so they are created through the SDK.
func (m *maker) tokens(agent nhi.ID, link nhi.LinkID, account nhi.ID) {
	for _, state := range []string{"valid", "revoked"} {
		text := must(registry.NewToken(m.random, m.dev.Tenant))
		must(do(m.ctx, m.auth, registry.KindTokenCreate, &registry.TokenCreateBody{
			Token: sha256.Sum256([]byte(text)), Agent: agent, Link: link, Account: account,
			Actions: []string{"usage"}, Expires: m.dev.Clock.Now().Add(48 * time.Hour).UnixNano(),
		}))
		m.save(state+".agent-token", text+"\n")
		m.cli("token create --role billing --out " + state + ".read-token")
		req := must(http.NewRequest("POST", must(m.dev.Ready()).API+"/v1/tenants/-/usage",
			strings.NewReader(fmt.Sprintf(`{"usage":[{"id":%q,"quantities":[{"meter":"tokens","n":7}]}]}`, state))))
		req.Header.Set("Authorization", "Bearer "+text)
		resp := must(http.DefaultClient.Do(req))
		check(resp.Body.Close())
		if resp.StatusCode != http.StatusOK {
			log.Panicf("record usage: %s", resp.Status)
		}
	}
	m.cli("token revoke revoked.agent-token")
	m.cli("token revoke revoked.read-token")
}

// pendingApproval leaves two open requests: one to approve, and one to let expire.
func (m *maker) pendingApproval() {
	m.about.Vars["AS_AGENT"] = "--as agent.key --link " + m.about.Vars["LINK"] + " --account " + m.about.Vars["TEAM"]
	m.about.Vars["PENDING"] = m.cli(`approval request pay invoice:8 --params {"amount":200} --reason overdue -q $AS_AGENT`)
	m.about.Vars["EXPIRING"] = m.cli(`approval request pay invoice:9 --params {"amount":300} -q $AS_AGENT`)
}

// backup writes the backup into the cluster's directory, which is stored compressed.
func (m *maker) backup() {
	m.cli("cluster backup --out state.creto-backup --keyring state.creto-keyring")
}
