//go:build linux

package company

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/guardrail"
	"github.com/creto-systems/creto/test/internal/expect"
)

// attachments: Ada attaches a customer list from Excel, and then a screenshot. The guardrail reads the
// list. The call's page says that it may not have read the screenshot.
func attachments(t *testing.T, c *company) {
	ada := c.people["ada"]
	session := ada.runClaude(t)
	attach := func(block, mediaType, content string) reply {
		source := object{"type": "base64", "media_type": mediaType, "data": base64.StdEncoding.EncodeToString([]byte(content))}
		return session.claude(t, "", object{"messages": []object{{"role": "user", "content": []object{{"type": block, "source": source}}}}})
	}
	// An image block keeps the call's largest cost within Ada's budget.
	attach("image", "application/vnd.ms-excel", "M\xfcller,"+guardrail.CardNumber).
		want(t, http.StatusBadRequest, "guardrail_blocked", "The cause is in messages[0]")

	call := attach("image", "image/png", "\x89PNG\r\n\x1a\n"+strings.Repeat("\x00", 60)).wantAnswer(t)
	expect.Until(t, "the page names what was not checked", func() bool {
		page := ada.browser.Get(t, c.console("/calls/"+call.callID)).Body
		return strings.Contains(page, ">passed_partial<") && strings.Contains(page, "not checked: <bdi>image")
	})
}
