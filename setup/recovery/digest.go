package recovery

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/nhi/keyfile"
)

// The key of the digests follows from the key with which the gateways seal IDs. Every host has that one,
// and a rotation keeps it.

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func deriveDigestKey(idKey []byte) []byte { return mac(idKey, "creto/setup/digest-key/v1") }

// ReadDigestKey returns the key of [Data.Digest] on a host, given its gateway's key file.
func ReadDigestKey(gatewayKeyFile string) ([]byte, error) {
	file, _, err := keyfile.Read(gatewayKeyFile, nil)
	if err != nil {
		return nil, err
	}
	idKey, err := gateway.LoadIDKey(gatewayKeyFile, file.Seed)
	if err != nil {
		return nil, err
	}
	return deriveDigestKey(idKey), nil
}

func (r *Data) firstGatewaySeed() []byte {
	keys := r.KeysOf(r.Gateway)
	return keys[len(keys)-1].Seed
}

// idKey keeps the IDs of stored responses sealed with the first key, so that conversations continue.
func (r *Data) idKey() []byte {
	key, err := gateway.DeriveIDKey(r.firstGatewaySeed())
	if err != nil { // HKDF refuses only a short seed, which no key has
		panic(err)
	}
	return key
}

// Digest returns a keyed hash, which keeps its reader from testing guesses of a secret in the text.
func (r *Data) Digest(text string) string {
	key := r.digestKey
	if r.HasKeys() {
		key = deriveDigestKey(r.idKey())
	}
	return fmt.Sprintf("%.8x", mac(key, text))
}

// Migrate returns the Digest of a text if stored is its digest from release 0.8 or earlier, and otherwise
// stored. Only the recovery file has the key of those.
func (r *Data) Migrate(stored, text string) string {
	if r.HasKeys() && stored == fmt.Sprintf("%.8x", mac(r.firstGatewaySeed(), text)) {
		return r.Digest(text)
	}
	return stored
}
