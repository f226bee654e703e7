//go:build unix

package console

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/mailpit"
	"github.com/creto-systems/creto/test/invariants"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

const (
	approverAddress = "grace@example.test"
	paidLine        = "paid 60000 EUR cents to acme"
)

// firstPath is three server processes behind a load balancer, with one tenant.
type firstPath struct {
	devCluster // runs the CLI
	*cluster.Cluster
	ports ports.Pool
	api   []string // each node's HTTP address
	url   string   // of the load balancer
}

// TestFirstPath follows one payment from a LangGraph tool, through an e-mail, a leader's death and
// a passkey, to evidence that verifies without the cluster.
func TestFirstPath(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "sdk/python")
	python, inbox := lane.FrameworkPython(t, "frameworks"), mailpit.Start(t)
	p := startFirstPath(t)
	invitation := p.configure(t, inbox.SMTP)

	agent := p.startAgent(t, python)
	paused, err := agent.out.ReadString('\n')
	request, _, _ := strings.Cut(strings.TrimPrefix(paused, "waiting for approval "), " ")
	if _, parseErr := strconv.ParseUint(request, 10, 64); parseErr != nil {
		t.Fatalf("got %q, %v from the agent, want it to wait for approval", paused, err)
	}
	page := p.url + "/console/t/" + p.vars["CRETO_TENANT"] + "/approvals/" + request
	link := regexp.MustCompile(regexp.QuoteMeta(page) + `\S*`).FindString(inbox.Await(t, approverAddress, page).Text)

	killed := make(chan int, 1)
	control := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		leader, err := p.Leader(r.Context())
		if err == nil {
			err = p.Kill(leader)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		killed <- leader
	}))
	defer control.Close()
	p.runScript(t, "firstpath.mjs", "INVITATION="+invitation, "MAIL_LINK="+link, "REQUEST="+request, "KILL_LEADER_URL="+control.URL)
	dead := <-killed
	if p.Running(dead) {
		t.Fatalf("node %d still runs", dead)
	}

	if out := agent.wait(t); strings.Count(out, paidLine) != 1 {
		t.Fatalf("got output %q, want one payment", out)
	}
	if out := p.startAgent(t, python).wait(t); strings.Contains(out, paidLine) || !strings.Contains(out, "agent: ") {
		t.Fatalf("got output %q from the same thread again, want an answer and no payment", out)
	}

	check(t, p.StartNode(dead))
	check(t, p.WaitNode(t.Context(), dead))
	p.creto(t, "approval", "evidence", request, "--out", p.path("payment.creto-approval"))
	p.creto(t, "ledger", "trust", "--out", p.path("trust.txt"))
	files := p.exportProofs(t, p.Nodes[dead].GRPC)
	check(t, p.Settle(t.Context()))
	check(t, p.Stop())

	p.checkEvidence(t)
	p.checkOtherVerifiers(t, python, files)
}

func (p *firstPath) path(name string) string { return filepath.Join(p.dir, name) }

func (p *firstPath) address(t *testing.T) string {
	address, err := p.ports.Take()
	check(t, err)
	return address
}

func startFirstPath(t *testing.T) *firstPath {
	p := &firstPath{devCluster: devCluster{dir: t.TempDir()}}
	t.Cleanup(p.ports.Close)
	var err error
	p.bin, err = cluster.Binary(p.dir)
	check(t, err)
	p.api = []string{p.address(t), p.address(t), p.address(t)}
	p.url = startLoadBalancer(t, p.api)
	unassigned := p.api
	p.Cluster, err = cluster.Start(t.Context(), cluster.Options{Bin: p.bin, Dir: p.dir, Logf: t.Logf, Edit: func(c *datadir.Config) {
		c.Listen.API, c.PlainAPI, c.Console.URL, unassigned = unassigned[0], true, p.url, unassigned[1:]
	}})
	check(t, err)
	t.Cleanup(p.Close)
	return p
}

// startLoadBalancer sends each request to the next node that accepts a connection.
func startLoadBalancer(t *testing.T, nodes []string) (url string) {
	var next atomic.Uint32
	dial := func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		first := int(next.Add(1))
		for i := range nodes {
			if conn, err = new(net.Dialer).DialContext(ctx, network, nodes[(first+i)%len(nodes)]); err == nil {
				break
			}
		}
		return conn, err
	}
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", r.In.Host },
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
	})
	t.Cleanup(server.Close)
	return strings.Replace(server.URL, "127.0.0.1", "localhost", 1) // passkeys need a host name
}

func (p *firstPath) asAdmin(args ...string) []string {
	return append(args, "--cert", p.Init.AdminSVID.Cert, "--key", p.Init.AdminSVID.Key, "--as", p.Init.AdminKey)
}

