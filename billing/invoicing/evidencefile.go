package invoicing

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/transparency-dev/merkle/compact"
	"github.com/transparency-dev/merkle/rfc6962"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// EvidenceMagic starts an evidence file. Byte strings follow, each after its length as a uvarint:
// the header, then leaf, payload and gap for each entry, then an entry with an empty leaf. A gap
// is the compact range of the leaves that are skipped before the entry. In a redacted entry, it also
// has the hash of the entry's leaf in the log. See docs/formats.md.
const EvidenceMagic = "creto-invoice/v1\n"

// EvidenceExtension is the file name extension of evidence files.
const EvidenceExtension = ".creto-invoice"

const (
	maxEvidenceHeader = 16 << 20
	maxGap            = (2*53 + 1) * sha256.Size
)

// EvidenceHeader is the first part of an evidence file.
type EvidenceHeader struct {
	// Proof is an event proof. Its head covers all entries.
	Proof []byte `cbor:"1,keyasint"`
	// Issued says that Proof is that of the issue record. For a draft it is that of an entry.
	Issued bool `cbor:"2,keyasint,omitempty"`
	// Book is the result of pricebook.PackBook. It is empty if the invoice has its charges.
	Book []byte `cbor:"3,keyasint,omitempty"`
	// Zone is the tenant's time zone. Rules has the TZif data of the zones that the records use.
	Zone  string            `cbor:"4,keyasint"`
	Rules map[string][]byte `cbor:"5,keyasint,omitempty"`
	// Restated says that the file has the events of the months that the invoice restates.
	Restated bool `cbor:"6,keyasint,omitempty"`
	// Invoice is set in the evidence of a credit note. It is the corrected invoice, from Compress.
	Invoice []byte `cbor:"7,keyasint,omitempty"`
}

// AppendEvidenceHeader appends the start of an evidence file to dst.
func AppendEvidenceHeader(dst []byte, h *EvidenceHeader) ([]byte, error) {
	raw, err := canon.Marshal(h)
	return appendString(append(dst, EvidenceMagic...), raw), err
}

// AppendEvidenceEntry appends an entry to dst. An entry without a leaf ends the file.
func AppendEvidenceEntry(dst, leaf, payload, gap []byte) []byte {
	return appendString(appendString(appendString(dst, leaf), payload), gap)
}

func appendString(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func readString(r *bufio.Reader, limit uint64) ([]byte, error) {
	n, err := binary.ReadUvarint(r)
	if err == nil && n > limit {
		return nil, fmt.Errorf("a field has %d bytes, and the limit is %d", n, limit)
	}
	var b []byte
	if err == nil && n > 0 {
		b = make([]byte, n)
		_, err = io.ReadFull(r, b)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, errors.New("the file is truncated")
	}
	return b, err
}

func readEvidenceHeader(r *bufio.Reader) (*EvidenceHeader, error) {
	magic := make([]byte, len(EvidenceMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != EvidenceMagic {
		if name, _, _ := strings.Cut(EvidenceMagic, "/"); err == nil && strings.HasPrefix(string(magic), name+"/v") && !strings.HasSuffix(string(magic), "\r") {
			return nil, fmt.Errorf("its format %w", verify.ErrNewerVersion)
		}
		return nil, errors.New("it is not an invoice evidence file")
	}
	raw, err := readString(r, maxEvidenceHeader)
	if err != nil {
		return nil, err
	}
	h := new(EvidenceHeader)
	if err := canon.UnmarshalMax(raw, h, maxEvidenceHeader); errors.Is(err, canon.UnknownField) {
		return nil, fmt.Errorf("its header has an unknown field and %w", verify.ErrNewerVersion)
	} else if err != nil {
		return nil, errors.New("its header is damaged")
	}
	return h, nil
}

// readEvidenceEntries passes each entry to visit, and fails unless all are leaves of the log with
// the given head. What visit sees is proven only if the result is nil, and the entry is not redacted.
func readEvidenceEntries(r *bufio.Reader, head *verify.HeadLeaf, visit func(leaf *verify.Leaf, payload []byte, redacted bool) error) error {
	factory := &compact.RangeFactory{Hash: rfc6962.DefaultHasher.HashChildren}
	tree := factory.NewEmptyRange(0)
	skip := func(gap []byte, to uint64) error {
		if to < tree.End() || to > head.Size || len(gap) != sha256.Size*compact.RangeSize(tree.End(), to) {
			return errors.New("its entries are out of order or incomplete")
		}
		var hashes [][]byte
		for ; len(gap) > 0; gap = gap[sha256.Size:] {
			hashes = append(hashes, gap[:sha256.Size])
		}
		skipped, err := factory.NewRange(tree.End(), to, hashes)
		if err != nil {
			return err
		}
		return tree.AppendRange(skipped, nil)
	}
	for {
		var entry [3][]byte
		for i, limit := range [...]uint64{verify.MaxLeafSize, nhi.MaxPayloadBytes, maxGap} {
			var err error
			if entry[i], err = readString(r, limit); err != nil {
				return err
			}
		}
		raw, payload, gap := entry[0], entry[1], entry[2]
		if raw == nil {
			if _, err := r.ReadByte(); payload != nil || !errors.Is(err, io.EOF) {
				return errors.New("it has data after its last entry")
			}
			if err := skip(gap, head.Size); err != nil {
				return err
			}
			if root, err := tree.GetRootHash(nil); err != nil || string(root) != string(head.Root[:]) {
				return errors.New("its events do not match the log's signed root hash")
			}
			return nil
		}
		leaf, err := verify.DecodeLeaf(raw)
		if err != nil {
			return err
		}
		if payload != nil && nhi.PayloadDigest(payload) != leaf.Payload {
			return fmt.Errorf("event %d does not match its leaf", leaf.Index)
		}
		hash := verify.LeafHash(raw)
		redacted := leaf.Index >= tree.End() && len(gap) == sha256.Size*(compact.RangeSize(tree.End(), leaf.Index)+1)
		if redacted {
			copy(hash[:], gap[len(gap)-sha256.Size:])
			gap = gap[:len(gap)-sha256.Size]
		}
		if err := skip(gap, leaf.Index); err != nil {
			return err
		}
		if err := tree.Append(hash[:], nil); err != nil {
			return err
		}
		if err := visit(leaf, payload, redacted); err != nil {
			return err
		}
	}
}
