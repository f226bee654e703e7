package update

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

const publicKeyLabel = "creto-release-key"

// FormatPublicKey returns the content of a release key's public file.
func FormatPublicKey(key *nhi.PublicKey) []byte {
	return fmt.Appendf(nil, "%s %s %s\n", publicKeyLabel, key.Suite(), base64.StdEncoding.EncodeToString(key.Bytes()))
}

// ParsePublicKey reads what FormatPublicKey returns. The key may be wrapped over several lines.
func ParsePublicKey(text []byte) (*nhi.PublicKey, error) {
	fields := strings.Fields(string(text))
	if len(fields) < 3 || fields[0] != publicKeyLabel {
		return nil, fmt.Errorf("not a public release key: it must start with %q", publicKeyLabel)
	}
	suite, err := nhi.ParseSuite(fields[1])
	if err != nil {
		return nil, err
	}
	key, err := base64.StdEncoding.DecodeString(strings.Join(fields[2:], ""))
	if err != nil {
		return nil, errors.New("the key is not valid base64")
	}
	return nhi.ParsePublicKey(suite, key)
}
