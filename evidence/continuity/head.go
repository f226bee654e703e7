package continuity

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/control"
)

// Head is what an export rests on: a checkpoint of the spine, and a head of the tenant's log under it.
type Head struct {
	spine signedHead
	log   verify.Checkpoint
}

// ReadHead reads the head of a completeness file or a control record. It verifies nothing.
func ReadHead(export io.Reader) (*Head, error) {
	r := bufio.NewReader(export)
	start, _ := r.Peek(len(control.Magic)) // the next read reports an error again
	for _, magic := range []string{control.Magic, control.MagicV2, control.MagicV3} {
		if bytes.Equal(start, []byte(magic)) {
			_, _ = r.Discard(len(magic))
			return readRecordHead(r)
		}
	}
	h, err := verify.ReadCompletenessHeader(r)
	if err != nil {
		return nil, err
	}
	return newHead(h.End.Head, h.End.SpineProof)
}

func readRecordHead(r io.Reader) (*Head, error) {
	frame, err := control.ReadFrame(r)
	if err != nil {
		return nil, err
	}
	header, ok := frame.(*control.Header)
	if !ok {
		return nil, errors.New("the control record has no header")
	}
	proof, err := verify.DecodeEventProof(header.Proof)
	if err != nil {
		return nil, err
	}
	return newHead(proof.Head, proof.SpineProof)
}

func newHead(headLeaf, spineProof []byte) (*Head, error) {
	log, err := verify.DecodeHeadLeaf(headLeaf)
	if err != nil {
		return nil, err
	}
	proof, err := verify.ParseTLogProof(spineProof)
	if err != nil {
		return nil, err
	}
	note, err := verify.ParseNote(proof.Checkpoint)
	if err != nil {
		return nil, err
	}
	spine, err := verify.ParseCheckpoint(note.Text)
	if err != nil {
		return nil, err
	}
	return &Head{signedHead{spine, note}, verify.Checkpoint{Origin: log.Origin, Size: log.Size, Root: log.Root}}, nil
}
