package apply

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/test/clitest"
)

func TestApplyTakesYesForAnAnswer(t *testing.T) {
	for typed, want := range map[string]bool{"yes\n": true, "no\n": false, "\n": false} {
		person, program := clitest.NewTerminal(t)
		if _, err := person.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		if err := confirm(t.Context(), &cmdenv.Env{In: program, Err: new(bytes.Buffer)}, 1); (err == nil) != want {
			t.Errorf("%q: got %v, want agreement %v", typed, err, want)
		}
	}
}
