//go:build linux

package company

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestGRPCGuide follows the guide in a workload, and kills the leader while its workers run. Nobody
// exports a key.
func TestGRPCGuide(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "docs/guides/grpc-quota.md", "proto", "sdk/python/creto/__init__.py")
	lane.Program(t, "curl")
	lane.Program(t, "grpcurl")
	lane.Program(t, "jq")
	python := lane.Python(t)
	checkout, err := filepath.Abs("../..")
	expect.NoError(t, err)
	generator := filepath.Join(checkout, "bin/clients/grpc")
	if _, err := os.Stat(filepath.Join(generator, ".ready")); err != nil {
		lane.Missing(t, "grpcio-tools is not installed in bin/clients/grpc; run make e2e-deps")
	}

	h := readPage(t, "guides/grpc-quota")
	c := startCompany(t, size{people: len(cast), teams: 2}, trustJobs(t), func(c *company) { c.withoutKeys = true })
	ada := c.people["ada"]
	ada.login(t)
	entry := "    " + strings.ReplaceAll(strings.TrimSpace(h.fenceOf(t, "yaml")), "\n", "\n    ")
	c.operator.edit(t, "teams:\n", "teams:\n  - name: support\n    group: support\n    budget: 100USD/month\n"+entry+"\n")

	// The SDK is on the path, as after pip install.
	job := c.newJob(t, "job", jwt.MapClaims{"repository_id": "7", "event_name": "schedule"}).with(
		"PYTHONPATH="+generator+":"+filepath.Join(checkout, "sdk/python"), "PYTHONDONTWRITEBYTECODE=1", "CURL_CA_BUNDLE="+c.path("tls.crt"))
	h.c, h.people = c, map[string]*person{"admin": c.admin, "operator": {shell: c.operator.shell}, "workload": {shell: job}}
	c.admin.loginAs(t, "tenant-admin")
	h.run(t, "creto meter define")
	h.run(t, "creto setup")

	job.write(t, "bundle.pem", readFile(t, c.operator.path("cluster/bundle.pem")))
	expect.NoError(t, os.Symlink(filepath.Join(checkout, "proto"), job.path("proto")))
	job.write(t, "worker.py", "import creto\ncreto.Client\n"+h.fenceOf(t, "python"))
	job.write(t, "worker.go", h.fenceOf(t, "go"))
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", job.path("worker"), job.path("worker.go"))
	if r := runCommand(t, "$ go build", build); r.code != 0 {
		t.Fatal(r)
	}

	// One shell runs all of the workload's fences, because they share variables.
	script := &fence{page: "guides/grpc-quota", info: "sh workload", text: "PATH=" + filepath.Dir(python) + ":$PATH\n"}
	for _, f := range h.fences {
		if f.info == script.info {
			script.text += f.text
			f.used = true
		}
	}
	var nodes []string
	for i, host := range c.hosts {
		nodes = append(nodes, host.grpcAddr(t))
		script.text = strings.ReplaceAll(script.text, fmt.Sprintf("192.0.2.1%d:7401", i+1), nodes[i])
	}
	printed := h.runFence(t, script, `"released": "40"`, `"outcome": "accepted"`, "job-3 used 7\n")
	find(t, printed, `(?m)^\{"counters":.*"remaining": ?"999900"`) // from curl
	for line := range strings.Lines(h.fenceOf(t, "json")) {
		if strings.TrimSpace(line) != "..." {
			wantText(t, printed, line)
		}
	}
	h.wantAllRun(t)

	workload := strings.TrimSpace(job.creto(t, "auth", "token"))
	rpc := func(t *testing.T, token, method string, request object) string {
		call := exec.CommandContext(t.Context(), "grpcurl", "-cacert", job.path("bundle.pem"), "-H", "authorization: Bearer "+token,
			"-emit-defaults", "-d", string(marshal(t, request)), c.runningHosts()[0].grpcAddr(t), "creto.v1."+method)
		return runCommand(t, "$ grpcurl "+method, call).String()
	}
	t.Run("refusals", func(t *testing.T) {
		wantText(t, rpc(t, workload, "BudgetService/Reserve", object{"idempotency_key": "a", "meter": "token", "amount": "1"}),
			`meter "token" has no definition, price or limit`)
		wantText(t, rpc(t, workload, "BudgetService/Reserve", object{"idempotency_key": "a", "meter": "tokens", "amount": "2000000"}), "cannot reserve")
		wantText(t, rpc(t, workload, "GatewayService/Record", object{"usage": []object{{"id": "a", "quantities": []object{{"meter": "tokens", "n": 2000000}}}}}),
			`"reason": "cannot record 2000000 tokens`)
	})

	t.Run("own accounts", func(t *testing.T) {
		finance := c.hireInto(t, "finance", "fin")
		finance.login(t)
		const hidden = "no account that you can read is named"
		for _, tt := range []struct{ token, method, account, want string }{
			{strings.TrimSpace(finance.creto(t, "auth", "token")), "MeterService/GetQuota", "support/indexer", `"limit": "1000000"`},
			{workload, "BudgetService/GetBudget", "indexer", `"limit": "100.00"`},
			{workload, "MeterService/GetQuota", "ada-agent", hidden},
			{ada.token, "BudgetService/GetBudget", "engineering/ada-agent", `"limit": "5.00"`},
			{ada.token, "BudgetService/GetBudget", "engineering", `"limit": "5000.00"`},
			{ada.token, "BudgetService/GetBudget", "support", hidden},
		} {
			wantText(t, rpc(t, tt.token, tt.method, object{"account_text": tt.account}), tt.want)
		}
	})

	t.Run("the leader dies", func(t *testing.T) {
		leader := c.leader(t)
		first := slices.Index(nodes, leader.grpcAddr(t)) // so that the workers lose their connections too
		env := job.with("TOKEN="+workload, "NODES="+strings.Join(slices.Concat(nodes[first:], nodes[:first]), ","))
		ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
		defer cancel()
		var workers []*jobWorker
		for name, command := range map[string][]string{"python": {python, "worker.py"}, "go": {job.path("worker")}} {
			// An earlier run has crashed during the first job.
			wantText(t, rpc(t, workload, "BudgetService/Reserve", object{"idempotency_key": name + "-0", "meter": "tokens", "amount": "100"}), `"open"`)
			workers = append(workers, startWorker(ctx, t, env, name, command))
		}
		for _, w := range workers {
			<-w.busy
		}
		leader.kill()
		used := 107 // by the guide's commands
		for _, w := range workers {
			used += 7 * w.finish(t)
		}
		wantText(t, rpc(t, workload, "MeterService/GetQuota", object{"account_text": "indexer", "meter": "tokens"}),
			fmt.Sprintf(`"charged": "%d"`, used), `"open": "0"`)
	})
}

