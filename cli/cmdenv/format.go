package cmdenv

import (
	"encoding/base64"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

func HexOf(b []byte) string { return hex.EncodeToString(b) }

func IDOf(b []byte) string {
	if len(b) != len(nhi.ID{}) || nhi.ID(b).IsZero() {
		return ""
	}
	return nhi.ID(b).String()
}

func HashOf(b []byte) string {
	if len(b) == 0 || len(strings.Trim(string(b), "\x00")) == 0 {
		return ""
	}
	return HexOf(b)
}

func HexHash(d nhi.Digest) string { return HexOf(d[:]) }

func QualityText(q verify.Quality) string {
	s := strings.ToUpper(q.Code.String())
	if q.Flags&verify.FlagTest != 0 {
		s += " TEST"
	}
	return s
}

// Printable is text as it is, and anything else in base64.
func Printable(b []byte) string {
	for _, r := range string(b) {
		if r == 0xfffd || unicode.IsControl(r) && r != '\n' && r != '\t' {
			return "base64:" + base64.StdEncoding.EncodeToString(b)
		}
	}
	return string(b)
}

func Map[S, T any](in []S, f func(S) T) []T {
	out := make([]T, len(in))
	for i, v := range in {
		out[i] = f(v)
	}
	return out
}

func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
