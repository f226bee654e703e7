package inference

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"

	"github.com/creto-systems/creto/nhi"
)

const sealLength = 1 + 2*10 // an underscore and 80 bits in hex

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
