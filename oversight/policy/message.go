package policy

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	message "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	mailboxPrefix     = "mailbox/"
	noMessageApproval = "a message cannot wait for approval, so the ledger refuses it"
)

// Recipient returns the recipient's name or ID if the action sends a message.
func Recipient(a Action) (string, bool) {
	recipient, ok := strings.CutPrefix(a.Resource, mailboxPrefix)
	return recipient, ok && a.Operation == message.Send
}

func isMessage(a Action) bool {
	_, ok := Recipient(a)
	return ok
}

// messageAction adds defaults for the context that every message has.
func messageAction(a Action) (Action, error) {
	var given map[string]json.RawMessage
	raw, err := json.Marshal(a.Parameters)
	if err == nil {
		err = json.Unmarshal(raw, &given)
	}
	if err != nil {
		return a, fmt.Errorf("the parameters of %s must be a JSON object", a.Operation)
	}
	context := map[string]any{"size": 1, "ttl_seconds": int64(message.DefaultTTL.Seconds())}
	for key, value := range given {
		context[key] = value
	}
	a.Parameters = context
	return a, nil
}

// messageRequests returns what a delegation must allow for sending a message.
func messageRequests(account nhi.ID) []registry.Request {
	return []registry.Request{{Action: message.Open, Account: account}, {Action: message.Send, Account: account}}
}

// lintMessageRule returns the likely mistakes in a rule about messages.
func lintMessageRule(p *ast.Policy) (problems []string) {
	actions := scopeEntities(p.Action)
	for _, action := range actions {
		if name := string(action.ID); name != message.Send && slices.Contains(message.Actions(), name) {
			problems = append(problems, fmt.Sprintf("policies do not apply to %s events; use Action::%q", name, message.Send))
		}
	}
	if !slices.ContainsFunc(actions, func(a types.EntityUID) bool { return a.ID == message.Send || a.ID == "message" }) {
		return problems
	}
	if slices.ContainsFunc(p.Annotations, func(a ast.AnnotationType) bool { return a.Key == "oversight" }) {
		problems = append(problems, noMessageApproval+"; use a hard rule")
	}
	checkEntity := func(e types.EntityUID) {
		name, isMailbox := strings.CutPrefix(string(e.ID), mailboxPrefix)
		if _, err := nhi.ParseID(name); err != nil && isMailbox && e.Type == authz.TypeResource {
			problems = append(problems, fmt.Sprintf("%s matches no mailbox; use the recipient's ID, which `creto agent list` shows", e))
		} else if e.Type == authz.TypeAccount && len(actions) == 1 {
			problems = append(problems, fmt.Sprintf(`%s matches no mailbox; use Resource::"mailbox/ID"`, e))
		}
	}
	for _, e := range scopeEntities(p.Resource) {
		checkEntity(e)
	}
	for _, c := range p.Conditions {
		ast.Inspect(ast.NewNode(c.Body), func(n ast.IsNode) bool {
			literal, _ := n.(ast.NodeValue)
			if e, ok := literal.Value.(types.EntityUID); ok {
				checkEntity(e)
			}
			return true
		})
	}
	return problems
}
