package verify_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// forked are two ledgers with the same keys that differ from epoch 4 on.
func forked(t testing.TB) (honest, liar *fixture) {
	t.Helper()
	honest, liar = grown(t, 3), grown(t, 3)
	leaf := liar.Epochs[3].Leaf
	leaf.StateHash[0] ^= 1
	liar.Epochs[3].Spine = must[[]byte](t)(leaf.Encode())
	return honest, liar
}

// heads returns the spine's leaf hashes.
func heads(f *fixture, size int) []nhi.Digest {
	var out []nhi.Digest
	for _, e := range f.Epochs[:size] {
		out = append(out, verify.LeafHash(e.Spine))
	}
	return out
}

// evidence is a fork file of the honest head at one size and the liar's at another, with chosen numbers of nodes that signed.
func evidence(t testing.TB, honest, liar *fixture, size, nodes, liarSize, liarNodes int) *verify.ForkFile {
	t.Helper()
	p := &verify.ForkFile{
		LedgerID: honest.ID,
		First:    must[*verify.Note](t)(honest.CheckpointAt(size, nodes)).Marshal(),
		Second:   must[*verify.Note](t)(liar.CheckpointAt(liarSize, liarNodes)).Marshal(),
	}
	if size != liarSize {
		c := must[*verify.ConsistencyFile](t)(liar.Consistency(size, liarSize))
		root := verify.NewSmallTree(heads(liar, size)).Root()
		p.Prefix, p.Path = &root, c.Path
	}
	return p
}

// onlySigner leaves a note the lines of keys whose name has the suffix.
func onlySigner(t testing.TB, raw []byte, name func(string) bool) []byte {
	t.Helper()
	n := must[*verify.Note](t)(verify.ParseNote(raw))
	n.Signatures = slices.DeleteFunc(n.Signatures, func(s verify.NoteSignature) bool { return !name(s.Name) })
	return n.Marshal()
}

// broken changes the signatures of keys whose name fits so that they do not hold.
func broken(t testing.TB, raw []byte, name func(string) bool) []byte {
	t.Helper()
	n := must[*verify.Note](t)(verify.ParseNote(raw))
	for i, s := range n.Signatures {
		if name(s.Name) {
			n.Signatures[i].Blob = bytes.Clone(s.Blob)
			n.Signatures[i].Blob[len(s.Blob)-1] ^= 1
		}
	}
	return n.Marshal()
}

