package evidence

import (
	"crypto/sha256"
	"os"
	"path"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// unknownFile has an entry for each of unknownContent, in a log of feature level 6. To record it again,
// delete it and update the manifest.
const unknownFile = "unknown/content.creto-approval"

type fields = map[int]any

var unknownContent = []struct {
	what, kind   string
	body, detail fields
}{
	{"field", "access.person", fields{1: nhi.ID{1}, 2: nhi.Digest{1}, 30: 1}, nil},
	{"kind", "approval.future", fields{1: 1}, nil},
	{"choice", "approval.vote", fields{1: 1, 2: 30, 3: nhi.Digest{1}, 4: nhi.Digest{1}}, nil},
	{"assurance", "approval.comment", fields{1: 1, 2: nhi.Digest{1}, 20: fields{1: nhi.ID{1}, 2: 30}}, nil},
	{"field of a detail", "approval.cancel", fields{1: 1}, fields{1: 1, 2: 1, 30: 1}},
	{"state in a detail", "approval.withdraw", fields{1: 1}, fields{1: 1, 2: true, 3: 30}},
}

func recordUnknownContent() {
	l := must(verifytest.New("unknown content", 1))
	l.Level = 6
	tenant := l.AddTenant()
	agent := must(l.NewAgent())
	e := &approval.Evidence{Chains: []approval.Chain{}, Entries: make([]approval.Entry, len(unknownContent))}
	for i, c := range unknownContent {
		envelope := must(nhi.SignEvent(agent.Key, must(l.Event(tenant, agent, c.kind, canon.MustMarshal(c.body)))))
		must(0, l.Append(tenant, agent, envelope, nil, func(leaf *verify.Leaf) {
			if c.detail != nil {
				e.Entries[i].Detail = canon.MustMarshal(c.detail)
				leaf.Outcome.Detail = sha256.Sum256(e.Entries[i].Detail)
			}
		}))
	}
	must(0, l.Seal())
	for i := range e.Entries {
		e.Entries[i].Proof = must(must(l.EventProof(tenant, i)).Encode())
	}
	must(0, os.MkdirAll(path.Dir(unknownFile), 0o755))
	must(0, os.WriteFile(unknownFile, must(e.Encode()), 0o644))
	must(0, os.WriteFile(trustOf(unknownFile), l.Trust(), 0o644))
}

// addUnknownContent records that unknown content needs a newer version only if it is in the log.
func (m *manifest) addUnknownContent() {
	if _, err := os.Stat(unknownFile); err != nil && *update {
		recordUnknownContent()
	}
	only := func(i int, edit func(*approval.Entry)) []byte {
		e := must(approval.Decode(read(unknownFile)))
		e.Entries = e.Entries[i : i+1]
		edit(&e.Entries[0])
		return must(e.Encode())
	}
	for i, c := range unknownContent {
		m.expectClass(unknownFile, "unknown "+c.what, "proofs", verify.ClassMalformed, only(i, func(*approval.Entry) {}))
		m.expectClass(unknownFile, "unknown "+c.what+", outside the log", "proofs", verify.ClassTampering, only(i, func(e *approval.Entry) {
			editProof(&e.Proof, func(p *verify.EventProof) { p.Path[0][0] ^= 1 })
		}))
	}
	m.expectClass(unknownFile, "changed unknown field", "proofs", verify.ClassTampering, only(0, func(e *approval.Entry) {
		editProof(&e.Proof, func(p *verify.EventProof) { replace(&p.Payload, "\x18\x1e\x01", "\x18\x1e\x02") })
	}))
	m.expectClass(unknownFile, "changed unknown detail", "proofs", verify.ClassTampering, only(4, func(e *approval.Entry) {
		e.Detail[len(e.Detail)-1]++
	}))
	m.add(unknownFile, "unknown field, trust file of another ledger", "teams/trust.txt", only(0, func(*approval.Entry) {}))
}
