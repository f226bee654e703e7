package segment

import (
	"crypto/sha256"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

func FuzzDecodeFrames(f *testing.F) {
	payload, detail := []byte{0xa0}, []byte{0x80}
	signature := &Signature{Batch: true, Bytes: []byte("signature"), Digests: []nhi.Digest{{1}, nhi.PayloadDigest(payload)}}
	leaf := &verify.Leaf{
		V: verify.LeafVersion, Slot: 1, Time: 1, Kind: "usage", Payload: nhi.PayloadDigest(payload), Signature: sha256.Sum256(signature.Bytes),
		Agent: nhi.ID{1}, Outcome: verify.Outcome{Detail: sha256.Sum256(detail)},
	}
	raw, err := leaf.AppendTo(nil)
	if err != nil {
		f.Fatal(err)
	}
	var w PartWriter
	w.Add(&Event{Raw: raw, Leaf: leaf, Payload: payload, Detail: detail, Signature: signature})
	if events, err := decodeFrames(w.frames); err != nil || events[0].Position != 1 {
		f.Fatalf("got %+v, %v", events, err)
	}
	f.Add(w.frames)
	f.Fuzz(func(t *testing.T, frames []byte) {
		events, _ := decodeFrames(frames)
		for _, e := range events {
			if nhi.PayloadDigest(e.Payload) != e.Leaf.Payload || e.Signature != nil && e.Signature.Digests[e.Position] != e.Leaf.Payload {
				t.Errorf("accepted %+v", e)
			}
		}
		if _, err := DecodeManifest(append([]byte(manifestMagic), frames...)); err == nil {
			t.Error("accepted a manifest without a proof")
		}
	})
}

func FuzzDecodeLoss(f *testing.F) {
	for _, class := range []uint8{1, 4, ManifestClass} {
		body, _ := (&Loss{Ranges: []LossRange{{Class: class, From: 3, To: 9}}}).Encode()
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		loss, err := DecodeLoss(body)
		if err != nil {
			return
		}
		if r := loss.Ranges[0]; !(Losses{{Loss: loss}}).Has(r.Class, r.From) || r.Class == 4 {
			t.Errorf("accepted %+v", loss)
		}
	})
}
