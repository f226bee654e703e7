package verify_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// wantClass verifies a file. The class "" means that it needs a newer version.
func (f *fixture) wantClass(t *testing.T, name string, file []byte, o verify.Options, class verify.FailureClass) {
	t.Helper()
	r, err := verify.VerifyAny(bytes.NewReader(file), f.trust, o)
	if err == nil || r.OK {
		t.Fatalf("%s: the file verified", name)
	}
	newer := errors.Is(err, verify.ErrNewerVersion) && strings.Contains(r.Failure.Hint(), "needs a newer version")
	switch got := r.Failure; {
	case class == "" && (!newer || got.Class != verify.ClassMalformed || got.ExitCode != verify.ExitMalformed):
		t.Errorf("%s: got %v with exit code %d, want that it needs a newer version", name, err, got.ExitCode)
	case class != "" && (newer || got.Class != class):
		t.Errorf("%s: got %v, want the class %s", name, err, class)
	}
}

// withField appends a field to an encoded map of fewer than 23 fields.
func withField(encoded []byte) []byte {
	return slices.Concat([]byte{encoded[0] + 1}, encoded[1:], []byte{0x18, 30, 1})
}

func TestNewerFormats(t *testing.T) {
	f := newFixture(t, 1)
	proof := f.proof(t, f.one, 0)
	wrap := func(kind verify.FileKind, body []byte) []byte {
		return must[[]byte](t)(verify.EncodeContainer(kind, body))
	}
	export := must[[]byte](t)(f.Completeness(f.one, 0, f.Time, 0, 2))
	const endFrame = 5 + 8 + sha256.Size
	end := len(export) - endFrame
	frames := slices.Concat(export[:end], binary.BigEndian.AppendUint32([]byte{9}, 1), []byte{0xa0})
	sum := sha256.Sum256(frames)
	newerKey := *proof
	newerKey.Key = &verify.KeyRecord{Suite: 9, Public: make([]byte, 77)}
	audit := must[*verify.AuditFile](t)(f.Audit(f.Nodes[0], 1, 2, nil))
	audit.Key = *newerKey.Key
	for name, file := range map[string][]byte{
		"version of an export":   bytes.Replace(export, []byte("/v1\n"), []byte("/v2\n"), 1),
		"version of a container": slices.Concat([]byte{0xa4, 1, 2}, encode(t, proof)[3:]),
		"version of evidence":    []byte("creto-approval/v2\n"),
		"version of tlog-proof":  []byte("c2sp.org/tlog-proof@v2\n"),
		"format":                 []byte("creto-payment/v1\n"),
		"kind of proof":          wrap("future", emptyBody),
		"field of a container":   withField(encode(t, proof)),
		"field of a proof":       wrap(verify.KindEvent, withField(canon.MustMarshal(proof))),
		"frame":                  slices.Concat(frames, export[end:len(export)-sha256.Size], sum[:]),
		"suite of a node":        encode(t, audit),
	} {
		f.wantClass(t, name, file, verify.Options{}, "")
	}
	f.wantClass(t, "suite of a statement beside an export", export, verify.Options{Audits: [][]byte{encode(t, audit)}}, "")
	f.wantClass(t, "frame without a new checksum", slices.Concat(frames, export[end:]), verify.Options{}, verify.ClassDamaged)
	f.wantClass(t, "format of another package", []byte("creto-approval/v1\n"), verify.Options{}, verify.ClassMalformed)
	f.wantClass(t, "suite at a known level", encode(t, &newerKey), verify.Options{}, verify.ClassTampering)
}

