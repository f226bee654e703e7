package gateway

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

const (
	asAuthority = " --as tenant/authority.key"
	removalRule = `@id("rm") @oversight("manager")
forbid (principal, action == Action::"tool.Bash", resource) when { context.parsed.programs.contains("rm") };`
	managerChain = `- {name: manager, steps: [{eligible: [ada], approve: 1, timeout: 1h}]}`
)

// archivedMonth is a month of one agent's work.
type archivedMonth struct {
	*scenario
	store    *archiveStore
	provider *provider.Server
	gateway  *gateway
	agent    *agent
	start    time.Time
	bill     []string // the provider's file

	call, report, tool, approval string // indexes of the month's first events
}

func TestArchivedMonth(t *testing.T) {
	lane.Long(t)
	if !lane.Offline(t) {
		return
	}
	m := startArchivedMonth(t)
	m.call, m.report, m.tool, m.approval = m.work(0)
	m.archiveThroughFollower()

	t.Log("the leader dies after it has uploaded a part, and before it records the segment")
	m.store.holdNext.Store(true)
	m.work(9)
	m.advanceTo(m.start.AddDate(0, 0, 10))
	waitFor(t, "an upload", m.store.held.Load)
	m.killNodes(t, theLeader)()
	m.alignClocks()
	m.archiveThroughFollower()

	t.Log("work continues while the bucket is down")
	m.store.Stop()
	m.work(19)
	m.advanceTo(m.start.AddDate(0, 0, 20))
	m.awaitFailing(1)
	m.work(21)
	m.store.Start(t)
	m.advanceTo(m.start.AddDate(0, 1, 0).Add(2 * time.Hour))
	m.awaitFailing(0)

	month, next := m.start.Format("2006-01"), m.start.AddDate(0, 1, 0).Format("2006-01")
	period := " --from " + month + "-01 --to " + next + "-01"
	writeFile(t, m.path("bill.csv"), strings.Join(m.bill, "\n"))
	m.creto("inference reconcile bill.csv --time-zone UTC" + period)
	m.creto("invoice run --issue --out invoices --period " + month + asAuthority)
	totals := []string{"usage query --group-by meter" + period, "usage cost" + period, "usage cost --group-by model" + period}
	history := []string{
		"usage statement " + month, "inference reconcile bill.csv --time-zone UTC -o json" + period,
		"agent timeline " + m.agent.name + " -o csv" + period, "event list --limit 0 -o jsonl" + period,
		"event list --kind usage -o jsonl" + period, "approval show " + m.approval,
	}
	wantTotals, wantHistory, wantEvidence := m.outputs(totals), m.outputs(history), m.evidence("before", period)
	end := m.archiveThroughFollower()

	t.Log("the month leaves the nodes")
	for _, node := range m.cluster.Nodes {
		path := filepath.Join(node.Dir, datadir.ConfigFile)
		writeFile(t, path, string(readFiles(t, path))+"keep_local: 48h\n")
	}
	m.restartNodes()
	m.advanceTo(m.start.AddDate(0, 1, 4))
	waitFor(t, "eviction", func() bool { return m.archiveStatus().GetEvictedToIndex() >= end })
	if m.archiveStatus().GetEvicted() == 0 {
		t.Fatal("no event has left the nodes")
	}
	m.awaitRollups(m.restartNodes())
	m.store.downloads.Store(0)
	m.awaitRollups(m.restartNodes(withoutAuditState))
	equal(t, "parts that starting nodes download", m.store.downloads.Load(), 0)

	t.Log("without the bucket, only reads of old events fail")
	for day, stop := range []func(){func() { m.store.hang.Store(true) }, func() { m.store.hang.Store(false); m.store.Stop() }} {
		stop()
		m.work(m.start.AddDate(0, 1, -1).Day() + 5 + day)
		m.checkBudget()
		m.same("totals without the bucket", wantTotals, m.outputs(totals))
	}
	for _, command := range []string{"event get " + m.report, "ledger proof " + m.report, "inference proof " + m.call, history[2], history[3], "usage reverse --reason twice " + m.report + asAuthority} {
		began := time.Now()
		if _, err := m.try(t.Context(), strings.Fields(command)...); err == nil || !strings.Contains(err.Error(), "cannot read the archive") {
			t.Errorf("%s: got %v, want an error about the archive", command, err)
		}
		t.Logf("%s failed after %s", command, time.Since(began))
	}
	_, err := cluster.Get(t.Context(), "http://"+m.cluster.Nodes[0].Read+"/t/"+m.id.String()+"/tile/entries/000.p/"+fmt.Sprint(min(end, 255)), m.readToken())
	if err == nil || !strings.Contains(err.Error(), http.StatusText(http.StatusServiceUnavailable)) {
		t.Errorf("entry bundle: got %v, want status 503", err)
	}

	t.Log("the archive gives the same answers")
	m.store.Start(t)
	m.store.downloads.Store(0)
	m.same("history", wantHistory, m.outputs(history))
	m.same("evidence", wantEvidence, m.evidence("after", period))
	if m.store.downloads.Load() == 0 {
		t.Error("the answers did not come from the bucket")
	}
	m.creto("token create --role auditor --out auditor.token")
	auditor := *m.tenant
	auditor.env = append(slices.DeleteFunc(slices.Clone(m.env), func(v string) bool {
		return strings.HasPrefix(v, "CRETO_AUTHORITY=") || strings.HasPrefix(v, "CRETO_CERT=") || strings.HasPrefix(v, "CRETO_KEY=")
	}), "CRETO_TOKEN_FILE=auditor.token")
	auditor.run(t, strings.Fields("audit pack --out pack"+period)...)
	if _, err := auditor.try(t.Context(), "ledger", "archive"); !strings.Contains(fmt.Sprint(err), "event.submit") {
		t.Errorf("got %v, want an auditor to be refused", err)
	}
	t.Log(m.verifyOffline("pack"))

	t.Log("a correction of the month is refunded on the next invoice")
	m.creto("usage reverse --reason twice " + m.report + asAuthority)
	m.advanceTo(m.start.AddDate(0, 2, 0).Add(2 * time.Hour))
	m.creto("invoice run --issue --out invoices --period " + next + asAuthority)
	// The report had 100,000 input tokens at 3 USD per million.
	if out := m.creto("invoice show invoices/INV-000002.json"); !strings.Contains(out, "-0.30  reversed usage of INV-000001") {
		t.Errorf("got %s, want a refund of 0.30 USD", out)
	}
	m.offline("invoice verify invoices/INV-000002.json --trust trust.txt")
	equal(t, "the statement after the correction", m.creto(history[0]), wantHistory[history[0]])

	m.archiveThroughFollower()
	m.store.copyTo(t, m.path("copy"))
	t.Log(m.verifyOffline("copy"))
	checkNoSecrets(t, m.path("copy"))
	must(t, m.cluster.Settle(t.Context())) // the nodes have the same state
	must(t, m.cluster.Stop())
}

