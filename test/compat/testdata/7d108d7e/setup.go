package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node"
	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/cmd/creto/node/timekeeper"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/compat/internal/sso"
)

const setupFile = `url: https://creto.test
hosts: [%s]
sign_in: {issuer: %q, client_id: creto, client_secret_file: oidc.secret}
admins: [ada]
prices: prices.json
providers: [{name: small, url: %q, key_file: provider.key}]
mcp_servers: [{name: wiki, url: %q, auth: oauth}]
teams:
  - {name: engineering, group: engineering, budget: 500USD/month, member_budget: 50USD/month}
  - {name: support, group: support, budget: 100USD/month, supervision: enforce}
archive: file://%s/archive
keep_local: 2d
node:
  plain_api: true
  listen: {admin: "off"}
  time: {max_error: 100ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
  raft_log: {file_bytes: 8388608}
`

const setupPrices = `{"small": {"litellm_provider": "openai", "mode": "chat", "max_input_tokens": 8000,
  "input_cost_per_token": 0.001, "output_cost_per_token": 0.002}}
`

// site is an operator's directory.
type site struct {
	*maker
	dir, nodeDir string
	clock        timekeeper.TestClock
}

// makeSetupCluster writes a cluster from "creto setup" with its recovery file, state, backup and
// archive. An admin has a passkey, a person has signed in, and one event has left the node.
func makeSetupCluster(ctx context.Context, out string) {
	dir := filepath.Join(out, "..", "..", "site")
	check(errors.Join(os.Mkdir(out, 0o755), os.Mkdir(dir, 0o700)))
	s := &site{maker: &maker{ctx: ctx, out: out, bin: os.Getenv("CRETO_BIN")}, dir: dir, nodeDir: filepath.Join(dir, "cluster/node1")}
	vars := map[string]string{"DIR": dir}
	s.about.Release, s.about.Vars = "7d108d7e/setup", vars
	for name, text := range map[string]string{
		"creto.yaml":   fmt.Sprintf(setupFile, mock.Host, mock.Issuer, mock.ModelURL, mock.MCPURL, dir),
		"prices.json":  setupPrices,
		"passphrase":   "compatibility",
		"oidc.secret":  "client-secret",
		"provider.key": "provider-key",
	} {
		check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	s.run("", "setup creto.yaml") // make.sh dates the genesis an hour before the clock
	s.clock.Advance(time.Until(time.Date(2024, 2, 28, 10, 0, 0, 0, time.UTC)))
	must(datadir.RenewSVID(filepath.Join(s.nodeDir, "ca"), filepath.Join(s.nodeDir, "svid"), 0, time.Now()))

	stop := s.start()
	invitation := regexp.MustCompile(`https://\S+#\S+`).FindString(s.run("", "setup creto.yaml --yes"))
	tenant := s.config().Inference.Tenant
	sso.NewBrowser("ada", mock.HostAPI, tenant, check).Accept(invitation)
	vars["EVE"] = sso.NewBrowser("eve", mock.HostAPI, tenant, check).Login().Creto.Person
	s.run("", "setup creto.yaml --export keys")
	var bot struct{ Token string }
	check(json.Unmarshal([]byte(s.run("authority", "agent create bot --as ada --account engineering --scope usage -o json")), &bot))
	// The CLI would date the event by the wall clock, which keep_local does not allow.
	send("POST", mock.HostAPI+"/v1/tenants/-/usage", bot.Token, `{"usage":[{"id":"first","quantities":[{"meter":"tokens","n":900}]}]}`)
	vars["ARCHIVED"] = s.run("authority", "event list --kind usage --limit 1 -q")
	s.run("authority", "ledger archive")
	stop()

	s.clock.Advance(72 * time.Hour)
	stop = s.start()
	evicted := regexp.MustCompile(`"removed_from_nodes": "?[1-9]`)
	eventually("the eviction", func() bool {
		time.Sleep(time.Second)
		return evicted.MatchString(s.run("authority", "retention show -o json"))
	})
	s.run("admin", "cluster backup --out state.creto-backup --keyring state.creto-keyring")
	stop()

	// The scheduled backups would only add to the size.
	unwanted := must(filepath.Glob(filepath.Join(s.nodeDir, "backups/*/*")))
	for _, path := range append(unwanted, filepath.Join(dir, "keys"), filepath.Join(dir, "home")) {
		check(os.RemoveAll(path))
	}
	s.finish(dir, s.nodeDir, s.clock.Now())
}

func (s *site) config() *datadir.Config {
	return must(datadir.LoadConfig(filepath.Join(s.nodeDir, datadir.ConfigFile)))
}

// start runs the node in this process, because "creto server" would use the wall clock.
func (s *site) start() (stop func()) {
	server := must(node.New(*s.config(), node.Options{Clock: &s.clock}))
	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan error)
	go func() { done <- server.Run(ctx) }()
	<-server.Ready()
	return func() {
		cancel()
		check(errors.Join(<-done, server.Close()))
	}
}

// run runs a command of the released binary, with the exported keys of a role unless it is empty.
func (s *site) run(role, line string) string {
	log.Print("creto ", line)
	cmd := exec.CommandContext(s.ctx, s.bin, strings.Fields(line)...)
	cmd.Dir, cmd.Stderr = s.dir, os.Stderr
	cmd.Env = []string{"HOME=" + filepath.Join(s.dir, "home"), "TZ=UTC", "CRETO_PASSPHRASE_FILE=passphrase"}
	if role != "" {
		cmd.Env = append(cmd.Env, "CRETO_CONFIG=keys/"+role+"/config.yaml")
	}
	return strings.TrimSpace(string(must(cmd.Output())))
}