// Proved content that is unknown needs a newer version at every level. A broken rule, or an unknown
// value that no digest covers, needs one only above MaxFeatureLevel.
func TestContentOfNewerCluster(t *testing.T) {
	for level, ifNewer := range map[uint64]verify.FailureClass{verify.MaxFeatureLevel: verify.ClassTampering, verify.MaxFeatureLevel + 1: ""} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			f := newFixture(t, 1)
			f.Level = level
			link := canon.MustMarshal(map[int]any{10: 0, 22: map[int]any{1: "future"}})
			f.appendSigned(t, "future.kind", emptyBody, func(e *nhi.Event) { e.Link = verify.LinkID(link) }) // 10
			f.appendSigned(t, "identity.adopt", emptyBody, nil)                                              // 11
			f.lone(t, f.one, nil, nil)                                                                       // 12
			f.lone(t, f.two, nil, nil)
			f.lone(t, f.two, nil, nil)
			f.two.Leaves[1].Leaf = withField(f.two.Leaves[1].Leaf)
			check(t, f.Seal())
			edited := func(index int, edit func(*verify.EventProof)) []byte {
				p := f.proof(t, f.one, index)
				edit(p)
				return encode(t, p)
			}
			var plain verify.Options
			strict := verify.Options{Content: func(*nhi.Event, *nhi.PublicKey) (string, error) { return "", errors.New("invalid statement") }}
			undecoded := verify.Options{Content: func(*nhi.Event, *nhi.PublicKey) (string, error) { return "", canon.UnknownField }}
			unchanged := edited(10, func(*verify.EventProof) {})
			if r, err := verify.VerifyEventProof(unchanged, f.trust, plain); err != nil || r.FromNewerCluster() != (ifNewer == "") {
				t.Fatalf("got %v at level %d, want a valid proof at level %d", err, r.FeatureLevel, level)
			}
			registration := f.proof(t, f.one, 11)
			export := func() []byte { return must[[]byte](t)(f.Completeness(f.two, 0, f.Time, 0, 3)) }

			f.wantClass(t, "statement", unchanged, strict, ifNewer)
			f.wantClass(t, "field of a statement", unchanged, undecoded, "")
			f.wantClass(t, "link", edited(10, func(p *verify.EventProof) { p.Links = [][]byte{link} }), plain, "")
			f.wantClass(t, "suite", edited(10, func(p *verify.EventProof) { p.Key = &verify.KeyRecord{Suite: 9, Public: []byte{1}} }), plain, ifNewer)
			f.wantClass(t, "registration", edited(12, func(p *verify.EventProof) {
				p.Register = &verify.Registration{Payload: registration.Payload, Leaf: registration.Leaf, Path: registration.Path}
			}), plain, "")
			f.wantClass(t, "leaf of an export", export(), plain, "")

			for name, edit := range map[string]func(*verify.EventProof){
				"other link":      func(p *verify.EventProof) { p.Links = [][]byte{emptyBody} },
				"other event":     func(p *verify.EventProof) { p.Payload = registration.Payload },
				"relabeled suite": func(p *verify.EventProof) { p.Key.Suite = 9 },
			} {
				f.wantClass(t, name, edited(10, edit), plain, verify.ClassTampering)
			}
			f.wantClass(t, "other path", edited(10, func(p *verify.EventProof) { p.Path = p.Path[1:] }), strict, verify.ClassTampering)
			f.wantClass(t, "field outside the log", edited(10, func(p *verify.EventProof) { p.Path = p.Path[1:] }), undecoded, verify.ClassTampering)
			f.wantClass(t, "claimed level", edited(10, func(p *verify.EventProof) {
				spine := must[*verify.SpineLeaf](t)(verify.DecodeSpineLeaf(p.Spine))
				spine.ActiveVersion = 99
				p.Spine = must[[]byte](t)(spine.Encode())
			}), strict, verify.ClassTampering)
			// The file gets a leaf that the sealed root does not cover.
			file := export()
			leaf := f.two.Leaves[1].Leaf
			file[bytes.Index(file, leaf)+len(leaf)-1]++
			sum := sha256.Sum256(file[:len(file)-5-8-sha256.Size])
			copy(file[len(file)-sha256.Size:], sum[:])
			f.wantClass(t, "altered leaf of an export", file, plain, verify.ClassTampering)
		})
	}
}
