package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/timekeeper"
	"github.com/creto-systems/creto/test/compat/internal/sso"
	"github.com/creto-systems/creto/test/lane"
)

// TestContinueSetupCluster finishes the work that the release left open in its cluster from setup, as
// opened and after finalizing. It resumes the ledger's clock, because by the wall clock the change
// request has expired and the customers' month is over.
func TestContinueSetupCluster(t *testing.T) {
	lane.E2E(t)
	continueSetupCluster(t, level8Setup, "opened", "finalized")
}

func TestContinueSetupClusterLevel7(t *testing.T) {
	lane.E2E(t)
	continueSetupCluster(t, level7Setup, "finalized")
}

func continueSetupCluster(t *testing.T, release string, modes ...string) {
	startMocks(t)
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			s := openSite(t, release)
			s.writeKeys()
			clock := resumeClock(t, release)
			s.startInProcess(clock)
			s.awaitLevel(s.level)
			if mode == "finalized" {
				s.run("admin", "cluster finalize")
				s.awaitLevel(ledger.SupportedLevel)
			}

			s.compareOutputs(release)
			s.exportDeliveredRun()
			s.continueCustomers()
			s.continueChangeRequest()
			s.continueControlRecord()
			s.continueSubscription(clock)
		})
	}
}

// startInProcess runs the node without its gateway until the test ends.
func (s *site) startInProcess(clock *timekeeper.TestClock) {
	t := s.t
	t.Helper()
	logger := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	server, err := server.New(*s.config(), server.Options{Clock: clock, Logger: logger})
	check(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- server.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		check(t, errors.Join(<-done, server.Close()))
	})
	select {
	case <-server.Ready():
	case <-time.After(2 * time.Minute):
		t.Fatal("the node did not become ready")
	}
}

// compareOutputs repeats the read commands whose JSON output the release recorded.
func (s *site) compareOutputs(release string) {
	var outputs map[string]any
	check(s.t, json.Unmarshal(read(s.t, release, "outputs.json"), &outputs))
	for line, want := range outputs {
		compareJSON(s.t, "creto "+line+": ", s.runJSON("authority", line), want)
	}
}

// runJSON runs a command that must succeed, and decodes its output.
func (s *site) runJSON(role, line string) (output any) {
	s.t.Helper()
	cmd := s.command(role, line+" -o json")
	cmd.Stderr = s.t.Output()
	text, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("creto %s: %v\n%s", line, err, text)
	}
	check(s.t, json.Unmarshal(text, &output))
	return output
}

// exportDeliveredRun checks that the run's list entry and a new file show what the release delivered.
func (s *site) exportDeliveredRun() {
	delivered := []string{regexp.QuoteMeta(s.vars["BRANCH"]), regexp.QuoteMeta(s.vars["PULL_REQUEST"])}
	s.run("authority", "sandbox runs -o json", delivered...)
	s.run("authority", "sandbox evidence $DELIVERED --run --out delivered.creto-run")
	s.run("", "verify delivered.creto-run"+trustFlags, delivered...)
}

func (s *site) printerToken() string {
	return s.person("printer").Exchange(sso.Provider(s.mocks + "/ci"))
}

// printPages has the workload record a customer's pages under an idempotency key. The answer must match
// a pattern.
func (s *site) printPages(id, customer string, pages int, pattern string) {
	s.t.Helper()
	body := fmt.Sprintf(`{"usage":[{"id":%q,"external_customer":%q,"quantities":[{"meter":"pages","n":%d}]}]}`, id, customer, pages)
	_, text := request(s.t, "POST", s.api+"/v1/tenants/-/usage", s.printerToken(), body)
	if !regexp.MustCompile(pattern).MatchString(text) {
		s.t.Errorf("%d pages of %s: got %s, want %s", pages, customer, text, pattern)
	}
}

