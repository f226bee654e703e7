package notify

import (
	"context"
	"fmt"
	"strings"

	changes "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
)

// Limits of the weakenings in the second admin's mail. The request's page has them all.
const (
	maxMailedWeakenings = 10
	maxWeakeningText    = 1000 // bytes of each
)

// addWeakenings tells the second admin what a request can weaken. The texts have names that the sender
// chose, so a request that no admin has confirmed gets none.
func (s *Service) addWeakenings(ctx context.Context, state *approvalapi.State, n *notice) {
	r := changes.Get(state.View, n.Message.Subject)
	if len(n.people) == 0 || r.First == nil {
		return
	}
	weakenings, err := s.cfg.Weakenings(ctx, state, r)
	var details []string
	if len(weakenings) > 0 {
		lines := []string{"This can weaken the approval control. The control record will say that the first admin:"}
		for _, c := range weakenings[:min(len(weakenings), maxMailedWeakenings)] {
			lines = append(lines, "- "+display.Excerpt(c.Text, maxWeakeningText)+".")
		}
		if more := len(weakenings) - maxMailedWeakenings; more > 0 {
			lines = append(lines, fmt.Sprintf("- made %d more such changes.", more))
		}
		details = append(details, strings.Join(lines, "\n"))
	}
	if err != nil {
		details = append(details, "Creto could not check all that this request can weaken. Its page says why.")
	}
	n.details = append(details, n.details...)
}
