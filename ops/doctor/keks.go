package doctor

import (
	"maps"
	"slices"
)

const fixMissingKEK = "do not destroy that key; put it back in `keks`, where the default is `file: keys/kek`, and restart the node; " +
	"remove a key only after `creto kek rotate` has rewrapped every record key"

// CheckKEKs reports the key-encryption keys that the ledger needs and a node lacks.
func (r *Report) CheckKEKs(n Node) {
	c, st := r.check("kek", "", n), n.Status.GetKeyEncryption()
	if id := st.GetMissingCurrent(); id != "" {
		c.fail(fixMissingKEK, "lacks the current key-encryption key %s, so it cannot read or write addenda", id)
	} else if st != nil && !st.GetCounted() {
		c.skip("the node is still reading which key-encryption keys the ledger needs")
	}
	for _, id := range slices.Sorted(maps.Keys(st.GetMissing())) {
		if id != st.GetMissingCurrent() {
			c.warn(fixMissingKEK, "lacks the key-encryption key %s; addenda that cannot be read without it: %d", id, st.GetMissing()[id])
		}
	}
}
