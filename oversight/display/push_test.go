package display

import (
	"strings"
	"testing"
)

func TestPushSummary(t *testing.T) {
	got := Summarize(Request{Operation: "git.push", Parameters: []byte(`{"port":443,"sandbox":9,"template":"coder","host":"git.test","repository":"/app.git","updates":[
		{"ref":"a","old":"0123456789abcdef","new":"22"},{"ref":"b","old":"00","new":"33"},{"ref":"c","old":"44","new":"00"},{}]}`)}).Action
	want := `push to "/app.git" at "git.test": move "a" from 0123456789ab to 22, create "b" at 33, delete "c" at 44, and 1 more ref`
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPushWarnsOfForce(t *testing.T) {
	listed := strings.Repeat(`{"ref":"a","old":"00","new":"11"},`, maxListed)
	for last, want := range map[string]bool{`{"old":"10","new":"20"}`: true, `{"old":"10","new":"00"}`: false} {
		s := Summarize(Request{Operation: "git.push", Parameters: []byte(`{"port":8443,"updates":[` + listed + last + `]}`)})
		if strings.Contains(strings.Join(s.Warnings, ""), "force-push") != want || !strings.HasSuffix(s.Action, "(port: 8443)") {
			t.Errorf("%s: got %+v", last, s)
		}
	}
}

func TestPushReviews(t *testing.T) {
	for _, c := range []struct {
		name, old, review string
		inRun             bool
		fact, warning     string
	}{
		{"fast-forward", "10", `"ref":"a","added":2,"subjects":["One\u202e"]`, true, `gains 2 commits, and none is discarded. One\u202e 1 commit`, ""},
		{"force", "10", `"ref":"a","added":1,"discarded":3`, true, "discards 3 commits", "discards 3 commits"},
		{"unknown", "10", `"ref":"a","unknown":"timeout"`, true, "unknown whether", "unknown whether"},
		{"new ref", "00", `"ref":"a","unknown":"timeout"`, true, "no commit is discarded", ""},
		{"another ref", "10", `"ref":"b"`, true, "", "force-push"},
		{"malformed", "10", `"ref":"a","discarded":"3"`, true, "", "force-push"},
		{"outside a run", "10", `"ref":"a","url":"https://git.test/"`, false, "", "force-push"},
	} {
		parameters := `{"updates":[{"ref":"a","old":"` + c.old + `","new":"20"}],"reviews":[{` + c.review + `}]}`
		s := Summarize(Request{Operation: "git.push", Parameters: []byte(parameters), InRun: c.inRun})
		var facts []string
		for _, f := range s.Facts {
			facts = append(facts, f.Value())
		}
		for want, got := range map[*string]string{&c.fact: strings.Join(facts, " "), &c.warning: strings.Join(s.Warnings, " ")} {
			if !strings.Contains(got, *want) || *want == "" && got != "" {
				t.Errorf("%s: got %q, want %q", c.name, got, *want)
			}
		}
		if c.warning != "force-push" && strings.Contains(strings.Join(s.Warnings, ""), "force-push") {
			t.Errorf("%s: got the general warning", c.name)
		}
	}
}

func TestPushThatMayPublishHasWarnings(t *testing.T) {
	parameters := `{"updates":[{"ref":"a","old":"00","new":"20"}],"run_repository":false,"findings":["commit 20 has a credential"]}`
	s := Summarize(Request{Operation: "git.push", Parameters: []byte(parameters), InRun: true})
	warnings := strings.Join(s.Warnings, " ")
	if !strings.Contains(warnings, "another repository") || !strings.Contains(warnings, "may publish a credential") {
		t.Errorf("got the warnings %q", warnings)
	}
	if len(s.Facts) != 1 || s.Facts[0].Value() != "commit 20 has a credential" {
		t.Errorf("got the facts %+v, want the finding", s.Facts)
	}
}

func TestConfidentialPushHasAWarning(t *testing.T) {
	for _, inRun := range []bool{true, false} { // outside a run, the agent wrote the arguments
		parameters := `{"updates":[{"ref":"a","old":"00","new":"20"}],"confidential":true}`
		s := Summarize(Request{Operation: "git.push", Parameters: []byte(parameters), InRun: inRun})
		if got := strings.Contains(strings.Join(s.Warnings, ""), "would publish"); got != inRun {
			t.Errorf("in a run %t: got the warnings %q", inRun, s.Warnings)
		}
	}
}

func TestLink(t *testing.T) {
	for link, want := range map[string]bool{
		"https://git.test:8443/a/compare/x...y?z=1": true,
		"http://git.test/":                          false,
		"javascript:alert(1)":                       false,
		"https://git.test@other.test/":              false,
		`https://other.test\.git.test/`:             false,
		"https://g\u0456t.test/":                    false,
		"https:///path":                             false,
		"https://git.test/a b":                      false,
	} {
		if got := NewFact("Diff", "", link); (got.URL != "") != want || got.Value() == "" {
			t.Errorf("%q: got %+v, want a link = %t", link, got, want)
		}
	}
}

func TestPullRequestSummary(t *testing.T) {
	for number, want := range map[string]string{
		"":            `open the draft pull request "Fix" from "agent/1" into "main" of "https://git.test/app" (text: "Done")`,
		`"number":7,`: `update pull request 7 of "https://git.test/app" (base: "main", head: "agent/1", text: "Done", and 1 more parameter)`,
	} {
		parameters := `{` + number + `"sandbox":9,"template":"t","repository":"https://git.test/app","head":"agent/1","base":"main","title":"Fix","text":"Done"}`
		if got := Summarize(Request{Operation: "git.pull_request", Parameters: []byte(parameters)}).Action; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
