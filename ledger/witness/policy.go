package witness

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/ledger/verify"
)

// MaxWitnesses bounds a policy: that many are asked side by side.
const MaxWitnesses = 32

// Group is the name under which a trust file has the policy's quorum: whoever wants proofs that are witnessed makes it the
// quorum, together with the nodes'.
const Group = "witnessed"

// Strict is the name of the group that holds when both the node quorum and the policy's do.
const Strict = "published-and-witnessed"

// ErrPolicy is what every policy that cannot be used matches with errors.Is.
var ErrPolicy = errors.New("policy of witnesses cannot be used")

// Policy says which witnesses are asked, and which of them are wanted.
type Policy struct {
	Witnesses []verify.TrustWitness // each with an URL
	Groups    []verify.TrustGroup
	Quorum    string // a witness, a group, or verify.QuorumNone
}

// ParsePolicy parses the text of a policy: the lines witness, group and quorum of c2sp.org/tlog-policy, as a trust file has them.
// Every witness has an URL, of https but on loopback addresses: what it answers is signed, but for the size that it says it has.
func ParsePolicy(b []byte) (*Policy, error) {
	lines, err := verify.ParsePolicyLines(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPolicy, err)
	}
	p := &Policy{Witnesses: lines.Witnesses, Groups: lines.Groups, Quorum: lines.Quorum}
	if len(p.Witnesses) == 0 || len(p.Witnesses) > MaxWitnesses {
		return nil, fmt.Errorf("%w: %d witnesses", ErrPolicy, len(p.Witnesses))
	}
	for i := range p.Witnesses {
		w := &p.Witnesses[i]
		u, err := url.Parse(w.URL)
		switch {
		case err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "":
			return nil, fmt.Errorf("%w: the URL of witness %q", ErrPolicy, w.Name)
		case u.Scheme != "https" && (u.Scheme != "http" || !loopback.IsHost(u.Hostname())):
			return nil, fmt.Errorf("%w: the URL of witness %q is neither https nor on a loopback address", ErrPolicy, w.Name)
		}
		w.URL = strings.TrimSuffix(w.URL, "/")
		if err := p.named(w.Name); err != nil {
			return nil, err
		}
	}
	for _, g := range p.Groups {
		if err := p.named(g.Name); err != nil {
			return nil, err
		}
		if slices.Contains(g.Members, p.Quorum) {
			return nil, fmt.Errorf("%w: the quorum %q is a member of group %q", ErrPolicy, p.Quorum, g.Name)
		}
	}
	return p, nil
}

// named refuses the names that the trust file has for something else.
func (p *Policy) named(name string) error {
	if slices.Contains([]string{Group, Strict, verify.NodeQuorum}, name) {
		return fmt.Errorf("%w: the name %q is taken", ErrPolicy, name)
	}
	return nil
}

// AddTo names the witnesses in a trust file that is about the cluster's own keys: each of them, the policy's groups, the group
// Group for its quorum and Strict for both quorums. Which quorum it asks for stays as it is: its reader decides.
func (p *Policy) AddTo(t *verify.Trust) {
	t.Witnesses = append(t.Witnesses, p.Witnesses...)
	t.Groups = append(t.Groups, p.Groups...)
	if p.Quorum == verify.QuorumNone {
		return
	}
	t.Groups = append(t.Groups,
		verify.TrustGroup{Name: Group, K: 1, Members: []string{p.Quorum}},
		verify.TrustGroup{Name: Strict, K: 2, Members: []string{t.Quorum, Group}})
}

// quorum says whether the named witnesses are enough. Groups refer to earlier names only.
func (p *Policy) quorum(have map[string]bool) bool {
	if p.Quorum == verify.QuorumNone {
		return len(have) > 0
	}
	holds := make(map[string]bool, len(have)+len(p.Groups))
	for name := range have {
		holds[name] = true
	}
	for _, g := range p.Groups {
		k := 0
		for _, m := range g.Members {
			if holds[m] {
				k++
			}
		}
		holds[g.Name] = k >= g.K
	}
	return holds[p.Quorum]
}
