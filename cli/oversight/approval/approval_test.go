package approval

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/nhi"
)

// TestLiveTable holds the columns of a table that grows while somebody watches: they widen, and do not jump back.
func TestLiveTable(t *testing.T) {
	var out strings.Builder
	env := &cmdenv.Env{Out: &out, Settings: cmdenv.Settings{Output: "table"}}
	s := cmdenv.NewStream[votedView](env)
	s.Live = true
	for _, v := range []votedView{{1, "approve", true, "pending"}, {1000000000, "deny", true, "denied"}, {2, "approve", false, "pending"}} {
		if err := s.Add(v); err != nil {
			t.Fatal(err)
		}
	}
	want := `REQUEST_ID  DECISION  COUNTED  STATE
1           approve   true     pending
1000000000  deny      true     denied
2           approve   false    pending
`
	if d := cmp.Diff(want, out.String()); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func TestApprovalTextHidesNothing(t *testing.T) {
	const evil = "pay \x1b[2J\u009b31m\u202etxt\u2066\U000e0041\u2028\x7f\r ok"
	text := approvalText(approvalView{Operation: evil, Parameters: json.RawMessage(`{"a":"` + strings.ReplaceAll(evil[4:], "\r", "") + `"}`)}, nil)
	if strings.IndexFunc(cmdenv.Visible(text), cmdenv.Hidden) >= 0 {
		t.Errorf("approval: got %q", cmdenv.Visible(text))
	}
}

func TestApprovalTextKeepsIDsBesideNames(t *testing.T) {
	id := nhi.ID{1}.String()
	v := approvalView{Resource: "account:" + id, Agent: id, Account: id, Eligible: []string{id}, Votes: []voteView{{Approver: id}}}
	text := approvalText(v, func(names.Kind, string) string { return "bot\nstate approved" })
	if n := strings.Count(text, id+` ("bot\nstate approved")`); n != 5 {
		t.Errorf("got %d IDs with a quoted name, want 5:\n%s", n, text)
	}
}
