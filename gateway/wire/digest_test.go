package wire

import (
	"fmt"
	"strings"
	"testing"
)

const replicaSecret = "0123456789abcdef0123456789abcdef"

func TestDigestCoversEveryByte(t *testing.T) {
	for _, fips := range []bool{false, true} {
		seen := map[string]string{}
		sum := func(name string, secret Key, fields ...string) {
			d := newDigest(nil, secret)
			if fips {
				d.gmac = nil
			}
			for _, field := range fields {
				d.add([]byte(field))
			}
			d.endPiece()
			if other, ok := seen[string(d.hash.Sum(nil))]; ok {
				t.Fatalf("FIPS %t: got the same digest for %s and %s", fips, name, other)
			}
			seen[string(d.hash.Sum(nil))] = name
		}
		text := strings.Repeat("x", 2*pieceSize+20)
		for _, around := range []int{20, pieceSize, 2 * pieceSize} {
			for i := around - 20; i < around+20; i++ {
				sum(fmt.Sprint("a change at ", i), Key{}, text[:i]+"y"+text[i+1:])
				sum(fmt.Sprint("a split at ", i), Key{}, text[:i], text[i:])
				sum(fmt.Sprint("a cut at ", i), Key{}, text[:i])
			}
		}
		if sum("the text", Key{}, text); !fips {
			sum("another secret", Key{1}, text)
		}
	}
}

// Replicas must agree on keys. A change to the first one, of an opaque value, would also make running
// conversations reserve the whole context window after an upgrade.
func TestKeysAreStable(t *testing.T) {
	r := mustParse(t, Messages, conversation("", userSays(strings.Repeat("x", 9000)), thinks("sig")))
	const want = "[af8c38b9dad6fc8892da4bab55b56715 b4618355c3ebac47f6e43ffec124a97c 25ffbea53babbdf299f7493e5cd8131a]"
	if got := fmt.Sprintf("%x", r.History([]byte(replicaSecret), "ada").Keys()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
