package approval

import (
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func TestJoinedQuorum(t *testing.T) {
	const grant, claim = 10, 20
	owner, first, second := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	leaf := func(index uint64, name string, body any) *record {
		return &record{Leaf: &verify.Leaf{Index: index, Kind: name}, body: body}
	}
	for _, c := range []struct {
		name  string
		index uint64
		join  kind.JoinBody
		valid bool
	}{
		{"voters before the claim", claim - 1, kind.JoinBody{Human: first, Other: second}, false},
		{"owner before the claim", claim - 1, kind.JoinBody{Human: first, Other: owner}, false},
		{"voters after the claim", claim + 1, kind.JoinBody{Human: first, Other: second}, true},
		{"somebody else", claim - 1, kind.JoinBody{Human: first, Other: nhi.ID{4}}, true},
		{"different people", claim - 1, kind.JoinBody{Human: first, Other: second, Different: true}, true},
	} {
		v := &verifier{
			file: &Evidence{Request: 1}, request: &record{chain: []nhi.ID{owner}}, grant: leaf(grant, kind.Granted, nil),
			records: []*record{leaf(claim, kind.Claim, &kind.ClaimBody{Request: 1}), leaf(c.index, kind.Join, &c.join)},
			chains:  []*chain{{Chain: kind.Chain{Steps: []kind.Step{{Eligible: []nhi.ID{first, second}, Approve: 2}}}, deadline: 1}},
		}
		for _, human := range []nhi.ID{first, second} {
			v.votes = append(v.votes, &vote{Vote: Vote{Counted: true}, human: human, choice: kind.Approve})
		}
		if err := v.checkJoinedQuorum(); (err == nil) != c.valid {
			t.Errorf("%s: got %v, want valid = %t", c.name, err, c.valid)
		}
	}
}
