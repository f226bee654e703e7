package invoicing

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

// Whatever a file holds, only the leaves of the log can pass.
func FuzzEvidenceFile(f *testing.F) {
	leaf, err := (&verify.Leaf{V: verify.LeafVersion, Kind: "usage", Index: 1}).Encode()
	if err != nil {
		f.Fatal(err)
	}
	skipped := verify.LeafHash([]byte("another customer's leaf"))
	head := &verify.HeadLeaf{Size: 2, Root: verify.NodeHash(skipped, verify.LeafHash(leaf))}
	read := func(file []byte) (indices []uint64, err error) {
		r := bufio.NewReader(bytes.NewReader(file))
		if _, err := readEvidenceHeader(r); err != nil {
			return nil, err
		}
		err = readEvidenceEntries(r, head, func(l *verify.Leaf, _ []byte, redacted bool) error {
			if !redacted {
				indices = append(indices, l.Index)
			}
			return nil
		})
		return indices, err
	}
	valid, err := AppendEvidenceHeader(nil, &EvidenceHeader{Proof: []byte{1}, Book: []byte{2}, Zone: "UTC"})
	valid = AppendEvidenceEntry(AppendEvidenceEntry(valid, leaf, nil, skipped[:]), nil, nil, nil)
	if indices, readErr := read(valid); err != nil || readErr != nil || len(indices) != 1 {
		f.Fatalf("the seed gives leaves %v and errors %v, %v; want leaf 1", indices, err, readErr)
	}
	f.Add(valid)
	f.Add([]byte(EvidenceMagic + "\xff\xff\xff\xff\x7f"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if indices, err := read(file); err == nil && (len(indices) > 1 || len(indices) == 1 && indices[0] != 1) {
			t.Errorf("leaves %v pass", indices)
		}
	})
}
