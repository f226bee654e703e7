package kind

import "github.com/creto-systems/creto/nhi"

// Job is the kind that says who started the CI job that holds a workload's token. Package workload
// decides it. It is declared here because verifiers read it, and cannot link the ledger.
const Job = "workload.job"

// MaxStarters is the most people whom one CI user can match.
const MaxStarters = 8

// JobBody follows the exchange of a CI job's JWT, before the job gets its token. A node signs it.
type JobBody struct {
	Name     string     `cbor:"1,keyasint"` // of the binding
	Agent    nhi.ID     `cbor:"2,keyasint"`
	Token    nhi.Digest `cbor:"3,keyasint"`           // SHA-256 of its text
	Claims   nhi.Digest `cbor:"4,keyasint"`           // an addendum with cijob.Claims
	Starters []nhi.ID   `cbor:"5,keyasint,omitempty"` // the people who match the job's user
}
