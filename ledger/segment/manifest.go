package segment

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const manifestMagic = "creto-archive/v1\n"

// MaxManifestBytes limits a manifest.
const MaxManifestBytes = 2 << 20

// ManifestFile is the content of a manifest.
type ManifestFile struct {
	Proof  []byte       `cbor:"1,keyasint"`           // event proof file of the leaf that records the segment
	Body   []byte       `cbor:"2,keyasint"`           // that leaf's body
	Range  []nhi.Digest `cbor:"3,keyasint,omitempty"` // compact range of the log at size From
	Hashes []byte       `cbor:"4,keyasint"`           // of the leaves [From, To), including pruned ones
	Path   []nhi.Digest `cbor:"5,keyasint,omitempty"` // consistency proof from size To to the proof's head
}

// Encode returns the object.
func (f *ManifestFile) Encode() ([]byte, error) {
	b, err := canon.Marshal(f)
	return append([]byte(manifestMagic), b...), err
}

// Manifest is a manifest whose hashes lead to the head in its proof. Only verifying Proof against a
// trust file shows that the head is genuine.
type Manifest struct {
	*Segment
	Proof    []byte
	Tenant   nhi.ID
	Recorded int64 // commit time of the leaf that records the segment

	start  []nhi.Digest // compact range at size From
	hashes []byte
}

// DecodeManifest parses a manifest and checks that its fields agree.
func DecodeManifest(object []byte) (*Manifest, error) {
	rest, ok := bytes.CutPrefix(object, []byte(manifestMagic))
	if !ok {
		return nil, errors.New("not an archive manifest, or one from a newer release")
	}
	var f ManifestFile
	if err := canon.UnmarshalMax(rest, &f, MaxManifestBytes); err != nil {
		return nil, fmt.Errorf("decode manifest: %w", err)
	}
	proof, err := verify.DecodeEventProof(f.Proof)
	if err != nil {
		return nil, err
	}
	leaf, err := verify.DecodeLeaf(proof.Leaf)
	if err != nil {
		return nil, err
	}
	if leaf.Kind != Kind || leaf.Payload != nhi.PayloadDigest(f.Body) {
		return nil, errors.New("the proof is not about this segment")
	}
	s, err := Decode(f.Body)
	if err != nil {
		return nil, err
	}
	head, err := verify.DecodeHeadLeaf(proof.Head)
	if err != nil {
		return nil, err
	}
	if err := f.checkHashes(s, head); err != nil {
		return nil, fmt.Errorf("the leaf hashes do not match the log: %w", err)
	}
	return &Manifest{Segment: s, Proof: f.Proof, Tenant: proof.Tenant, Recorded: leaf.Time, start: f.Range, hashes: f.Hashes}, nil
}

func (f *ManifestFile) checkHashes(s *Segment, head *verify.HeadLeaf) error {
	if uint64(len(f.Hashes)) != (s.To-s.From)*uint64(digestSize) {
		return errors.New("wrong number of hashes")
	}
	root, err := extend(s.From, f.Range, f.Hashes)
	if err != nil {
		return err
	}
	if root != s.Root {
		return errors.New("wrong root")
	}
	return verify.VerifyConsistency(s.To, head.Size, f.Path, s.Root, head.Root)
}

// extend returns the root of a log that has some leaf hashes after a compact range.
func extend(size uint64, compact []nhi.Digest, hashes []byte) (nhi.Digest, error) {
	tree, err := verify.ResumeTree(size, slices.Clone(compact))
	if err != nil {
		return nhi.Digest{}, err
	}
	for hash := range slices.Chunk(hashes, digestSize) {
		if err := tree.Append(nhi.Digest(hash)); err != nil {
			return nhi.Digest{}, err
		}
	}
	return tree.Root()
}

// RootAt returns the log's root at a size from From to To.
func (m *Manifest) RootAt(size uint64) (nhi.Digest, error) {
	if size < m.From || size > m.To {
		return nhi.Digest{}, fmt.Errorf("size %d is outside segment %s", size, m.Name)
	}
	return extend(m.From, m.start, m.hashes[:(size-m.From)*uint64(digestSize)])
}

// ReadPart decodes a part's object, and checks that it is unchanged and that each leaf is in the log.
func (m *Manifest) ReadPart(p *Part, object []byte) ([]Event, error) {
	if err := p.Check(object); err != nil {
		return nil, err
	}
	events, _, err := DecodePart(object)
	if err != nil {
		return nil, err
	}
	if uint64(len(events)) != p.Events {
		return nil, fmt.Errorf("it has %d events, but the ledger recorded %d", len(events), p.Events)
	}
	for i := range events {
		index := events[i].Leaf.Index
		if index < m.From || index >= m.To || verify.LeafHash(events[i].Raw) != nhi.Digest(m.hashes[(index-m.From)*uint64(digestSize):]) {
			return nil, fmt.Errorf("its leaf %d is not in the log", index)
		}
	}
	return events, nil
}