func startArchivedMonth(t *testing.T) *archivedMonth {
	m := &archivedMonth{store: startArchiveStore(t), bill: []string{"request_id,time,model,input_tokens,output_tokens,cost"}}
	m.scenario = startTenantWith(t, cluster.Options{Edit: func(c *datadir.Config) { c.Archive = m.store.url }}).newScenario(t)
	t.Cleanup(func() {
		for _, node := range m.cluster.Nodes {
			if log := readFiles(t, node.Log); t.Failed() {
				t.Logf("%s ends with:\n%s", node.Log, log[max(0, len(log)-3000):])
			}
		}
	})
	// The test can move the clock beyond the expiry of the tenant's first token.
	m.creto("token create --role tenant-admin --ttl 8760h --out year.token")
	must(t, os.Rename(m.path("year.token"), m.path("tenant/read-token")))
	must(t, m.client.Close())
	var err error
	m.client, err = creto.Dial(t.Context(), creto.Options{Addrs: m.cluster.Addrs(), CA: m.cluster.Init.AdminSVID.Bundle, Token: m.readToken()})
	must(t, err)
	now := time.Now().UTC().AddDate(0, 0, 2)
	m.start = time.Date(now.Year(), now.Month()+1, 1, 0, 0, 0, 0, time.UTC)
	m.advanceTo(m.start.Add(-time.Hour))
	writeFile(t, m.path("soft.cedar"), removalRule)
	writeFile(t, m.path("chains.yaml"), managerChain)
	m.creto("identity create --type human --name ada --plain")
	m.creto("role set ada approver")
	m.creto("policy publish --hard hard.cedar --soft soft.cedar --chains chains.yaml" + asAuthority)
	m.creto("customer create --currency USD " + m.team.String())
	m.env = append(m.env, "CRETO_TRUST=trust.txt")
	m.creto("ledger trust --out trust.txt")
	m.agent = m.newAgent(dollar, "--supervised")
	m.provider, m.gateway = m.basic()
	return m
}