// configure sets the tenant up as an operator would, and returns the approver's invitation.
func (p *firstPath) configure(t *testing.T, smtp string) (invitation string) {
	p.vars = map[string]string{
		"CRETO_ADDR": strings.Join(p.Addrs(), ","), "CRETO_CA": p.Init.AdminSVID.Bundle, "CRETO_KEY_DIR": p.path("keys"),
		"CRETO_API_URL": "http://" + strings.Join(p.api, ",http://"), "CRETO_TIMEOUT": "2m",
	}
	p.vars["CRETO_TENANT"] = p.creto(t, p.asAdmin("tenant", "create", "--strict-time=false", "--dir", p.dir, "--plain", "-q")...)
	authority := p.path("authority.key")
	p.vars["CRETO_TOKEN_FILE"], p.vars["CRETO_AUTHORITY"] = p.path("read-token"), authority
	p.creto(t, "identity", "create", "--type", "human", "--name", "ada", "--out", p.path("ada.key"), "--plain", "--as", authority)
	p.creto(t, "agent", "create", "payer", "--scope", "pay", "--as", p.path("ada.key"))
	invitation = p.creto(t, "approver", "invite", "grace", "--email", approverAddress, "--group", "finance", "-q")
	p.creto(t, "channel", "add", "email", "mail", "--smtp", smtp, "--from", "creto@example.test", "--as", authority)
	check(t, os.WriteFile(p.path("soft.cedar"), []byte(`@id("large-payments") @oversight("finance")
forbid (principal, action == Action::"pay", resource) when { context.amount > 50000 };`), 0o600))
	check(t, os.WriteFile(p.path("chains.yaml"), []byte("[{name: finance, steps: [{groups: [finance], approve: 1, timeout: 1h}]}]"), 0o600))
	p.creto(t, "policy", "publish", "--soft", p.path("soft.cedar"), "--chains", p.path("chains.yaml"), "--as", authority)
	return invitation
}

// langGraphAgent is a run of testdata/payment.py.
type langGraphAgent struct {
	cmd *exec.Cmd
	out *bufio.Reader
}

// startAgent runs the agent, always with the same thread ID.
func (p *firstPath) startAgent(t *testing.T, python string) *langGraphAgent {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, python, "testdata/payment.py", "invoice-1042")
	cmd.Env = append(p.pythonEnviron(), "CRETO_TOKEN="+p.creto(t, "agent", "env", "payer", "--api", "-q"))
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	return &langGraphAgent{cmd, bufio.NewReader(out)}
}

func (p *firstPath) pythonEnviron() []string {
	return append(p.environ(), "PYTHONPATH=../../sdk/python", "LANGSMITH_TRACING=false")
}

// wait returns the rest of the agent's output.
func (a *langGraphAgent) wait(t *testing.T) string {
	out, err := io.ReadAll(a.out)
	if err := errors.Join(err, a.cmd.Wait()); err != nil {
		t.Fatalf("agent: %v\n%s", err, out)
	}
	return string(out)
}

// exportProofs writes a backup, an export, an audit statement and the plain proofs of the events
// that nodes signed. It returns the files that the Python verifier can read. Only a follower audits.
func (p *firstPath) exportProofs(t *testing.T, follower string) (files []string) {
	for _, kind := range []string{"approver.enroll", "approver.session", "approval.request", "approval.decide", "approval.claim"} {
		index, _, _ := strings.Cut(p.creto(t, "event", "list", "--kind", kind, "--outcome", "accepted", "-q"), "\n")
		files = append(files, p.path(kind+".creto-proof"))
		p.creto(t, "ledger", "proof", index, "--out", files[len(files)-1])
	}
	export, audit := p.path("log.creto-complete"), p.path("audit.creto-proof")
	p.creto(t, "ledger", "export", "--payloads", "--out", export)
	p.creto(t, p.asAdmin("cluster", "backup", "--out", p.path("state.creto-backup"))...)
	check(t, cluster.Eventually(t.Context(), time.Minute, "the audit", func(context.Context) error {
		cmd := exec.CommandContext(t.Context(), p.bin, p.asAdmin("ledger", "audit", "--for", export, "--out", audit, "--addr", follower)...)
		cmd.Env = p.environ()
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}))
	return append(files, export, audit)
}

func (p *firstPath) checkEvidence(t *testing.T) {
	args := []string{"verify", p.path("payment.creto-approval"), "--trust", p.path("trust.txt")}
	t.Log(p.creto(t, args...))
	var verified struct{ Approval approval.Summary }
	check(t, json.Unmarshal([]byte(p.creto(t, append(args, "-o", "jsonl")...)), &verified))
	s := verified.Approval
	if len(s.Votes) != 1 || s.Votes[0].Passkey == nil || len(s.Delegation) != 2 {
		t.Fatalf("got %+v, want one passkey vote on a delegated request", s)
	}
	vote := s.Votes[0]
	got := []string{s.Outcome, s.Action.Operation, string(s.Action.Parameters), s.Delegation[0].Name, vote.By.Name, vote.Decision, vote.Eligible[0].Group, vote.Passkey.Origin}
	want := []string{"executed", "pay", `{"amount":60000,"currency":"EUR","to":"acme"}`, "ada", "grace", "approve", "finance", p.url}
	if !slices.Equal(got, want) || vote.Passkey.Invitation == 0 {
		t.Errorf("got %q and passkey %+v, want %q and an invitation", got, vote.Passkey, want)
	}
}

// checkOtherVerifiers checks that the other offline checks accept what nodes signed for people and tokens.
func (p *firstPath) checkOtherVerifiers(t *testing.T, python string, files []string) {
	args := append(files, "--trust", p.path("trust.txt"))
	p.creto(t, slices.Concat([]string{"verify", p.path("state.creto-backup")}, args)...)
	run(t, p.pythonEnviron(), python, append([]string{"-m", "creto_verify"}, args...)...)
	p.checkReplicas(t)
}

// checkReplicas checks the invariants on the stopped nodes' data.
func (p *firstPath) checkReplicas(t *testing.T) {
	var replicas []invariants.Replica
	for _, n := range p.Nodes {
		store, err := invariants.Open(filepath.Base(n.Dir), n.Dir)
		check(t, err)
		defer store.Close()
		replicas = append(replicas, store.Replica)
	}
	_, err := invariants.Check(replicas, invariants.Promised{})
	check(t, err)
}
