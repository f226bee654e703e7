package changereview

import (
	"github.com/creto-systems/creto/access/workloadapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// Job is the CI job that sent a request. Its claims stay in their event, so that erasing the starter
// also removes them from the request's page.
type Job struct {
	Index    uint64   `cbor:"1,keyasint"`           // of the workload.job event
	Starters []nhi.ID `cbor:"2,keyasint,omitempty"` // the people who match the job's user
}

// JobOf returns the CI job that holds a token, or nil.
func JobOf(state *approvalapi.State, token *registry.Token) *Job {
	p := registry.TokenProvenance(ledger.RegistryView(state.View), token.ID)
	if p.Job == 0 {
		return nil
	}
	return &Job{Index: p.Job, Starters: p.Starters}
}

// JobFacts describes a Job to an admin. A claim is empty if the JWT lacked it, or if it was erased.
type JobFacts struct {
	workloadapi.JobClaims
	Starters       []string
	StartedByAdmin bool
}

func (d *describer) jobFacts(j *Job, admin nhi.ID) *JobFacts {
	if j == nil {
		return nil
	}
	facts := &JobFacts{StartedByAdmin: registry.SamePerson(ledger.RegistryView(d.state.View), admin, j.Starters...)}
	if leaf, ok := d.state.Leaf(j.Index); ok && len(leaf.Addenda) > 0 {
		facts.JobClaims = workloadapi.ParseJobClaims(d.state.Addendum(j.Index, leaf.Addenda[0]))
	}
	for _, id := range j.Starters {
		facts.Starters = append(facts.Starters, d.ownName(id))
	}
	return facts
}