// TestTlog08ForkEvidence shows that two heads of one log which contradict one another are evidence that a third party can check with
// nothing but its trust file, at equal and at different sizes, and against whom; and that what is no contradiction is none.
func TestTlog08ForkEvidence(t *testing.T) {
	honest, liar := forked(t)
	isLog := func(s string) bool { return strings.HasSuffix(s, "/spine") }
	isNode := func(s string) bool { return strings.Contains(s, "/node/") }
	for _, c := range []struct {
		name  string
		p     *verify.ForkFile
		edit  func(*verify.ForkFile)
		step  string
		class verify.FailureClass
		code  int
		says  string
	}{
		{"equal sizes, all signed both", evidence(t, honest, liar, 6, 3, 6, 3), nil, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "/spine"},
		{"another size", evidence(t, honest, liar, 5, 3, 9, 3), nil, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "/spine"},
		{"a size that is a power of two", evidence(t, honest, liar, 4, 3, 9, 3), nil, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "/spine"},
		{"the log key alone", evidence(t, honest, liar, 6, 3, 6, 0), nil, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "/spine"},
		{"a node with its keys, twice", evidence(t, honest, liar, 6, 3, 6, 1), func(p *verify.ForkFile) {
			p.First, p.Second = onlySigner(t, p.First, isNode), onlySigner(t, p.Second, isNode)
		}, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "/node/"},
		{"a node against the quorum", evidence(t, honest, liar, 6, 2, 6, 3), func(p *verify.ForkFile) {
			first := must[*verify.Note](t)(verify.ParseNote(p.First))
			p.Second = onlySigner(t, p.Second, func(s string) bool {
				return isNode(s) && !slices.ContainsFunc(first.Signatures, func(l verify.NoteSignature) bool { return l.Name == s })
			})
		}, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "against the quorum"},
		{"the same head", evidence(t, honest, honest, 6, 3, 6, 3), nil, verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"a prefix", evidence(t, honest, honest, 5, 3, 9, 3), nil, verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"before the fork", evidence(t, honest, liar, 3, 3, 9, 3), nil, verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"a prefix that is not shown", evidence(t, honest, liar, 5, 3, 9, 3), func(p *verify.ForkFile) { p.Prefix[0] ^= 1 },
			verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"no proof", evidence(t, honest, liar, 5, 3, 9, 3), func(p *verify.ForkFile) { p.Prefix, p.Path = nil, nil },
			verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"too much proof", evidence(t, honest, liar, 6, 3, 6, 3), func(p *verify.ForkFile) { p.Prefix = new(nhi.Digest) },
			verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"the larger head first", evidence(t, honest, liar, 5, 3, 9, 3), func(p *verify.ForkFile) { p.First, p.Second = p.Second, p.First },
			verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"another ledger", evidence(t, honest, liar, 6, 3, 6, 3), func(p *verify.ForkFile) { p.LedgerID[0] ^= 1 },
			verify.StepTrust, verify.ClassTrust, verify.ExitUntrusted, ""},
		{"no signer in common, and no quorum", evidence(t, honest, liar, 6, 1, 6, 3), func(p *verify.ForkFile) {
			p.First, p.Second = onlySigner(t, p.First, isNode), onlySigner(t, p.Second, isLog)
		}, verify.StepCheckpoint, verify.ClassTrust, verify.ExitUntrusted, ""},
		{"a made-up head", evidence(t, honest, liar, 6, 3, 6, 3), func(p *verify.ForkFile) {
			n := must[*verify.Note](t)(verify.ParseNote(p.Second))
			n.Text = strings.Replace(n.Text, "\n6\n", "\n7\n", 1)
			p.Second = n.Marshal()
			p.Prefix = new(nhi.Digest)
		}, verify.StepFile, verify.ClassMalformed, verify.ExitMalformed, ""},
		{"a signature that is broken", evidence(t, honest, liar, 6, 3, 6, 3), func(p *verify.ForkFile) {
			p.Second = broken(t, p.Second, isLog)
		}, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "/node/"},
		{"a node against the quorum, beside a signature that is broken", evidence(t, honest, liar, 6, 3, 6, 3), func(p *verify.ForkFile) {
			node := must[*verify.Note](t)(verify.ParseNote(p.Second)).Signatures[1].Name
			p.First = broken(t, p.First, func(s string) bool { return s == node })
			p.Second = onlySigner(t, p.Second, func(s string) bool { return s == node })
		}, verify.StepConsistency, verify.ClassTampering, verify.ExitConsistency, "against the quorum"},
		{"no signature that holds", evidence(t, honest, liar, 6, 3, 6, 3), func(p *verify.ForkFile) {
			p.Second = broken(t, p.Second, func(string) bool { return true })
		}, verify.StepCheckpoint, verify.ClassTampering, verify.ExitUntrusted, "does not hold"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.edit != nil {
				c.edit(c.p)
			}
			file := encode(t, c.p)
			r, err := verify.VerifyAny(bytes.NewReader(file), honest.trust, verify.Options{})
			wantFailure(t, r, err, c.step, c.class, c.code)
			if r.Kind != verify.KindFork || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got kind %q and %v, want a fork that says %q", r.Kind, err, c.says)
			}
		})
	}
}

// A fork file of which one bit was changed is never taken as evidence.
func TestForkFileBits(t *testing.T) {
	lane.Volume(t)
	honest, liar := forked(t)
	file := encode(t, evidence(t, honest, liar, 5, 1, 9, 1))
	for i := 0; i < len(file); i += 7 * flipStride {
		b := bytes.Clone(file)
		b[i] ^= 1 << (i % 8)
		r, err := verify.VerifyAny(bytes.NewReader(b), honest.trust, verify.Options{})
		if f := r.Failure; err == nil || f.ExitCode == verify.ExitConsistency {
			t.Fatalf("byte %d changed: got %v, want no evidence", i, err)
		}
	}
}
