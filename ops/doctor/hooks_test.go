package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/oversight/gap"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestAdviceOnPushesCoversSupervisedSessions(t *testing.T) {
	var r Report
	r.CheckHooks([]*cretov1.SupervisionGap{{Type: gap.GitHookMissing, Client: "claude"}}, nil)
	got := fmt.Sprintf("%+v", r)
	for _, want := range []string{"a push from its repository", "`env -i`", "their own terminal", "other sessions need `creto run`"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}