// continueCustomers adds to the usage of the workload's two customers, and reaches each limit.
func (s *site) continueCustomers() {
	const accepted = `"outcome": *"accepted"`
	s.printPages("march", "acme", 20, accepted) // a retry: the release has counted it
	s.printPages("more", "acme", 15, accepted)
	s.run("authority", "quota get customer:acme --meter pages -o json", `"charged": "?35\b`, `"limit": "?100\b`)

	s.printPages("last", "globex", 3, accepted)
	s.printPages("excess", "globex", 1, "quota_exhausted.* 0 left of 10 pages")
	s.run("authority", "quota get customer:globex --meter pages -o json", `"charged": "?10\b`, `"limit": "?10\b`)

	s.printPages("third", "initech", 1, accepted)
	s.run("authority", "quota get customer:initech --meter pages -o json", `"charged": "?1\b`, `"limit": "?100\b`)
	s.printPages("fourth", "hooli", 1, "its limit of 3 accounts")
}

// useCustomerCall charges a model call to a customer of a fixture from level 7 on.
func useCustomerCall(s *site) exports {
	call := s.callFor("globex", s.printerToken(), modelRequest)
	s.run("authority", "inference proof "+call+" --wait 1m --out "+call+".creto-call") // waits for the settlement
	s.run("authority", "budget get customer:globex -o json", `"limit": "20\.00"`, `"spent": "0\.0[48]"`)
	return exports{"customer.creto-call": "inference proof $CUSTOMER_CALL --out"}
}

// continueChangeRequest has the admin confirm the request that the proposer sent to the release.
func (s *site) continueChangeRequest() {
	const quota = "quota get research --meter pages -o json"
	s.run("authority", quota, `"limit": "?40\b`)
	admin := s.person("ada")
	admin.SignIn()
	admin.Confirm("/requests/"+s.vars["OPEN_CHANGE"]+"/confirm", url.Values{})
	s.run("authority", quota, `"limit": "?80\b`)
}

// continueControlRecord adds an approval. The new record must have the rows of both versions. It must
// also say if the release counted no escapes.
func (s *site) continueControlRecord() {
	push := s.forcePush(s.person("eve").Login().Token, "lee")
	s.run("authority", "audit controls --out controls")
	want := `"complete": true`
	if countedEscapes := s.level >= level.V8; !countedEscapes {
		want = `"warnings": \[\s*"which dangerous calls were allowed without a second person[^"]*"(,\s*"who was outside the rule[^"]*")?\s*\]`
	}
	s.run("", "verify controls"+trustFlags, want)
	for file, patterns := range map[string][]string{
		"approvals.csv": {`(?m)^"$PUSH",.*"lee"`, `(?m)^"$SEAT_PUSH",.*"tom"`, `(?m)^"` + push + `",.*"lee"`},
		"changes.csv": {
			"ada.*confirmed change request $CONFIRMED_CHANGE, which config sent",
			"ada.*confirmed change request $OPEN_CHANGE, which config sent",
		},
	} {
		text := readText(s.t, s.path("controls"), file)
		for _, pattern := range patterns {
			pattern = os.Expand(pattern, func(name string) string { return s.vars[name] })
			if !regexp.MustCompile(pattern).MatchString(text) {
				s.t.Errorf("%s: want %s, got:\n%s", file, pattern, text)
			}
		}
	}
}

// continueSubscription invoices March. The subscription's first period began on 28 February, so it
// lies in the release's invoice and in this one.
func (s *site) continueSubscription(clock *timekeeper.TestClock) {
	s.run("authority", "invoice download INV-000001 --out downloaded")
	const february = "INV-000001.json"
	if got, want := readText(s.t, s.path("downloaded"), february), readText(s.t, s.path("evidence"), february); got != want {
		s.t.Errorf("stored invoice: got %s, want %s", got, want)
	}
	s.run("", "invoice verify downloaded/"+february+trustFlags, `"total": "10\.00"`)

	clock.Advance(30 * 24 * time.Hour)
	s.run("authority", "invoice run --period 2024-03 --customer Acme --issue --out march")
	// The plan includes March's 35 pages, so only the fee of 28 March remains.
	s.run("", "invoice verify march/INV-000002.json"+trustFlags, `"total": "10\.00"`)
}
