package toolcheck

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/oversight/kind"
)

// Operation returns the policy action of a tool. The prefix is "tool." or "mcp.SERVER.". Different
// tools get different actions. Unusual bytes are percent-encoded, and a long action ends in "~" and a hash.
func Operation(prefix, tool string) string {
	op := []byte(prefix)
	for _, b := range []byte(tool) {
		if 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || b == '_' || b == '-' || b == '.' {
			op = append(op, b)
		} else {
			op = fmt.Appendf(op, "%%%02X", b)
		}
	}
	if len(op) <= kind.MaxOperation {
		return string(op)
	}
	sum := sha256.Sum256([]byte(tool))
	suffix := "~" + strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[:16]))
	return string(op[:kind.MaxOperation-len(suffix)]) + suffix
}
