package oversight

import (
	"fmt"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	everyAction = `@id("all-actions") @oversight("payments") forbid (principal, action, resource) when { context has amount };`
	original    = `{"amount":500,"payee":"acme"}`
	lowered     = `{"amount":200,"payee":"acme"}`
	redirected  = `{"amount":200,"payee":"bob"}`
)

// editedWorld has an agent whose actions bob, carol or dave approve.
type editedWorld struct {
	*world
	operation string
}

func newEditedWorld(t *testing.T, active uint32, operation, soft string) *editedWorld {
	w := &editedWorld{newWorldAt(t, active), operation}
	w.publishTexts(hardText, soft, w.chain("payments", 1, "bob", "carol", "dave"))
	return w
}

func (w *editedWorld) try(parameters string, supersedes uint64) ledger.EventResult {
	b := w.requestBody(kind.Action{Operation: w.operation, Resource: "invoice:17", Agent: w.id["bot"].ID, Parameters: []byte(parameters)})
	b.Supersedes = supersedes
	return w.evaluate(w.asBot(kind.Request, b))()
}

func (w *editedWorld) open(parameters string, supersedes uint64) uint64 {
	w.t.Helper()
	return w.ok(w.try(parameters, supersedes)).Index
}

func (w *editedWorld) edit(id uint64, author, parameters string) uint64 {
	w.t.Helper()
	b := w.decision(kind.Edit, id)
	b.Parameters = []byte(parameters)
	w.ok(w.sign(author, b))
	return id
}

func TestAuthorOfASuggestion(t *testing.T) {
	for _, c := range []struct {
		operation, rule, suggestion string
		level                       uint32
		named, barred               bool
	}{
		{"tool.Bash", everyAction, redirected, level.Causes, true, true},
		{"mcp.bank.pay", everyAction, redirected, level.Causes, true, true},
		{"mcp.bank.pay", everyAction, `{"amount":900,"payee":"acme"}`, level.Causes, true, true},
		{"mcp.bank.pay", everyAction, lowered, level.Causes, true, false},
		{"pay", everyAction, redirected, level.Causes, true, false},
		{"pay", `@edits("second-person") ` + everyAction, redirected, level.Causes, true, true},
		{"pay", `@edits("second-person") ` + everyAction, lowered, level.Causes, true, false},
		{"tool.Bash", everyAction, redirected, level.V6, false, false},
	} {
		t.Run(fmt.Sprint(c.operation, c.suggestion, c.level), func(t *testing.T) {
			w := newEditedWorld(t, c.level, c.operation, c.rule)
			id := w.open(c.suggestion, w.edit(w.open(original, 0), "bob", c.suggestion))
			causes := w.get(id).Causes
			if named := len(causes) == 1 && causes[0].Human == w.id["bob"].ID; named != c.named || (w.count(kind.Causes) == 1) != c.named {
				t.Errorf("got the causes %+v and %d leaves, want bob named: %t", causes, w.count(kind.Causes), c.named)
			}
			approver := "bob"
			if c.barred {
				w.wantEligible(id, "carol", "dave")
				w.want(w.vote(id, "bob", kind.Approve), verify.OutcomeSelfApproval, kind.ReasonSelfApproval)
				approver = "carol"
			}
			w.approve(id, approver)
			w.wantState(id, kind.StateApproved)
			w.wantSameReplay(t)
		})
	}
}

func TestEveryAuthorStaysBarred(t *testing.T) {
	w := newEditedWorld(t, level.Causes, "tool.Bash", everyAction)
	second := w.open(redirected, w.edit(w.open(original, 0), "bob", redirected))

	const smaller, other = `{"amount":100,"payee":"bob"}`, `{"amount":100,"payee":"carol"}`
	third := w.open(smaller, w.edit(second, "carol", smaller))
	w.wantEligible(third, "carol", "dave")
	fourth := w.open(other, w.edit(third, "carol", other))
	w.wantEligible(fourth, "dave")
	w.want(w.try(original, w.edit(fourth, "dave", original)), verify.OutcomeNotFound, kind.ReasonNoApprovers)
}

func TestRepeatedSuggestionIsItsAuthors(t *testing.T) {
	w := newEditedWorld(t, level.Causes, "tool.Bash", everyAction)
	w.edit(w.open(original, 0), "bob", redirected)
	w.wantEligible(w.open(redirected, 0), "carol", "dave")
	w.wantEligible(w.open(original, 0), "bob", "carol", "dave")
	w.pass(time.Duration(suggestionMemory) + time.Second)
	w.wantEligible(w.open(redirected, 0), "bob", "carol", "dave")
}

func TestOwnerHearsALateDecision(t *testing.T) {
	late := time.Duration(lateAfter)
	for name, c := range map[string]struct {
		decide func(w *editedWorld, id uint64)
		told   bool
	}{
		"denied at once": {func(w *editedWorld, id uint64) { w.ok(w.vote(id, "bob", kind.Deny)) }, false},
		"denied late": {func(w *editedWorld, id uint64) {
			w.pass(late)
			w.ok(w.vote(id, "bob", kind.Deny))
		}, true},
		"approved and claimed": {func(w *editedWorld, id uint64) {
			w.pass(late)
			w.approve(id, "bob")
			w.mustClaim(id)
		}, false},
		"approved and unused": {func(w *editedWorld, id uint64) { w.approve(id, "bob") }, true},
		"expired":             {func(w *editedWorld, _ uint64) { w.pass(time.Hour) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			for _, active := range []uint32{level.V6, level.LateDecisions} {
				w := newEditedWorld(t, active, "tool.Bash", everyAction)
				id := w.open(original, 0)
				c.decide(w, id)
				w.pass(late)
				want := "[]"
				if c.told && active == level.LateDecisions {
					want = "[[alice]]"
				}
				if got := fmt.Sprint((&staffed{world: w.world}).recipients(id, TopicDecidedLate)); got != want {
					t.Errorf("level %d: got notices to %s, want %s", active, got, want)
				}
			}
		})
	}
}
