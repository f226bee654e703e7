package run

import (
	"strings"
	"testing"
)

func TestAnswerIsOnlyClaudesLastMessage(t *testing.T) {
	const tool, result = `{"type": "user", "result": "secret"}`, `{"type": "result", "result": "Fixed.\nNot the tests."}`
	for _, c := range []struct{ args, output, want string }{
		{"-p Fix", "Fixed.\nNot the tests.\n", "Fixed.\nNot the tests."},
		{"-p Fix", "\x1b[?25lFixed.\r\nNot the tests.\r\n\x1b]9;4;0\x07\x1b[?25h", "Fixed.\nNot the tests."},
		{"-p Fix --output-format json", result + "\n", "Fixed.\nNot the tests."},
		{"-p --output-format=json --verbose", "[" + tool + "," + result + "]", "Fixed.\nNot the tests."},
		{"-p --output-format stream-json", tool + "\n" + result + "\n", "Fixed.\nNot the tests."},
		{"-p --output-format stream-json", tool + "\n", ""},
		{"-p --output-format stream-json", tool[:20], ""},
		{"-p Fix", "a" + strings.Repeat("é", maxAnswer), "a" + strings.Repeat("é", maxAnswer/2-1)},
	} {
		if got := claudeAnswer(strings.Fields(c.args), c.output); got != c.want {
			t.Errorf("%s with the output %.80q: got %.80q, want %.80q", c.args, c.output, got, c.want)
		}
	}
}
