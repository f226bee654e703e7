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