// jobWorker is one of the guide's programs. It gets a new job whenever it has finished one.
type jobWorker struct {
	busy chan struct{} // closed after its first jobs, or when it has failed
	stop chan struct{}
	done chan error
	jobs int // that it has finished; read it after done
}

func startWorker(ctx context.Context, t *testing.T, in *shell, name string, command []string) *jobWorker {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stderr = in.home, in.env, &stderr
	stdin, err := cmd.StdinPipe()
	expect.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	expect.NoError(t, err)
	expect.NoError(t, cmd.Start())

	w := &jobWorker{busy: make(chan struct{}), stop: make(chan struct{}), done: make(chan error, 1)}
	markBusy := sync.OnceFunc(func() { close(w.busy) })
	go func() {
		defer markBusy()
		lines, last := bufio.NewScanner(stdout), math.MaxInt
		for ; w.jobs < last; w.jobs++ {
			job := fmt.Sprint(name, "-", w.jobs)
			fmt.Fprintf(stdin, "%s\njob-1\n", job) // the second one is finished, and must not run again
			if !lines.Scan() || lines.Text() != job+" used 7" {
				break
			}
			if w.jobs == 3 {
				markBusy()
			}
			select {
			case <-w.stop:
				last = min(last, w.jobs+5)
			default:
			}
		}
		err := errors.Join(stdin.Close(), cmd.Wait())
		if err != nil || w.jobs < last {
			err = fmt.Errorf("the %s worker printed %q at job %d: %v\n%s", name, lines.Text(), w.jobs, err, stderr.String())
		}
		w.done <- err
	}()
	return w
}

// finish lets the worker do a few more jobs, and returns how many it has done.
func (w *jobWorker) finish(t *testing.T) int {
	close(w.stop)
	expect.NoError(t, <-w.done)
	return w.jobs
}

// fenceOf returns the text of the first fence in a language.
func (h *handbook) fenceOf(t *testing.T, language string) string {
	t.Helper()
	for _, f := range h.fences {
		if f.info == language {
			return f.text
		}
	}
	t.Fatalf("the page has no %s fence", language)
	return ""
}
