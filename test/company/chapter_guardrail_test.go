//go:build linux

package company

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/guardrail"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

var screenshot = attachment("image/png", "\x89PNG\r\n\x1a\n"+strings.Repeat("\x00", 60))

// attachment returns a message with a file. An image block keeps the call's largest cost within a budget.
func attachment(mediaType, content string) object {
	source := object{"type": "base64", "media_type": mediaType, "data": base64.StdEncoding.EncodeToString([]byte(content))}
	return object{"messages": []object{{"role": "user", "content": []object{{"type": "image", "source": source}}}}}
}

// attachments: Ada attaches a customer list from Excel, a PDF and a screenshot. The guardrail reads the
// list, and blocks what it cannot read.
func attachments(t *testing.T, c *company) {
	ada := c.people["ada"].runClaude(t)
	ada.claude(t, "", attachment("application/vnd.ms-excel", "M\xfcller,"+guardrail.CardNumber)).
		want(t, http.StatusBadRequest, "guardrail_blocked", "messages[0]")
	ada.claude(t, "", attachment("application/pdf", "%PDF-1.7"+strings.Repeat("\x00\xff", 50))).
		want(t, http.StatusBadRequest, "guardrail_blocked", `messages[0] has content of the kind \"file\"`)
	ada.claude(t, "", screenshot).want(t, http.StatusBadRequest, "guardrail_blocked", `of the kind \"image\"`, "block_unchecked")
}

// guardedFallback: the operator lets screenshots pass, and adds a second account at Anthropic without a
// guardrail. In an outage that account answers, but gets nothing that the first one's guardrail blocks.
func guardedFallback(t *testing.T, c *company) {
	ada := c.people["ada"]
	session, first := ada.runClaude(t), c.providers["anthropic"]
	spare := startProvider(c.root, "spare")
	c.providers["spare"] = spare
	c.operator.write(t, "spare.key", providerKey("spare"))
	const next = "timeout: 1m}\n  - name: openai"
	added := "timeout: 1m, block_unchecked: [file, remote]}\n" +
		"  - {name: spare, provider: anthropic, url: \"" + spare.URL + "\", key_file: spare.key}\n  - name: openai"
	c.operator.edit(t, next, added)
	c.setupOverSSH(t, func() {})

	first.SetPlan(func(string, []byte) provider.Script { return provider.Script{Status: 529} })
	for range 4 { // then the gateway tries the second account first
		session.claude(t, "Hello.").wantAnswer(t)
		session.claude(t, "Refund "+guardrail.CardNumber).want(t, http.StatusBadRequest, "guardrail_blocked", guardrail.Reason)
	}
	call := session.claude(t, "", screenshot).wantAnswer(t)
	expect.Until(t, "the page names what was not checked", func() bool {
		page := ada.browser.Get(t, c.console("/calls/"+call.callID)).Body
		return strings.Contains(page, ">passed_partial<") && strings.Contains(page, "not checked: <bdi>image")
	})
	if calls := spare.Bill().Calls; len(calls) != 5 {
		t.Errorf("the second account got %d requests, want the 5 that passed", len(calls))
	}

	first.SetPlan(proposeCommands)
	c.operator.edit(t, added, next)
	c.setupOverSSH(t, func() {})
}
