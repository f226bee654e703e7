package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/compat/internal/sso"
	"github.com/creto-systems/creto/test/fakes/githost"
)

const servicesFile = `url: https://creto.test
hosts: [%[1]s]
sign_in: {issuer: "%[2]s/provider", client_id: creto, client_secret_file: oidc.secret}
admins: [ada]
proposers: [config]
prices: prices.json
providers: [{name: small, url: "%[2]s/v1", key_file: provider.key}]
roles: {auditor: [audit]}
teams:
  - name: engineering
    group: engineering
    budget: 500USD/month
    member_budget: 50USD/month
    supervision: enforce
    approvers: {groups: [leads]}
  - {name: design, group: design, own_login: true, supervision: enforce}
  - name: automation
    group: automation
    budget: 100USD/month
    sandboxes: [coder]
    workloads:
      - {name: fixer, owner: ada, issuer: "%[2]s/ci", subject: job}
      - {name: config, owner: ada, issuer: "%[2]s/ci", subject: config}
      - name: printer
        owner: ada
        issuer: "%[2]s/ci"
        subject: printer
        customers: {create: 3, budget: 20USD/month, quotas: {pages: 100/month}}
sandboxes:
  hosts: [box]
  templates:
    coder: {image: "%[5]s", memory: 512MiB, warm: 0, destinations: [git.example.com/acme], secrets: [git-token]}
  secrets:
    git-token: {file: git.token, hosts: [git.example.com], git: true, api: gitea}
  egress:
    inference_url: "%[3]s/inference/v1"
    hosts: {git.example.com: "%[6]s"}
    ca_files: [git-ca.pem]
archive: file://%[4]s/archive
backups: file://%[4]s/backups
keep_local: 2d
node:
  plain_api: true
  listen: {admin: "off"}
  time: {max_error: 100ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
  raft_log: {file_bytes: 8388608}
`

const pagePrices = `id: print
currency: EUR
effective: 1970-01-01T00:00:00Z
charges:
  - {id: pages, meter: pages, tiers: [{price: 1}]}
`

const proposal = `accounts:
  research: {type: project}
quotas:
  - {account: research, meter: pages, period: day, limit: %d}
`

// makeSetupCluster writes a cluster from "creto setup" with its recovery file, state, archive and
// sandbox host, and the work of levels 6 to 8. That work follows the last full backup, so only the log
// of continuous backups has it.
func (m *maker) makeSetupCluster() {
	mocks := must(mock.Start(m.ctx))
	defer mocks.Close()

	dir := filepath.Join(m.work, "site")
	for _, name := range []string{"backups", "evidence", "proposed"} {
		check(os.MkdirAll(filepath.Join(dir, name), 0o700))
	}
	s := &site{maker: m, dir: dir, nodeDir: filepath.Join(dir, "cluster/node1")}
	s.about.Vars["DIR"] = dir
	git := startGitHost(filepath.Join(dir, "..", "git"))
	defer git.Close()
	image := serveGitImage(filepath.Dir(dir))
	for name, text := range map[string]string{
		"creto.yaml":   fmt.Sprintf(servicesFile, mock.Host, mock.URL, mock.HostAPI, dir, image, git.Listener.Addr()),
		"prices.json":  setupPrices,
		"print.yaml":   pagePrices,
		"passphrase":   "compatibility",
		"oidc.secret":  "client-secret",
		"provider.key": "provider-key",
		"git.token":    githost.Token,
		"git-ca.pem":   git.certificate(),
	} {
		s.write(name, text)
	}
	s.run("", "setup creto.yaml") // make.sh dates the genesis an hour before the clock
	s.clock.Advance(time.Until(time.Date(2024, 2, 28, 10, 0, 0, 0, time.UTC)))
	must(datadir.RenewSVID(filepath.Join(s.nodeDir, "ca"), filepath.Join(s.nodeDir, "svid"), 0, time.Now()))

	stop := s.startWithGateway()
	invitation := regexp.MustCompile(`https://\S+#\S+`).FindString(s.run("", "setup creto.yaml --yes"))
	s.person("ada").Accept(invitation)
	s.run("", "setup creto.yaml --export keys")
	s.run("authority", "meter define pages --unit page")
	s.run("", "setup creto.yaml --yes") // the workloads need their owner
	s.archiveEvent()
	s.subscribe()
	stop()

	s.clock.Advance(72 * time.Hour)
	stop = s.startWithGateway()
	s.awaitOutput("retention show", `"removed_from_nodes": "?[1-9]`)
	stopHost := s.startSandboxHost()
	s.run("", "setup creto.yaml --yes") // deletes its copy of the host's directory
	// Setup asks for a full backup after a change.
	s.write("creto.yaml", strings.Replace(string(s.readFile("creto.yaml")), "100USD", "200USD", 1))
	s.run("", "setup creto.yaml --yes")

	s.teamWork()
	s.meterCustomers()
	s.run("authority", "invoice run --period 2024-02 --customer Acme --issue --out evidence")
	s.deliverRun(git)
	s.changeRequests()
	s.escape()
	s.teamsEvidence()
	s.servicesEvidence()
	s.servicesOutputs()
	stopHost()
	s.endLog()
	log.Print(s.run("", "setup creto.yaml --test-restore"))
	stop()

	// The local backups and the host's images would only add to the size.
	unwanted := must(filepath.Glob(filepath.Join(s.nodeDir, "backups/*/*")))
	for _, name := range []string{"keys", "home", "config.jwt", "box/local/images"} {
		unwanted = append(unwanted, filepath.Join(dir, name))
	}
	for _, path := range unwanted {
		check(os.RemoveAll(path))
	}
	s.finish(dir, s.nodeDir, s.clock.Now())
}

