//go:build linux

package company

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/test/internal/expect"
)

// A runFile is evidence that a test edits. Its proofs and its checksum stay valid.
type runFile struct {
	*run.Evidence
	t *testing.T
}

func readRun(t *testing.T, path string) runFile {
	e, err := run.Decode([]byte(readFile(t, path)))
	expect.NoError(t, err)
	return runFile{e, t}
}

func (f runFile) proof(e run.Entry) []byte {
	proof, err := f.Open(e.Proof)
	expect.NoError(f.t, err)
	return proof
}

func (f runFile) leaf(e run.Entry) *verify.Leaf {
	_, leaf, err := container.DecodeProof(f.proof(e))
	expect.NoError(f.t, err)
	return leaf
}

// removeLast removes the last leaf of a kind, and the later ones that could refer to it.
func (f runFile) removeLast(kind string) {
	family, _, _ := strings.Cut(kind, ".")
	for i, e := range slices.Backward(f.Entries) {
		if strings.Contains(f.leaf(e).Kind, family) {
			f.Entries = slices.Delete(f.Entries, i, i+1)
		}
		if f.leaf(e).Kind == kind {
			return
		}
	}
}

// addFrom adds another file's first leaf of a kind, in the log's order.
func (f runFile) addFrom(other runFile, kind string) {
	e := other.Entries[slices.IndexFunc(other.Entries, func(e run.Entry) bool { return other.leaf(e).Kind == kind })]
	start := binary.BigEndian.AppendUint32(nil, uint32(len(f.Pool)))
	f.Pool = append(f.Pool, other.proof(e)...)
	e.Proof = binary.BigEndian.AppendUint32(start, uint32(len(f.Pool)))
	f.Entries = append(f.Entries, e)
	slices.SortFunc(f.Entries, func(a, b run.Entry) int { return cmp.Compare(f.leaf(a).Index, f.leaf(b).Index) })
}

// wantTamperingFails removes a file's last call and its approved push, and adds a call and an action
// from a parallel run of the same agent.
func (c *company) wantTamperingFails(t *testing.T, s *shell, file, parallel string) {
	const call, action = "inference.reserve", "approval.request"
	other := readRun(t, s.path(parallel))
	for _, change := range []struct {
		name, want string
		edit       func(runFile)
	}{
		{"without a call", "counted", func(f runFile) { f.removeLast(call) }},
		{"without an action", "counted", func(f runFile) { f.removeLast(action) }},
		{"with another run's call", "does not belong", func(f runFile) { f.addFrom(other, call) }},
		{"with another run's action", "does not belong", func(f runFile) { f.addFrom(other, action) }},
	} {
		f := readRun(t, s.path(file))
		change.edit(f)
		forged, err := f.Encode()
		expect.NoError(t, err)
		s.write(t, "forged.creto-run", string(forged))
		r := s.try(t, "verify", "forged.creto-run", "--trust", c.operator.path("cluster/trust.txt"))
		if r.code == 0 || !strings.Contains(r.stdout+r.stderr, change.want) {
			t.Errorf("the file %s: want a failure with %q:\n%s", change.name, change.want, r)
		}
	}
}
