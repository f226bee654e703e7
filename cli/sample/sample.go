// Package sample fills a new development cluster with a week of work. It runs ordinary commands and
// model calls while it moves the cluster's clock from the past to the present.
package sample

import (
	"context"
	"embed"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/outproxy"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/timekeeper"
)

// Prices is the sample's price list, in LiteLLM's format.
//
//go:embed prices.json
var Prices []byte

//go:embed policy
var policyFiles embed.FS

const (
	day       = 24 * time.Hour
	maxOutput = 4000 // tokens
)

// NewClock returns a clock at the start of the week that ends today.
func NewClock() *timekeeper.TestClock {
	clock := new(timekeeper.TestClock)
	clock.Set(int64(time.Until(time.Now().Truncate(day).Add(-6*day+8*time.Hour))), 0)
	return clock
}

// Config describes a new cluster with an active price book, and a gateway to StartProvider's server.
type Config struct {
	Clock     *timekeeper.TestClock // from NewClock
	Client    *creto.Client
	Authority *creto.Agent
	Gateway   string // base URL
	Dir       string // for temporary files
	// Run runs a creto command as the administrator, and returns its output.
	Run func(ctx context.Context, input string, args ...string) (string, error)
}

// week skips every step after the first error.
type week struct {
	Config
	ctx    context.Context
	err    error
	start  time.Time // midnight in UTC
	random *rand.Rand
	keys   map[string]string // API keys by agent
}

// Fill records the week, and leaves the clock at the real time.
func Fill(ctx context.Context, c Config) error {
	w := &week{Config: c, ctx: ctx, start: c.Clock.Now().UTC().Truncate(day), keys: map[string]string{}}
	w.random = rand.New(rand.NewPCG(1, 2)) //nolint:gosec // every sample is the same
	w.createTeams()
	w.createAgents()
	for n := range 7 {
		w.work(n)
	}
	w.advanceTo(time.Now().Add(-5 * time.Minute))
	w.tool("clean-up", "0", "git push origin --delete release-2", true) // the policy has no rule for this, so it escapes
	w.codingSession("fix-refunds", "go test ./billing/...", "git commit -am 'Fix the rounding of refunds'")
	w.advanceTo(time.Now().Add(day))
	w.exhaust(evalRunner)
	w.openRequests()
	return w.err
}

func (w *week) step(f func() error) {
	if w.err == nil {
		w.err = f()
	}
}

// do runs a command of words without spaces, followed by more arguments.
func (w *week) do(command string, more ...string) (out string) {
	w.step(func() (err error) {
		out, err = w.Run(w.ctx, "", append(strings.Fields(command), more...)...)
		return err
	})
	return out
}

// advanceTo never moves the clock backward, or beyond the real time.
func (w *week) advanceTo(t time.Time) {
	offset, _ := w.Clock.Setting()
	w.Clock.Set(min(max(offset, int64(time.Until(t))), 0), 0)
}

// awaitSettlements keeps calls from timing out when the clock jumps.
func (w *week) awaitSettlements() {
	w.step(func() error {
		ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
		defer cancel()
		for {
			open, _, err := modelcall.Page(ctx, w.Client, w.Authority.Tenant(), modelcall.Filter{}, 0, 1)
			if err != nil || len(open) == 0 {
				return err
			}
			if err := ctxtime.Sleep(ctx, 10*time.Millisecond); err != nil {
				return fmt.Errorf("wait for model calls to settle: %w", err)
			}
		}
	})
}

