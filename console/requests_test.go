package console

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/oversight/control"
)

func TestWeakeningsBeforeTheButtonAreBounded(t *testing.T) {
	folded := regexp.MustCompile(`(?s)</summary>.*?</details>`)
	tags := regexp.MustCompile(`<[^>]*>`)
	for _, tt := range []struct {
		n, length int
		want      string
	}{
		{2, 10, "This can weaken the approval control."},
		{200, 10, "200 changes can weaken the approval control."},
		{1, 5000, "1 change can weaken the approval control."},
	} {
		review := new(changereview.Review)
		for i := range tt.n {
			text := fmt.Sprintf("added the agent %0*d without a team", tt.length, i)
			review.Weakenings = append(review.Weakenings, control.Change{Text: text, Weakens: []string{"outside the rule"}})
		}
		var page strings.Builder
		if err := parsedPage(t, "request").ExecuteTemplate(&page, "change-summary", requestReview{Review: review}); err != nil {
			t.Fatal(err)
		}
		visible := tags.ReplaceAllString(folded.ReplaceAllString(page.String(), ""), "")
		if len(visible) > 500 || !strings.Contains(visible, tt.want) || !strings.Contains(visible, "outside the rule") {
			t.Errorf("want at most 500 bytes, with %q and the mark:\n%s", tt.want, visible)
		}
		for _, c := range review.Weakenings {
			if !strings.Contains(page.String(), c.Text) {
				t.Errorf("the page lacks %.60q", c.Text)
			}
		}
	}
}
