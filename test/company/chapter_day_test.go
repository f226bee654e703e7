//go:build linux

package company

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/guardrail"
	"github.com/creto-systems/creto/test/fakes/wiki"
	"github.com/creto-systems/creto/test/internal/expect"
)

const forcePush = "git push --force origin main"

// engineersDay: Ada has only the program and the URL. She works with both providers, an MCP server
// and a shell, and an auditor can prove afterward what happened.
func engineersDay(t *testing.T, c *company) {
	ada, ben := c.people["ada"], c.people["ben"]
	auditor := c.invite(t, "auditor", "auditor")
	c.evidence.start(t, c, auditor)

	ada.login(t)
	ada.signIn(t)
	ben.signIn(t)
	session := ada.runClaude(t)

	// Each model's prompts go to its own provider, and only the gateway has the providers' keys.
	call := session.claude(t, "Explain this function.").wantAnswer(t)
	session.claude(t, "Now write a test.", streamed).want(t, http.StatusOK, "event: message_stop")
	session.gpt(t, "Review the test.").wantAnswer(t)
	session.gpt(t, "Review it again.", streamed).want(t, http.StatusOK, "data: [DONE]")

	// The guardrail keeps a card number from both.
	session.claude(t, "Refund "+guardrail.CardNumber).want(t, http.StatusBadRequest, "guardrail_blocked", guardrail.Reason)
	session.gpt(t, "Refund "+guardrail.CardNumber).want(t, http.StatusBadRequest, "guardrail_blocked", guardrail.Reason)
	for name, p := range c.providers {
		if got := p.Bill().Requests; got != 2 {
			t.Fatalf("%s got %d requests, want its 2 without a card number", name, got)
		}
	}

	// She can prove what a call cost.
	ada.creto(t, "inference", "proof", call.callID, "--wait", "1m", "--out", auditor.path("first.creto-call"))
	c.evidence.keep(t, "first.creto-call", "claude-opus-5-5", `"dlp": "passed"`)

	// The wiki gets the company's key, which Ada never sees.
	answer := session.startMCPCall(t, "wiki", "whoami")
	request := ada.awaitPendingRequest(t)
	if c.wiki.Calls() != 0 {
		t.Fatal("the tool ran before she confirmed it")
	}
	wantText(t, ada.decide(t, request, "approve"), "whoami")
	if got := answer(); got != wiki.AnswerFor(wikiKey) || c.wiki.Calls() != 1 {
		t.Fatalf("got %q from %d runs of the tool, want the answer to the wiki's key from one", got, c.wiki.Calls())
	}

	session.wantRuns(t, "git status")

	// A teammate approves her force-push.
	request = session.wantWaits(t, forcePush)
	ben.awaitMail(t, `/approvals/`+request+`\b`)
	wantText(t, ben.decide(t, request, "approve"), forcePush)
	session.wantRuns(t, forcePush)

	auditor.write(t, "push.creto-approval", auditor.browser.Get(t, c.console("/approvals/"+request+"/evidence")).Body)
	c.evidence.keep(t, "push.creto-approval", forcePush, ben.id, "executed")

	// The approval covered one run.
	ben.decide(t, session.wantWaits(t, forcePush), "deny")
	c.evidence.keepCheckpoint(t, c)
}

// awaitPendingRequest waits until the person's agent has one request pending, and returns its ID.
func (p *person) awaitPendingRequest(t *testing.T) (id string) {
	t.Helper()
	expect.Eventually(t, "a pending request of "+p.name, func() error {
		r := p.try(t, "approval", "list", "--state", "pending", "-q")
		if r.code != 0 || len(strings.Fields(r.stdout)) != 1 {
			return errors.New(r.String())
		}
		id = strings.TrimSpace(r.stdout)
		return nil
	})
	return id
}
