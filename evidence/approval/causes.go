package approval

import (
	"errors"
	"fmt"
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/internal/cijob"
	"github.com/creto-systems/creto/oversight/kind"
)

// Cause is a person who had a part in the request.
type Cause struct {
	Role   string        `json:"role"`             // a kind.Cause role
	Person *Identity     `json:"person,omitempty"` // nil for a starter who was not identified
	Index  uint64        `json:"index,string"`     // of the event in which they had that part
	Barred bool          `json:"barred"`
	Job    *cijob.Claims `json:"job,omitempty"` // of a starter; empty once it is erased
}

func (c Cause) String() string {
	var name, job string
	if c.Person != nil {
		name = c.Person.String()
	}
	if c.Job != nil {
		job = c.Job.String()
	}
	return kind.CauseSentence(c.Role, name, job, c.Barred)
}

// needsLevel7 reports whether a leaf of the file is one that release 0.6 would take for tampering.
func (r *record) needsLevel7() bool { return r.Kind == kind.Causes }

// checkCauses summarizes the ledger's list of who else caused the request.
func (v *verifier) checkCauses() (string, error) {
	if v.file.Level7 != slices.ContainsFunc(v.records, (*record).needsLevel7) {
		return "", errors.New("the file misstates whether it has leaves of feature level 7")
	}
	listed := v.takeOne(kind.Causes)
	if listed == nil {
		return "the file lists nobody else who caused the request", nil
	}
	for _, c := range listed.body.(*kind.CausesBody).Causes {
		cause := Cause{Role: c.Role, Index: c.Index, Barred: c.Barred}
		if !c.Human.IsZero() {
			cause.Person = &v.identities[c.Human].Identity
		}
		if c.Role == kind.CauseStarter {
			job := v.leaf(c.Index, access.Job)
			if job == nil {
				return "", fmt.Errorf("the file lacks leaf %d, which describes the CI job", c.Index)
			}
			job.used = true
			claims, _ := job.addendum(job.body.(*access.JobBody).Claims) // checkTexts has explained a missing one
			cause.Job = new(cijob.Parse(claims))
		}
		v.summary.Causes = append(v.summary.Causes, cause)
	}
	return "the file has the ledger's list of who else caused the request", nil
}

// barredAsCause reports whether the file bars a voter, who is not the owner that it asks.
func (v *verifier) barredAsCause(one *vote) bool {
	return one.human != v.owner && slices.ContainsFunc(v.summary.Causes, func(c Cause) bool {
		return c.Barred && c.Person != nil && c.Person.ID == one.human.String()
	})
}

// causesText is the part of the headline that names the causes, each person once.
func (s *Summary) causesText() (text string) {
	var named []string
	for _, c := range s.Causes {
		switch {
		case c.Person == nil:
			text += " The CI job's starter was not identified."
		case !slices.Contains(named, c.Person.ID):
			named = append(named, c.Person.ID)
			text += " " + c.Person.shortName() + " " + kind.CausePhrase(c.Role) + "."
		}
	}
	return text
}
