package console

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func FuzzParseBallot(f *testing.F) {
	f.Add(formatBallot(kind.Ballot{Request: 7, ActionDigest: nhi.Digest{1}, RequestDigest: nhi.Digest{2}, Revision: nhi.Digest{3}}))
	f.Add("7.00")
	f.Fuzz(func(t *testing.T, text string) {
		ballot, err := parseBallot(text)
		if err != nil {
			return
		}
		if again, err := parseBallot(formatBallot(ballot)); err != nil || again != ballot {
			t.Errorf("%q: got %v, %v after formatting %v", text, again, err, ballot)
		}
	})
}
