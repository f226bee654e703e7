package gateway

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/nhi"
)

const sealLength = 1 + 2*10 // an underscore and 80 bits in hex

// IDKeySuffix follows the name of a gateway's key file in that of an optional file with the key that
// seals IDs. That keeps stored conversations usable after the signing key is rotated.
const IDKeySuffix = ".ids"

// DeriveIDKey returns the key that seals IDs without that file. Replicas share the signing key, so
// each opens the IDs that another has sealed.
func DeriveIDKey(signingSeed []byte) ([]byte, error) {
	return hkdf.Key(sha256.New, signingSeed, nil, "creto/inference/ids/v1", sha256.Size)
}

// LoadIDKey returns the key that seals IDs, given the gateway's key file and the seed in it.
func LoadIDKey(keyFile string, signingSeed []byte) ([]byte, error) {
	key, err := boundedfile.Read(keyFile+IDKeySuffix, sha256.Size)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return DeriveIDKey(signingSeed)
	case err != nil:
		return nil, err
	case len(key) != sha256.Size:
		return nil, fmt.Errorf("%s has %d bytes, not %d; run `creto setup` to replace it", keyFile+IDKeySuffix, len(key), sha256.Size)
	}
	return key, nil
}

// sealedIDs binds the IDs of a provider's stored responses to one agent and one deployment. All
// agents share the provider's key, so any of them could otherwise read another's conversation.
type sealedIDs struct {
	key        []byte
	agent      nhi.ID
	deployment string
}

// Seal implements wire.IDs.
func (s sealedIDs) Seal(id string) string {
	mac := hmac.New(sha256.New, s.key)
	mac.Write(s.agent[:])
	mac.Write([]byte(s.deployment + "\x00" + id))
	return id + "_" + hex.EncodeToString(mac.Sum(nil)[:sealLength/2])
}

// Open implements wire.IDs.
func (s sealedIDs) Open(sealed string) (id string, ok bool) {
	id = sealed[:max(len(sealed)-sealLength, 0)]
	return id, hmac.Equal([]byte(s.Seal(id)), []byte(sealed))
}
