package approvalapi

import (
	"cmp"

	"github.com/creto-systems/creto/internal/cijob"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func (s *State) addCauses(d *cretov1.ApprovalDetail, a *oversight.Approval) {
	for _, c := range a.Causes {
		var job cijob.Claims
		if c.Role == kind.CauseStarter {
			if leaf, ok := s.Leaf(c.Index); ok && len(leaf.Addenda) > 0 {
				job = cijob.Parse(s.Addendum(c.Index, leaf.Addenda[0]))
			}
		}
		d.Causes = append(d.Causes, &cretov1.RequestCause{
			Role: c.Role, Person: s.mention(c.Human), Index: c.Index, Barred: c.Barred,
			CiUser: job.User, CiRepository: job.Repository, CiRun: job.Run,
		})
	}
}

// CauseSentences describes each cause of a request. The sentences have names, so they are not markup.
func CauseSentences(d *cretov1.ApprovalDetail) (sentences []string) {
	for _, c := range d.GetCauses() {
		job := cijob.Claims{User: c.GetCiUser(), Repository: c.GetCiRepository(), Run: c.GetCiRun()}
		name := cmp.Or(d.GetNames()[c.GetPerson()], c.GetPerson())
		sentences = append(sentences, kind.CauseSentence(c.GetRole(), name, job.String(), c.GetBarred()))
	}
	return sentences
}
