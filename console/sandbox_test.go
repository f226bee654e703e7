package console

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The browser test has no batch run, lost node or viewer who cannot read payloads.
func TestSandboxPageVariants(t *testing.T) {
	engine, err := roles.New()
	if err != nil {
		t.Fatal(err)
	}
	lost := &cretov1.Sandbox{State: "expired", Session: &cretov1.SandboxSession{ReceiptIndex: 9, UnmeasuredNs: int64(time.Minute)}}
	batch := &cretov1.Sandbox{State: "finished", Command: []string{"/bin/echo", "<b>"}, ExitCode: 3}
	runOf := func(cost string) *cretov1.Run {
		session := &cretov1.SandboxSession{Run: &cretov1.SandboxRun{Cost: cost, Budget: "5 USD"}}
		return &cretov1.Run{Sandbox: &cretov1.Sandbox{Session: session}, Partial: true}
	}
	crashed := runOf("1.25 USD")
	crashed.Sandbox.Session.Run.UnresolvedCost = "3.18 USD"
	for _, c := range []struct {
		page   string
		report any
		want   []string
	}{
		{"sandbox", &report.Sandbox{Sandbox: lost}, []string{"Up to 1 minute of run time was not measured", "do not permit reading it"}},
		{"sandbox", &report.Sandbox{Sandbox: batch}, []string{"Batch run", "&lt;b&gt;", "<dt>Exit code</dt><dd>3</dd>"}},
		{"runs", &cretov1.ListRunsResponse{Runs: []*cretov1.Run{runOf("")}, SearchLimited: true}, []string{"Not counted", "limit of one search"}},
		{"runs", &cretov1.ListRunsResponse{Runs: []*cretov1.Run{runOf("1.25 USD")}}, []string{"1.25 USD", "of 5 USD", "Earlier pushes were not searched"}},
		{"runs", &cretov1.ListRunsResponse{Runs: []*cretov1.Run{crashed}}, []string{"1.25 USD <small>plus up to 3.18 USD unresolved"}},
		{"sandboxes", &report.Sandboxes{Rows: []report.Sandbox{{Sandbox: batch}}}, []string{"Batch run", "finished"}},
	} {
		var html strings.Builder
		p := page{Session: &session{engine: engine}, Data: reportPage{Report: c.report, Query: map[string][]string{}}}
		if err := parsedPage(t, c.page).ExecuteTemplate(&html, "content", p); err != nil {
			t.Fatal(err)
		}
		for _, want := range c.want {
			if !strings.Contains(html.String(), want) {
				t.Errorf("%s lacks %q:\n%s", c.page, want, &html)
			}
		}
	}
}
