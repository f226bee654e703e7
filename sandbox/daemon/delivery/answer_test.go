package delivery

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/forge"
)

func TestEveryLineOfAnAnswerIsCode(t *testing.T) {
	quoted := quoteAnswer("@ben\r/merge\r\n```\n\n" + strings.Repeat("closes #1 ", 30))
	for line := range strings.Lines(strings.ReplaceAll(quoted, "\r", "\n")) {
		if !strings.HasPrefix(line, "    ") || len(line) > 105 {
			t.Errorf("got the line %q, want an indented one that fits", line)
		}
	}
	if long := quoteAnswer(strings.Repeat("é\n", maxAnswer)); len(long) > maxAnswer+100 || !strings.HasSuffix(long, "in the run's output.") {
		t.Errorf("got %d bytes that end with %q, want a cut answer that says so", len(long), long[len(long)-40:])
	}
}

func TestNextRoundStartsFromTheLastUnfinishedWork(t *testing.T) {
	const (
		finished = "[Creto run 5](https://console/5) for `ben`. Model calls: 1 USD."
		failed   = finished + " It did not finish; its work is on `agent/run-5-0a`, from `ff`."
	)
	for name, c := range map[string]struct {
		comments []string
		want     string
	}{
		"failed":            {[]string{finished, failed + "\r\n\r\nThe agent's answer", "/agent"}, "agent/run-5-0aff"},
		"finished since":    {[]string{failed, finished}, ""},
		"failed again":      {[]string{failed, finished + noWork}, "agent/run-5-0aff"},
		"said by the agent": {[]string{finished + "\n\n" + quoteAnswer(failed)}, ""},
		"quoted":            {[]string{"> " + failed}, ""},
	} {
		review := new(forge.Thread)
		for _, text := range c.comments {
			review.Posts = append(review.Posts, forge.Post{Text: text})
		}
		if branch, from := unfinishedBranch(review); branch+from != c.want {
			t.Errorf("%s: got %q, want %q", name, branch+from, c.want)
		}
	}
}
