package toolcheck

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The agent's user reads the texts in this file, in a terminal.

// maxNames is how many approvers a text names.
const maxNames = 3

// Notice returns what to show the user about an error of Authorize, or "" if no request waits.
func Notice(err error) string {
	pending, _ := errors.AsType[pendingError](err)
	return pending.notice
}

func notice(d *cretov1.ApprovalDetail) string {
	what := awaited(d)
	if d.GetOutcome() == "approved" {
		what = "its hold to end at " + holdEnd(d)
	}
	text := fmt.Sprintf("Approval request %d (%s) waits for %s.%s", d.GetApproval().GetRequestId(), d.GetApproval().GetOperation(), what, link(d))
	return strings.TrimSuffix(text+"\n"+credentialWarning(d), "\n")
}

func credentialWarning(d *cretov1.ApprovalDetail) string {
	if d.GetCredentials() == 0 {
		return ""
	}
	return "This call has a credential. Creto masks it for readers, but the model has seen it, so replace it."
}

func holdEnd(d *cretov1.ApprovalDetail) string {
	return time.Unix(0, d.GetNotBeforeNs()).UTC().Format(time.RFC3339)
}

// link has a line of its own, so that a client does not wrap it.
func link(d *cretov1.ApprovalDetail) string {
	if url := cmp.Or(d.GetShortUrl(), d.GetConsoleUrl()); url != "" {
		return "\nSee " + url
	}
	return ""
}

func leftToOwner(d *cretov1.ApprovalDetail) bool { return len(d.GetApproval().GetOwner()) > 0 }

// awaited says who can decide a pending request.
func awaited(d *cretov1.ApprovalDetail) string {
	a := d.GetApproval()
	if leftToOwner(d) {
		if owner := namesOf(d, a.GetOwner()); len(owner) > 0 {
			return "the agent's owner, " + owner[0] + ", to confirm it in the console"
		}
		return "the agent's owner to confirm it in the console"
	}
	names := namesOf(d, a.GetEligible()...)
	if a.GetAnyMember() && len(names) > 0 {
		names = append(names[:min(len(names), maxNames)], "any other approver")
	} else if len(names) > maxNames {
		names = append(names[:maxNames], fmt.Sprintf("%d more", len(names)-maxNames))
	}
	switch last := len(names) - 1; {
	case last < 0:
		return "an approver"
	case last == 0:
		return names[0]
	case a.GetApproveNeeded() > 1:
		return fmt.Sprintf("%d of %s and %s", a.GetApproveNeeded(), strings.Join(names[:last], ", "), names[last])
	default:
		return strings.Join(names[:last], ", ") + " or " + names[last]
	}
}

// namesOf returns the sorted names of those people who have one.
func namesOf(d *cretov1.ApprovalDetail, ids ...[]byte) (names []string) {
	for _, id := range ids {
		if len(id) == len(nhi.ID{}) && d.GetNames()[nhi.ID(id).String()] != "" {
			names = append(names, printable(d.GetNames()[nhi.ID(id).String()]))
		}
	}
	slices.Sort(names)
	return names
}

// promptText says why the owner is asked.
func promptText(d *cretov1.ApprovalDetail) string {
	var reasons, unexplained []string
	for _, id := range d.GetApproval().GetPolicies() {
		i := slices.IndexFunc(d.GetRules(), func(r *cretov1.PolicyRule) bool { return r.GetId() == id })
		if i < 0 || d.GetRules()[i].GetReason() == "" {
			unexplained = append(unexplained, id)
		} else if reason := strings.TrimSuffix(d.GetRules()[i].GetReason(), ".") + "."; !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	if len(unexplained) > 0 {
		reasons = append(reasons, "Confirmation is required by "+strings.Join(unexplained, ", ")+".")
	}
	return promptPrefix + printable(strings.Join(reasons, " "))
}

// printable removes the characters that could control a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return ' '
	}, text)
}

const (
	promptPrefix = "Creto: "
	editPrompt   = promptPrefix + "An approver wrote these arguments in place of the agent's. Read them before you allow the call."
)