func (m *archivedMonth) creto(command string) string {
	m.t.Helper()
	return m.run(m.t, strings.Fields(command)...)
}

// offline runs a command without the means to reach the cluster.
func (m *archivedMonth) offline(command string) string {
	m.t.Helper()
	alone := tenant{bin: m.bin, dir: m.dir, env: []string{"HOME=" + m.t.TempDir()}}
	return alone.run(m.t, strings.Fields(command)...)
}

func (m *archivedMonth) verifyOffline(path string) string {
	m.t.Helper()
	return m.offline("verify --trust trust.txt " + path)
}

func (m *archivedMonth) readToken() string {
	return strings.TrimSpace(string(readFiles(m.t, m.path("tenant/read-token"))))
}

// advanceTo moves the clock to an hour of a later day.
func (m *archivedMonth) advanceTo(at time.Time) {
	m.t.Helper()
	m.creto("dev clock advance " + at.Format(time.DateOnly))
	if hours := at.Hour(); hours > 0 {
		m.creto(fmt.Sprintf("dev clock advance %dh", hours))
	}
}

// alignClocks gives restarted nodes the test clock of the others.
func (m *archivedMonth) alignClocks() {
	m.t.Helper()
	expect.Eventually(m.t, "aligned clocks", func() error {
		_, err := m.try(m.t.Context(), "dev", "clock", "advance", "1s")
		return err
	})
}

// work records a model call, a usage report, an allowed tool call and an approved one on a day
// of the month, counted from 0, and returns their indexes.
func (m *archivedMonth) work(day int) (call, report, tool, approval string) {
	m.t.Helper()
	at := m.start.AddDate(0, 0, day).Add(10 * time.Hour)
	m.advanceTo(at)
	call = fmt.Sprint(m.gateway.succeed(m.agent, request{script: fmt.Sprint("input=20 output=", 1+day)}).callID())
	c := lastCall(m.provider)
	m.bill = append(m.bill, fmt.Sprintf("%s,%s,%s,%d,%d,%s", c.RequestID, at.Format(time.RFC3339), c.Model, c.Tokens.Input, c.Tokens.Output, provider.Dollars(c.Cost)))
	waitFor(m.t, "the settlement", func() bool { return len(m.openCalls()) == 0 })
	report = m.creto(fmt.Sprintf("usage add %s=100000 --dim model=%s --account %s -q", kind.TokensInput, provider.Large, m.team) + asAuthority)
	tool = fmt.Sprint(m.allowTool(m.agent, rand.Text(), "").Index)
	as := " --agent " + m.agent.name
	approval = m.creto(fmt.Sprintf(`approval request tool.Bash account:%s --params {"command":"rm\u0020%d"} -q`, m.agent.account, day) + as)
	m.creto("approval approve --as ada --yes " + approval)
	token := m.creto("approval claim -q " + approval + as)
	m.creto("approval report --result executed --token=" + token + " " + approval + as)
	return call, report, tool, approval
}

// checkBudget compares the agent's spending with the provider's bill.
func (m *archivedMonth) checkBudget() {
	m.t.Helper()
	charged, _, _ := m.budget(m.agent.account, "total")
	equal(m.t, "charged", charged, m.provider.Bill().Total)
	m.creto("budget get " + m.team.String())
}

// archiveThroughFollower archives everything, and returns the archive's size.
func (m *archivedMonth) archiveThroughFollower() uint64 {
	m.t.Helper()
	leader, err := m.cluster.Leader(m.t.Context())
	must(m.t, err)
	printed := m.creto("ledger archive -q --addr " + m.cluster.Nodes[(leader+1)%3].GRPC)
	status := m.archiveStatus()
	if printed == "0" || status.GetWaitingNs() != 0 {
		m.t.Fatalf("got %s and %v, want no event that waits for the archive", printed, status)
	}
	return status.GetToIndex()
}

