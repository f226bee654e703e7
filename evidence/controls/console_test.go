package controls

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

func TestBodyHasPlainWords(t *testing.T) {
	for _, r := range []recording{recordedV1, recordedV2} {
		_, s, err := Verify(bytes.NewReader(r.file()), r.trust(), verify.Options{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		s.Complete = true
		s.Approvals.Shown[0].Outcome = "claimed"
		s.Changes.Shown = slices.DeleteFunc(s.Changes.Shown, func(c Change) bool { return c.Kind == "change.accept" })
		s.Changes.Shown = append(s.Changes.Shown, Change{Kind: "change.accept", Author: "<ada>", Text: "confirmed change request 7"})
		s.Changes.Count = len(s.Changes.Shown) + 3 // those are only in the CSV file

		body := string(must(s.Body()))
		open, folded, _ := strings.Cut(body, `<details id="confirmations">`)
		for _, want := range []string{"a majority of the cluster", "Organization key", "Published policy", "No result yet", "has 3 more rows"} {
			if !strings.Contains(open, want) {
				t.Errorf("%s: the page lacks %q", r.dir, want)
			}
		}
		for _, unwanted := range []string{"quorum of", "authority&#39;s key", "authority's key", "policy of event", ">claimed<", "confirmed change request"} {
			if strings.Contains(open, unwanted) {
				t.Errorf("%s: the page has %q", r.dir, unwanted)
			}
		}
		for _, want := range []string{"admins confirmed: 1<", "&lt;ada&gt;", "confirmed change request 7"} {
			if !strings.Contains(folded, want) {
				t.Errorf("%s: the confirmations lack %q", r.dir, want)
			}
		}
	}
}