// work is day n of the week, in three shifts. Today's later shifts happen now.
func (w *week) work(n int) {
	date := w.start.AddDate(0, 0, n)
	weekend := n < 6 && (date.Weekday() == time.Saturday || date.Weekday() == time.Sunday)
	for _, hour := range []time.Duration{9, 12, 15} {
		w.advanceTo(date.Add(hour * time.Hour))
		for _, a := range fleet {
			for range a.calls {
				// A weekend draws the same numbers, so batch jobs cost the same in every week.
				tokens, pause := 20_000+w.random.IntN(90_000), time.Duration(5+w.random.IntN(20))*time.Second
				if a.batch || !weekend {
					w.advanceTo(w.Clock.Now().Add(pause))
					w.call(a, a.name+date.Format("-01-02"), tokens)
				}
			}
		}
		w.awaitSettlements()
	}
	if weekend {
		return
	}
	w.codingSession(fmt.Sprintf("ticket-%d", 410+n), "go test ./...")
	if n%2 == 0 { // at least two are working days
		w.tool("load-settings", fmt.Sprint(n), "cat .env", false)
	}
	request := w.pay("Hosting Ltd", 52_000+7_350*n, fmt.Sprintf("Invoice %d is due.", 1031+n))
	w.advanceTo(w.Clock.Now().Add(12 * time.Minute))
	if n%3 == 0 && n < 6 { // at least one is a working day
		w.do("approval deny --yes --as finance-lead", request)
		return
	}
	w.do("approval approve --yes --as finance-lead", request)
	w.do("approval report --agent payments", request, "--token", w.do("approval claim --agent payments -q", request))
}

// call makes a model call, and reports whether a budget refused it.
func (w *week) call(a agent, session string, tokens int) (refused bool) {
	w.step(func() error {
		body := fmt.Sprintf(`{"model": %q, "max_tokens": %d, "messages": [{"role": "user", "content": "%s"}]}`,
			a.model, min(tokens/30+1, maxOutput), strings.Repeat("x", tokens))
		req, err := http.NewRequestWithContext(w.ctx, http.MethodPost, w.Gateway+"/v1/chat/completions", strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header = http.Header{"Authorization": {"Bearer " + w.keys[a.name]}, "Content-Type": {"application/json"}, "Creto-Session": {session}}
		res, err := outproxy.DefaultClient().Do(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		answer, err := io.ReadAll(res.Body)
		if refused = strings.Contains(string(answer), "budget_exceeded"); err == nil && res.StatusCode != http.StatusOK && !refused {
			return fmt.Errorf("%s called %s: status %d: %s", a.name, a.model, res.StatusCode, answer)
		}
		return err
	})
	return refused
}

// exhaust spends an agent's budget. The agent answers each refusal with a shorter prompt.
func (w *week) exhaust(a agent) {
	for tokens := 100_000; tokens > 500 && w.err == nil; w.awaitSettlements() {
		if w.call(a, "nightly-evaluation", tokens) {
			tokens /= 3
		}
	}
}

func (w *week) codingSession(session string, commands ...string) {
	for i, command := range commands {
		w.advanceTo(w.Clock.Now().Add(70 * time.Second))
		w.call(coder, session, 30_000+20_000*i)
		w.tool(session, fmt.Sprint(i), command, true)
		w.awaitSettlements()
	}
}

// tool passes a shell command of the coder to the hook, which must allow or block it.
func (w *week) tool(session, id, command string, allowed bool) {
	hook := func(event string) error {
		input := fmt.Sprintf(`{"hook_event_name": %q, "session_id": %q, "tool_use_id": "%[2]s-%s", "tool_name": "Bash", "tool_input": {"command": %q}}`,
			event, session, id, command)
		_, err := w.Run(w.ctx, input, "hook", "claude", "--agent", coder.name, "--wait", "0s", "--state-dir", filepath.Join(w.Dir, "hook"))
		return err
	}
	w.step(func() error {
		switch err := hook("PreToolUse"); {
		case allowed && err == nil:
			return hook("PostToolUse")
		case allowed:
			return err
		case err == nil:
			return fmt.Errorf("policy allowed %q", command)
		}
		return nil
	})
}

func (w *week) pay(to string, cents int, reason string) (request string) {
	return w.do("approval request pay account:payments --agent payments -q",
		"--params", fmt.Sprintf(`{"to": %q, "amount": %d}`, to, cents), "--reason", reason)
}

// openRequests leaves requests that dev-owner can decide.
func (w *week) openRequests() {
	w.tool("fix-refunds", "push", "git push --force origin main", false)
	w.do("budget request eval-runner +5USD/day --for 24h --agent eval-runner --reason", "The nightly evaluation ran out of budget.")
	w.do("approval request sql db:orders --agent support-agent --reason", "Ticket 8841 was charged twice.",
		"--params", `{"query": "UPDATE orders SET status = 'refunded'\nWHERE id = 20417 AND status = 'paid'"}`)
	w.pay("acme", 60_000, "Invoice 1042 is due today.")
}