func (m *archivedMonth) archiveStatus() *cretov1.TenantArchive {
	m.t.Helper()
	r, err := cretov1.NewRetentionServiceClient(m.client).GetRetention(m.t.Context(), &cretov1.GetRetentionRequest{Tenant: m.id[:]})
	must(m.t, err)
	return r.GetArchive()
}

func (m *archivedMonth) awaitFailing(want int) {
	m.t.Helper()
	waitFor(m.t, fmt.Sprint("creto_archive_failing ", want), func() bool {
		leader, err := m.cluster.Leader(m.t.Context())
		if err != nil {
			return false
		}
		metrics, _ := cluster.Get(m.t.Context(), "http://"+m.cluster.Nodes[leader].Metrics+"/metrics", "")
		return bytes.Contains(metrics, fmt.Appendf(nil, "\ncreto_archive_failing %d\n", want))
	})
}

// withoutAuditState makes a node audit signatures from the first epoch on, as a new member does.
func withoutAuditState(t *testing.T, node *cluster.Node) {
	must(t, os.RemoveAll(filepath.Join(node.Dir, datadir.LocalDir, "audit.cbor")))
}

// restartNodes restarts one node after another, so that the test clock survives. It returns the
// sizes of their logs.
func (m *archivedMonth) restartNodes(whileStopped ...func(*testing.T, *cluster.Node)) (logged []int) {
	m.t.Helper()
	for i, node := range m.cluster.Nodes {
		code, err := m.cluster.Terminate(i)
		must(m.t, err)
		equal(m.t, "exit code", code, 0)
		for _, change := range whileStopped {
			change(m.t, node)
		}
		logged = append(logged, len(readFiles(m.t, node.Log)))
		must(m.t, m.cluster.StartNode(i))
		must(m.t, m.cluster.WaitReady(m.t.Context()))
		m.alignClocks()
	}
	return logged
}

func (m *archivedMonth) awaitRollups(logged []int) {
	m.t.Helper()
	for i, node := range m.cluster.Nodes {
		waitFor(m.t, "the cost rollups", func() bool {
			return bytes.Contains(readFiles(m.t, node.Log)[logged[i]:], []byte("cost rollups are built"))
		})
	}
}

func (m *archivedMonth) outputs(commands []string) map[string]string {
	m.t.Helper()
	out := make(map[string]string)
	for _, command := range commands {
		if out[command] = m.creto(command); strings.Count(out[command], "\n") == 0 {
			m.t.Errorf("%s: got %q, want several lines", command, out[command])
		}
	}
	return out
}

// checkpointLine matches the lines of a report that depend on when the evidence was fetched.
var checkpointLine = regexp.MustCompile(`(?m)^.*\b(spine|checkpoint|cosigner|bytes)\b.*$`)

// evidence downloads the month's evidence to a directory, and returns what it shows offline.
func (m *archivedMonth) evidence(dir, period string) map[string]string {
	m.t.Helper()
	must(m.t, os.Mkdir(m.path(dir), 0o700))
	out := make(map[string]string)
	for i, command := range []string{
		"ledger proof " + m.report, "inference proof " + m.call, "approval evidence " + m.approval, "approval evidence " + m.tool,
		"audit population model-calls" + period, "audit population approvals" + period,
	} {
		path := fmt.Sprint(dir, "/", i)
		m.creto(command + " --out " + path)
		if out[command] = strings.ReplaceAll(m.verifyOffline(path), path, "FILE"); strings.HasPrefix(command, "audit") {
			out[command] = string(readFiles(m.t, m.path(path+"/population.csv")))
		}
		out[command] = checkpointLine.ReplaceAllString(out[command], "")
	}
	m.creto("invoice download INV-000001 --out " + dir)
	m.offline("invoice verify --trust trust.txt " + dir + "/INV-000001.json")
	out["invoice"] = string(readFiles(m.t, m.path(dir+"/INV-000001.json")))
	return out
}

func (m *archivedMonth) same(what string, want, got map[string]string) {
	m.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		m.t.Errorf("%s (-before +after eviction):\n%s", what, diff)
	}
}
