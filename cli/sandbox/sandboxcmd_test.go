package sandbox

import (
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
)

func TestRunError(t *testing.T) {
	for _, tt := range []struct {
		state, reason, want string
		hints               int
	}{
		{"failed", "program is not in the template", "sandbox run 7 failed: program is not in the template", 0},
		{"killed", "wall time limit", "sandbox run 7 was killed: wall time limit", 0},
		{"expired", "", "sandbox run 7 expired without a report", 1},
	} {
		f := cmdenv.Explain(runError(sandboxView{Claim: 7, State: tt.state, Reason: tt.reason}))
		if f.Code != exit.Refused || f.Text() != tt.want || len(f.Hints) != tt.hints {
			t.Errorf("%s: got %d %q %q, want %q", tt.state, f.Code, f.Text(), f.Hints, tt.want)
		}
	}
}
