// Package mark defines the text that replaces a credential in a masked copy. It links no scanner, so
// that SDKs and verifiers can read such a copy.
package mark

import (
	"bytes"
	"strconv"
	"strings"
)

const (
	maskPrefix    = "[masked-"
	literalPrefix = "[literal:"
)

// Advice is what to do about a credential in a call.
const Advice = "Its owner should replace it, because the model has seen it."

// Mask returns the mask of a call's nth credential, counted from 1.
func Mask(n int) string { return maskPrefix + strconv.Itoa(n) + "]" }

// Escape labels text that imitates a mask, so that each mask in a copy is a real one: [masked-1]
// becomes [literal:masked-1].
func Escape(text string) string {
	text = strings.ReplaceAll(text, literalPrefix, literalPrefix+literalPrefix[1:])
	return strings.ReplaceAll(text, maskPrefix, literalPrefix+maskPrefix[1:])
}

// HasMask reports whether a copy has a mask.
func HasMask(masked []byte) bool { return bytes.Contains(masked, []byte(maskPrefix)) }

// HasLiteral reports whether [Escape] has changed a copy.
func HasLiteral(masked []byte) bool { return bytes.Contains(masked, []byte(literalPrefix)) }

// In reports whether a copy differs from its original.
func In(masked []byte) bool { return HasMask(masked) || HasLiteral(masked) }
