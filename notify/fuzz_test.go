package notify

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func FuzzCallbacks(f *testing.F) {
	digest := strings.Repeat("ab", 32)
	f.Add([]byte(`payload={"type":"block_actions","actions":[{"action_id":"deny","value":"7:` + digest + `:"}]}`))
	f.Add([]byte(`{"type":"approval.decision","data":{"request_id":"7","request_digest":"` + digest + `","approver":"` + nhi.ID{1}.String() + `","decision":"approve"}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var clicked *vote
		if c, err := parseClickForm(body); err == nil {
			clicked = c.vote
		}
		posted, _ := parseDecision(body)
		for _, v := range []*vote{clicked, posted} {
			if v != nil && v.choice != kind.Approve && v.choice != kind.Deny {
				t.Errorf("got the choice %v, want approve or deny", v.choice)
			}
		}
	})
}
