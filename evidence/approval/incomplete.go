package approval

import (
	"bytes"
	"slices"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/oversight/kind"
)

const incompleteAdvice = "release 0.5 omits why a team or a large group could vote; export the file again " +
	"with a current `creto approval evidence`, and tell the operator if that file fails too"

// explainOlderClient reclassifies a failure if the file is what release 0.5 writes for a request that
// any member of a group could decide. That release sets no AnyMember and adds no team record.
func (v *verifier) explainOlderClient() {
	f := v.report.Failure
	if !slices.Contains([]string{StepEligibility, StepQuorum, StepContent}, f.Step) || len(v.votes) == 0 {
		return
	}
	hasTeam := slices.ContainsFunc(v.records, func(r *record) bool { return r.Kind == kind.SetTeam })
	if v.report.FeatureLevel < level.LargeGroups || v.file.AnyMember || v.file.ProviderData || hasTeam {
		return
	}
	asksTeam := slices.ContainsFunc(v.chains, func(c *chain) bool { return kind.AsksTeam(*c.published) })
	if asksTeam || v.passesWithAnyMember() {
		f.Class = container.ClassIncomplete
		f.Advice = incompleteAdvice
	}
}

func (v *verifier) passesWithAnyMember() bool {
	completed := *v.file
	completed.AnyMember = true
	file, err := completed.Encode()
	if err != nil {
		return false
	}
	_, _, err = Verify(bytes.NewReader(file), v.trust, v.options)
	return err == nil
}
