package display

import "testing"

func TestPushSummary(t *testing.T) {
	got := Summarize(Request{Operation: "git.push", Parameters: []byte(`{"host":"git.test","repository":"/app.git","updates":[
		{"ref":"a","old":"0123456789abcdef","new":"22"},{"ref":"b","old":"00","new":"33"},{"ref":"c","old":"44","new":"00"},{}]}`)}).Action
	want := `push to "/app.git" at "git.test": move "a" from 0123456789ab to 22, create "b" at 33, delete "c" at 44, and 1 more ref`
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
