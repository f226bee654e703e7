package kind

// ReleaseBody is the body of `quota.release`, by a tenant admin or the tenant's authority. It frees
// what a lease or reservation holds and charges nothing. The holder can still settle. The detail of
// an accepted event is [Closed].
type ReleaseBody struct {
	Lease uint64 `cbor:"1,keyasint"`
}

// Encode returns the canonical body.
func (b ReleaseBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeReleaseBody parses and checks the body of `quota.release`.
func DecodeReleaseBody(body []byte) (*ReleaseBody, error) {
	var b ReleaseBody
	return &b, decode(body, &b, b.Check, "release")
}

// Check refuses what is out of bounds.
func (b *ReleaseBody) Check() error {
	if b.Lease == 0 {
		return invalid("lease", "is zero")
	}
	return nil
}
