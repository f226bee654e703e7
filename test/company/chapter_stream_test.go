//go:build linux

package company

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

var unresolvedCall = fault{heldCalls: 1, doctor: []string{`^calls: .*unresolved`}}

// streamBreaks: the provider drops a stream that it bills. Creto never learns the usage, so it keeps
// the call's maximum cost held, and Ada can see that.
func streamBreaks(t *testing.T, c *company) {
	ada := c.people["ada"]
	broken := ada.runClaude(t).claude(t, "Write the report. [[fake output=500 fail=drop]]", streamed)
	if broken.callID == "" || strings.Contains(broken.body, "message_stop") {
		t.Fatalf("want a stream that breaks off, got %s", broken)
	}
	expect.Until(t, "the call is unresolved", func() bool {
		return strings.TrimSpace(ada.try(t, "inference", "calls", "--unresolved", "-q").stdout) == broken.callID
	})
}

// callIsResolved: the admin looks the call up in the provider's records, and enters its tokens in the
// console.
func callIsResolved(t *testing.T, c *company) {
	held := c.heldCalls(t)[0]
	billed := c.bills()[held.RequestID]
	form := url.Values{
		"call": {held.ID.String()}, "resolution": {"usage"}, "reason": {"From the provider's records"},
		"llm_tokens_input": {fmt.Sprint(billed.Tokens.Input)}, "llm_tokens_output": {fmt.Sprint(billed.Tokens.Output)},
	}
	review := c.admin.browser.Post(t, c.console("/calls/review"), form)
	form.Set("reviewed", review.Field(t, "reviewed"))
	wantText(t, c.admin.browser.Confirm(t, c.console("/calls/resolve"), form).Body, "Resolved 1 call")
}
