package nhi

import "crypto/sha256"

// Addendum is personal or bulky data beside an event. The event commits to it by
// its salted digest, so that it can be erased and the event still verifies; the
// salt, erased with it, keeps the digest from giving the data away.
type Addendum struct {
	Salt [16]byte `cbor:"1,keyasint"`
	Data []byte   `cbor:"2,keyasint"`
}

// AddendumDigest is SHA-256("creto/addendum/v1\0" ‖ salt ‖ data).
func AddendumDigest(a Addendum) Digest {
	var d Digest
	h := sha256.New()
	writeAll(h, []byte("creto/addendum/v1\x00"), a.Salt[:], a.Data)
	h.Sum(d[:0])
	return d
}

// MaxLargeAddendumBytes is the size limit of the one large addendum that some kinds of events can
// have from feature level 4, in addition to MaxAddendumBytes.
const MaxLargeAddendumBytes = 1 << 20

// CheckAddenda checks addenda against the digests that an event commits to: as
// many, in the same order, within MaxAddenda and MaxAddendumBytes.
func CheckAddenda(e *Event, addenda []Addendum) error {
	return CheckLargeAddenda(e, addenda, Digest{})
}

// CheckLargeAddenda is [CheckAddenda], except that the first addendum with the digest large has its
// own limit, MaxLargeAddendumBytes. A zero digest means that there is none.
func CheckLargeAddenda(e *Event, addenda []Addendum, large Digest) error {
	bad := func(field string, err error) error {
		return &InvalidError{Object: "addenda", Field: field, Err: err}
	}
	if len(addenda) > MaxAddenda {
		return bad("", ErrTooMany)
	}
	if len(addenda) != len(e.Addenda) {
		return bad("count", ErrSyntax)
	}
	total := 0
	for i := range addenda {
		if large != (Digest{}) && e.Addenda[i] == large && len(addenda[i].Data) <= MaxLargeAddendumBytes {
			large = Digest{}
			continue
		}
		if total += len(addenda[i].Data); total > MaxAddendumBytes {
			return bad("", ErrTooLarge)
		}
	}
	for i := range addenda {
		if AddendumDigest(addenda[i]) != e.Addenda[i] {
			return bad("digest", ErrAddendum)
		}
	}
	return nil
}
