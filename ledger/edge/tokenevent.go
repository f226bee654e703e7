package edge

import (
	"crypto/sha256"

	"github.com/creto-systems/creto/nhi"
)

// TokenEvent is an event that a node signs for a token's holder.
type TokenEvent struct {
	Key     string // idempotency key, scoped to the token's agent
	Kind    string
	Account nhi.ID
	Link    nhi.LinkID // zero means the token's
	Body    []byte
	Intent  nhi.Digest // what makes a retry the same event
	Addenda []nhi.Addendum
}

// TokenEventID returns the ID of the event with an idempotency key. It does not depend on the token, so
// a retry after a rotation is still recognized.
func TokenEventID(tenant, agent nhi.ID, key string) [16]byte {
	h := sha256.New()
	h.Write([]byte("creto/gw/v1"))
	h.Write(tenant[:])
	h.Write(agent[:])
	h.Write([]byte(key))
	return [16]byte(h.Sum(nil)[:16])
}
