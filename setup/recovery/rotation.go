package recovery

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
)

// RetiredKeys are those that one rotation replaced. Backups from before it need them.
type RetiredKeys struct {
	Signing []keyfile.Key `json:"signing"`
	KEK     []byte        `json:"kek,omitempty"`
}

// Rotation is what the cluster still needs of the old keys.
type Rotation struct {
	KEKs [][]byte `json:"keks,omitempty"`
	// The old CA. There is none after a restore, which makes a new one.
	CACert []byte `json:"ca_cert,omitempty"`
	CAKey  []byte `json:"ca_key,omitempty"`
	// These say that every node trusts the new CA, and that it has a certificate from it.
	CAAdded  bool `json:"ca_added,omitempty"`
	CAActive bool `json:"ca_active,omitempty"`
}

// KeysOf returns all keys that an identity has had, newest first.
func (r *Data) KeysOf(current keyfile.Key) []keyfile.Key {
	keys := []keyfile.Key{current}
	for _, retired := range slices.Backward(r.Retired) {
		for _, key := range retired.Signing {
			if key.ID == current.ID {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// ReplaceKeys retires the keys in r, and makes new ones.
func (r *Data) ReplaceKeys(trustDomain string, withKEK bool) error {
	var retired RetiredKeys
	for _, key := range []*keyfile.Key{&r.Authority, &r.Admins[0], &r.Admins[1], &r.Gateway} {
		next, err := key.Suite.GenerateKey(rand.Reader)
		if err != nil {
			return err
		}
		retired.Signing = append(retired.Signing, *key)
		key.Seed = next.Seed()
	}
	r.Rotation = &Rotation{CACert: r.CACert, CAKey: r.CAKey}
	if withKEK {
		retired.KEK, r.Rotation.KEKs = r.KEK, [][]byte{r.KEK}
		r.KEK = make([]byte, len(r.KEK))
		rand.Read(r.KEK) // never fails
	}
	r.Version, r.Retired = rotatedVersion, append(r.Retired, retired)
	ca, err := spiffe.NewCA(rand.Reader, trustDomain, time.Now())
	if err != nil {
		return err
	}
	r.CACert, r.CAKey, err = ca.PEM()
	return err
}