func (s *site) write(name, text string) {
	check(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

func (s *site) readFile(name string) []byte { return must(os.ReadFile(filepath.Join(s.dir, name))) }

func (s *site) expand(line string) string {
	return os.Expand(line, func(name string) string { return s.about.Vars[name] })
}

func (s *site) workloadToken(subject string) string {
	return s.person(subject).Exchange(sso.Provider(mock.URL + "/ci"))
}

// printPages has the workload record a customer's pages under an idempotency key.
func (s *site) printPages(id, customer string, pages int) {
	body := fmt.Sprintf(`{"usage":[{"id":%q,"external_customer":%q,"quantities":[{"meter":"pages","n":%d}]}]}`, id, customer, pages)
	_, answer := send("POST", mock.HostAPI+"/v1/tenants/-/usage", s.workloadToken("printer"), body)
	if !strings.Contains(string(answer), `"outcome":"accepted"`) {
		log.Panicf("usage of %s: %s", customer, answer)
	}
}

// subscribe makes the workload's first customer a billing customer. Its periods begin on the 28th,
// so each lies in two calendar months.
func (s *site) subscribe() {
	book := s.run("authority", "price publish print.yaml --as keys/authority/authority.key -q")
	admin := s.person("ada")
	admin.SignIn()
	admin.Confirm("/prices/"+book+"/approve", url.Values{})
	s.run("authority", "plan set basic --currency EUR --fee base=10 --included pages=100 --book print")
	s.printPages("trial", "acme", 5)
	s.run("authority", "customer create customer:acme --name Acme --currency EUR")
	s.about.Vars["SUBSCRIPTION"] = s.run("authority", "subscription create Acme basic -q")
	s.printPages("february", "acme", 30)
}

// meterCustomers records March's usage of two of the three customers that the workload may have. The
// second gets a limit of its own, and makes a model call.
func (s *site) meterCustomers() {
	s.printPages("march", "acme", 20)
	s.printPages("globex", "globex", 7)
	s.run("authority", "quota set customer:globex pages 10 --period month")

	req := must(http.NewRequest("POST", mock.HostAPI+"/inference/v1/chat/completions", strings.NewReader(modelRequest)))
	req.Header.Set("Authorization", "Bearer "+s.workloadToken("printer"))
	req.Header.Set("Creto-Customer", "globex")
	resp := must(http.DefaultClient.Do(req))
	defer resp.Body.Close()
	answer := must(io.ReadAll(resp.Body))
	if resp.StatusCode != http.StatusOK {
		log.Panicf("a customer's model call: %s: %s", resp.Status, answer)
	}
	s.about.Vars["CUSTOMER_CALL"] = resp.Header.Get("Creto-Call-Id")
	s.awaitOutput("budget get customer:globex", `"spent": "0.04"`)
}

// deliverRun has the workload start a run with a budget. It calls a model and commits a change. The
// node pushes that and opens a pull request.
func (s *site) deliverRun(git *gitHost) {
	const script = `curl -sSf "$OPENAI_BASE_URL/chat/completions" -H "Authorization: Bearer $OPENAI_API_KEY" --json "$0"
echo fixed >status
git commit -qam "Fix the status"`
	run := s.withToken(s.workloadToken("job"), "run", "--sandbox", "coder", "--secret", "git-token", "--repo", repositoryURL,
		"--pull-request", "--budget", "5USD", "--evidence", "evidence/delivered.creto-run", "-o", "json", "--", "sh", "-ec", script, modelRequest)
	var result struct {
		Claim       json.Number
		Branch      string
		PullRequest string `json:"pull_request"`
	}
	check(json.Unmarshal(must(run.Output()), &result))
	if got := git.run("show", result.Branch+":status"); got != "fixed" || result.PullRequest != pullRequestURL {
		log.Panicf("the run was not delivered: %+v, with the status %q", result, got)
	}
	s.about.Vars["DELIVERED"] = result.Claim.String()
	s.about.Vars["BRANCH"] = result.Branch
	s.about.Vars["PULL_REQUEST"] = result.PullRequest
}

// changeRequests has the proposer send two limits. The admin confirms the first. The second waits.
func (s *site) changeRequests() {
	vars := s.about.Vars
	vars["CONFIRMED_CHANGE"] = s.propose(40)
	admin := s.person("ada")
	admin.SignIn()
	admin.Confirm("/requests/"+vars["CONFIRMED_CHANGE"]+"/confirm", url.Values{})
	vars["OPEN_CHANGE"] = s.propose(80)
}

// propose applies a file with the proposer's identity, and returns the change request.
func (s *site) propose(limit int) string {
	s.write("proposed/quotas.yaml", fmt.Sprintf(proposal, limit))
	s.write("config.jwt", must(sso.Provider(mock.URL+"/ci").Sign("https://creto.test", map[string]any{"sub": "config"})))
	apply := s.withToken("", "apply", "-f", "proposed", "--no-wait", "-o", "json")
	apply.Env = append(apply.Env, "CRETO_API_URL="+mock.HostAPI, "CRETO_IDENTITY_TOKEN_FILE=config.jwt",
		"CRETO_TENANT="+s.config().Inference.Tenant.String())
	output := must(apply.Output())
	log.Printf("apply: %s", output)
	return string(regexp.MustCompile(`"change_request": "?(\d+)`).FindSubmatch(output)[1])
}

// servicesEvidence writes the evidence of levels 7 and 8, and adds its verdicts to those of teamsEvidence.
func (s *site) servicesEvidence() {
	s.run("authority", "audit controls --out evidence/controls")
	s.writeVersion1Record("evidence/controls-v1")
	s.run("authority", s.expand("inference proof $CUSTOMER_CALL --out evidence/customer.creto-call"))
	var verdicts []any
	for _, earlier := range readJSON[[]json.RawMessage](filepath.Join(s.out, "verdicts.json")) {
		verdicts = append(verdicts, earlier)
	}
	for _, c := range []struct{ command, file string }{
		{"verify evidence/controls", "evidence/controls/approvals.csv"},
		{"verify evidence/controls-v1", "evidence/controls-v1/approvals.csv"},
		{"verify evidence/customer.creto-call", "evidence/customer.creto-call"},
		{"verify evidence/delivered.creto-run", "evidence/delivered.creto-run"},
		{"invoice verify evidence/INV-000001.json", "evidence/INV-000001.creto-invoice"},
	} {
		line := c.command + " --trust cluster/trust.txt"
		output := json.RawMessage(s.run("", line+" -o json"))
		verdicts = append(verdicts, map[string]any{"command": line, "file": c.file, "exit": 0, "output": output})
	}
	s.json("verdicts.json", verdicts)
}

func readJSON[T any](path string) (v T) {
	check(json.Unmarshal(must(os.ReadFile(path)), &v))
	return v
}

// servicesOutputs records what read commands print about the work of level 7.
func (s *site) servicesOutputs() {
	outputs := map[string]json.RawMessage{}
	for _, line := range []string{
		"quota get customer:acme --meter pages", "quota get customer:globex --meter pages", "budget get customer:globex",
		"quota get research --meter pages", "subscription list --customer Acme", "invoice list INV-000001", "sandbox show $DELIVERED",
	} {
		outputs[line] = json.RawMessage(s.run("authority", s.expand(line)+" -o json"))
	}
	s.json("outputs.json", outputs)
}
