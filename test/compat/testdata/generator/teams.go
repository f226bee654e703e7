package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	inference "github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/gateway/embedded"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/compat/internal/mock"
	"github.com/creto-systems/creto/test/compat/internal/sso"
)

const modelRequest = `{"model":"small","max_tokens":100,"messages":[{"role":"user","content":"hello"}]}`

// startWithGateway runs the node and its gateway in this process, on the site's clock.
func (s *site) startWithGateway() (stop func()) {
	accounting.FixtureClock = s.clock.Now // make.sh adds this variable
	cfg := s.config()
	c := cfg.Inference
	at := inference.Node{Tenant: c.Tenant, KeyFile: cfg.Path(c.KeyFile), DataDir: cfg.Path(datadir.GatewayDir)}
	gateway := embedded.New(cfg.Path(c.Config), at, slog.Default())
	server := must(server.New(*cfg, server.Options{Clock: &s.clock, Inference: gateway}))
	ctx, cancel := context.WithCancel(s.ctx)
	go gateway.Run(ctx)
	done := make(chan error)
	go func() { done <- server.Run(ctx) }()
	<-server.Ready()
	return func() {
		cancel()
		check(errors.Join(<-done, server.Close()))
		<-gateway.Done()
	}
}

func (s *site) person(name string) *sso.Browser {
	return sso.NewBrowser(name, mock.HostAPI, s.config().Inference.Tenant, check)
}

// awaitOutput repeats a command of the authority until its JSON output matches a pattern.
func (s *site) awaitOutput(line, pattern string) {
	eventually(line, func() bool {
		time.Sleep(time.Second)
		return regexp.MustCompile(pattern).MatchString(s.run("authority", line+" -o json"))
	})
}

// withToken returns a command of the released binary that has only a token and the cluster's URL.
func (s *site) withToken(token string, args ...string) *exec.Cmd {
	log.Print("creto ", args)
	cmd := exec.CommandContext(s.ctx, s.bin, args...)
	cmd.Dir = s.dir
	cmd.Stderr = os.Stderr
	cmd.Env = []string{"HOME=" + filepath.Join(s.dir, "home"), "TZ=UTC", "CRETO_ADDR=" + mock.HostAPI, "CRETO_TOKEN=" + token}
	return cmd
}

// archiveEvent records usage through the API, because the CLI would date it by the wall clock.
func (s *site) archiveEvent() {
	var bot struct{ Token string }
	check(json.Unmarshal([]byte(s.run("authority", "agent create bot --as ada --account engineering --scope usage -o json")), &bot))
	send("POST", mock.HostAPI+"/v1/tenants/-/usage", bot.Token, `{"usage":[{"id":"first","quantities":[{"meter":"tokens","n":900}]}]}`)
	s.about.Vars["ARCHIVED"] = s.run("authority", "event list --kind usage --limit 1 -q")
	s.run("authority", "ledger archive")
}

// startSandboxHost runs a node on gVisor, in a copy of the directory that setup wrote.
func (s *site) startSandboxHost() (stop func()) {
	dir := filepath.Join(s.dir, "box")
	check(exec.Command("cp", "-a", filepath.Join(s.dir, "cluster/sandbox/box"), dir).Run())
	host := exec.Command(s.bin, "sandbox-node", "--dir", dir, "--config", filepath.Join(dir, "sandbox.yaml"))
	host.Stderr = os.Stderr
	host.Env = []string{"HOME=" + filepath.Join(s.dir, "home"), "PATH=" + os.Getenv("PATH"), "CRETO_TENANT=" + s.config().Inference.Tenant.String()}
	check(host.Start())
	s.awaitOutput("sandbox template list", `"nodes": "?1`)
	return func() { check(errors.Join(host.Process.Signal(syscall.SIGTERM), host.Wait())) }
}

// teamWork has lee, who is in no team, approve eve's force-push, and tom that of sam, who has a seat.
// The workload then makes a model call inside a run.
func (s *site) teamWork() {
	vars := s.about.Vars
	eve, sam := s.person("eve").Login(), s.person("sam").Login()
	vars["EVE"] = eve.Creto.Person
	vars["SAM"] = sam.Creto.Person
	vars["PUSH"] = s.forcePush(eve.Token, "lee")
	vars["SEAT_PUSH"] = s.forcePush(sam.Token, "tom")
	header, _ := send("POST", mock.HostAPI+"/inference/v1/chat/completions", eve.Token, modelRequest)
	vars["CALL"] = header.Get("Creto-Call-Id")
	s.person("una").SignIn()

	const script = `curl -sSf "$OPENAI_BASE_URL/chat/completions" -H "Authorization: Bearer $OPENAI_API_KEY" --json "$0"`
	job := s.person("job").Exchange(sso.Provider(mock.URL + "/ci"))
	run := s.withToken(job, "run", "--sandbox", "coder", "--evidence", "evidence/job.creto-run", "-o", "json", "--", "sh", "-c", script, modelRequest)
	var result struct{ Claim json.Number }
	check(json.Unmarshal(must(run.Output()), &result))
	vars["RUN"] = result.Claim.String()
}

// forcePush has the hook hold a force-push until the approver has decided, and returns the request.
func (s *site) forcePush(token, approver string) string {
	browser := s.person(approver)
	browser.SignIn()
	hook := func(event string) string {
		cmd := s.withToken(token, "hook", "claude", "--wait", "0s")
		cmd.Stdin = strings.NewReader(`{"hook_event_name":"` + event + `","session_id":"s1","tool_use_id":"toolu_1",
			"tool_name":"Bash","tool_input":{"command":"git push --force"}}`)
		cmd.Stderr = nil
		out, err := cmd.CombinedOutput()
		log.Printf("hook: %v: %s", err, out)
		return string(out)
	}
	request := regexp.MustCompile(`Approval request (\d+) is pending`).FindStringSubmatch(hook("PreToolUse"))[1]
	browser.ApproveWithSession(request)
	hook("PreToolUse")
	hook("PostToolUse")
	s.awaitOutput("approval show "+request, `"state": "executed"`)
	return request
}

// teamsEvidence writes the evidence files, and records the release's verdicts.
func (s *site) teamsEvidence() {
	var verdicts []map[string]any
	for _, c := range []struct{ export, path, part string }{
		{path: "evidence/job.creto-run"},
		{export: "sandbox evidence $RUN", path: "evidence/job.creto-sandbox"},
		{export: "approval evidence $PUSH", path: "evidence/push.creto-approval"},
		{export: "approval evidence $SEAT_PUSH", path: "evidence/seat.creto-approval"},
		{export: "inference proof $CALL", path: "evidence/eve.creto-call"},
		{export: "audit pack", path: "evidence/pack", part: "/index.html"},
	} {
		if c.export != "" {
			s.run("authority", os.Expand(c.export, func(name string) string { return s.about.Vars[name] })+" --out "+c.path)
		}
		line := "verify " + c.path + " --trust cluster/trust.txt"
		output := json.RawMessage(s.run("", line+" -o json"))
		verdicts = append(verdicts, map[string]any{"command": line, "file": c.path + c.part, "exit": 0, "output": output})
	}
	s.json("verdicts.json", verdicts)
}
