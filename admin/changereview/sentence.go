package changereview

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

const (
	maxNameLength = 80 // characters of a name in a sentence
	maxNamed      = 5  // items of a list in a sentence
)

// sentence says what an item does, starting with its action.
func (d *describer) sentence(it *item) string {
	if it.agent != nil {
		return d.agentSentence(it)
	}
	switch b := it.body.(type) {
	case *meterkind.InvoiceBody:
		return it.action + " of " + d.invoiceText(b)
	case *meterkind.CallSettleBody:
		return it.action + d.resolutionClause(b)
	case *meterkind.QuotaBody:
		text := it.action + " of " + d.name(b.Account) + d.limitChange(it.oldLimit, b)
		if it.raised > 0 && b.Mode != meterkind.Remove {
			text += "; end its temporary raise of " + d.quantity(it.raised, b.Meter)
		}
		return text
	case *meterkind.RenameAccountBody:
		return it.action + " " + d.name(b.Account) + " to " + quoted(it.name())
	case *access.RulesBody:
		return it.action + d.orderClause(b)
	case *access.GroupRolesBody:
		var groups []string
		for _, g := range b.Groups {
			groups = append(groups, quoted(g.Group)+" has "+d.words(reflect.ValueOf(g.Roles)))
		}
		return it.action + ": " + cmp.Or(strings.Join(groups, "; "), "none")
	case *meterkind.RaiseBody:
		if it.repeats {
			return it.action + " of " + d.name(b.Account) + " by " + d.quantity(b.By, b.Meter) + " again, until " + minuteText(b.Until)
		}
		return it.action + " of " + d.name(b.Account) + d.raise(b)
	case *meterkind.ImportBody:
		var amounts []string
		for _, meter := range slices.Sorted(maps.Keys(b.Quantities)) {
			amounts = append(amounts, d.quantity(b.Quantities[meter], meter))
		}
		return fmt.Sprintf("%s of %s at %s: %s", it.action, d.name(it.Account), minuteText(b.Time), someOf(amounts, len(amounts)))
	case *oversight.StopBody:
		if !b.Agent.IsZero() {
			return strings.Replace(it.action, "the agent", "the agent "+d.name(b.Agent), 1)
		}
	case *oversight.InviteBody:
		return it.action + " for " + d.name(b.Human) + mailClause(it.event)
	case *oversight.ApproverBody:
		return it.action + " of " + d.name(b.Human) + ": " + contactText(it.event, b)
	case *ledger.HoldBody:
		if reason := d.holdReason(b.ID); reason != "" && it.Kind == ledger.KindHoldRelease {
			return it.action + " " + d.name(b.ID) + ": " + quoted(reason)
		}
	case *workload.BindBody:
		text := it.action + " " + quoted(b.Name) + " to the agent " + d.name(b.Agent) + ", for jobs with " + claimsText(b.Selector)
		return text + either(slices.Contains(b.Actions, subaccount.ActionSignUp), ". It "+control.SignUpText, "")
	case *ledger.RetentionBody:
		var periods []string
		for _, c := range b.Classes {
			periods = append(periods, fmt.Sprintf("%s for %s days", c.Class, number(c.Days)))
		}
		return it.action + ": keep " + strings.Join(append(periods, "everything else without limit"), ", ")
	case *registry.AssignLinkBody:
		if link, err := registry.DecodeLink(b.Body); err == nil {
			return fmt.Sprintf("%s from %s to %s, until %s", it.action, d.name(link.Issuer), d.name(link.Subject), minuteText(link.Expires*int64(time.Millisecond)))
		}
	}
	literal := func(text string) string { return text }
	value := func(field, unset string) []string {
		if text := d.value(it.event, field); text != "" {
			return []string{text}
		} else if unset != "" {
			return []string{unset}
		}
		return nil
	}
	return it.action + strings.Join(kinds.Render(objects[it.Kind], literal, value), "") + d.invoiceClause(it.event)
}

func (d *describer) agentSentence(it *item) string {
	a := it.agent
	text := it.action + " " + quoted(a.name)
	if !a.owner.IsZero() {
		text += " for " + d.name(a.owner)
	}
	if a.account != nil && !a.account.Parent.IsZero() {
		text += " in " + d.name(a.account.Parent)
	}
	var limits []string
	for _, limit := range a.limits {
		limits = append(limits, d.limitText(limit))
	}
	if len(limits) > 0 {
		text += ", with " + someOf(limits, len(limits))
	}
	return text
}

func claimsText(s workload.Selector) string {
	var claims []string
	if s.Subject != "" {
		claims = append(claims, "sub="+quoted(s.Subject))
	}
	for _, name := range s.ClaimNames() {
		var values []string
		for _, value := range s.Values(name) {
			values = append(values, quoted(value))
		}
		claims = append(claims, quoted(name)+"="+strings.Join(values, " or "))
	}
	return strings.Join(claims, ", ")
}

// contactText shows whole addresses, and escapes letters that could pass for others.
func contactText(e *event, b *oversight.ApproverBody) string {
	var contact oversight.Contact
	for _, a := range e.Addenda {
		if nhi.AddendumDigest(a) == b.Contact {
			_ = json.Unmarshal(a.Data, &contact) // nothing is sent to a malformed one
		}
	}
	groups := make([]string, len(b.Groups))
	for i, group := range b.Groups {
		groups[i] = quoted(group)
	}
	text := either(len(groups) == 0, "no group", "in "+strings.Join(groups, ", "))
	text += either(contact.Email == "", "; no e-mail address", "; mail goes to "+strconv.QuoteToASCII(contact.Email))
	return text + either(contact.SlackUser == "", "", "; Slack member "+strconv.QuoteToASCII(contact.SlackUser))
}

func (d *describer) holdReason(hold nhi.ID) (reason string) {
	for _, index := range ledger.IndexesOfKind(d.state.View, ledger.KindHoldSet, 0, math.MaxInt) {
		if e := logged(d.state, index); e != nil && e.body.(*ledger.HoldBody).ID == hold {
			reason = e.body.(*ledger.HoldBody).Reason
		}
	}
	return reason
}

// value formats a field of a body for a sentence. It is empty if the field is not set.
func (d *describer) value(e *event, field string) string {
	body := reflect.ValueOf(e.body).Elem()
	v := body.FieldByName(field)
	if v.IsZero() && field != "Account" && field != "Parent" { // for those, zero is the root account
		return ""
	}
	if v.CanUint() && slices.Contains(amountFields, field) {
		u := d.unitOf(body, unit{})
		if u.meter != "" {
			return d.quantity(v.Uint(), u.meter)
		}
		return d.amount(v.Uint(), u)
	}
	if v.Kind() != reflect.Slice {
		return d.word(v)
	}
	return d.words(v)
}

func (d *describer) words(list reflect.Value) string {
	var words []string
	for i := range list.Len() {
		words = append(words, d.word(list.Index(i)))
	}
	return strings.Join(words, ", ")
}

func (d *describer) word(v reflect.Value) string {
	switch x := v.Interface().(type) {
	case nhi.ID:
		return d.name(x)
	case string:
		return quoted(x)
	}
	text, _ := (&walker{describer: d}).scalar(v)
	return text
}

// name is label without the ID, where there is a name.
func (d *describer) name(id nhi.ID) string {
	if id.IsZero() {
		id = d.state.Tenant().ID
	}
	if name := d.fullName(id); name != "" {
		return quoted(name)
	}
	return d.label(id)
}

// quoted keeps a name that the sender chose from passing for a part of the sentence.
func quoted(name string) string {
	if kinds.IsPlainWord(name) {
		return name
	}
	if letters := []rune(name); len(letters) > maxNameLength {
		name = string(letters[:maxNameLength]) + "…"
	}
	return strconv.Quote(name)
}

// someOf lists the first words of a total, and counts the others.
func someOf(words []string, total int) string {
	words = slices.Clone(words[:min(len(words), maxNamed)])
	if total > len(words) {
		words = append(words, number(uint64(total-len(words)))+" more")
	}
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

// number writes an integer such as 20,000.
func number(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10)
	}
	return fmt.Sprintf("%s,%03d", number(n/1000), n%1000)
}

func minuteText(ns int64) string { return time.Unix(0, ns).UTC().Format("2006-01-02 15:04 UTC") }

// capitalized starts a sentence. Each begins with a word of this package, not with a name.
func capitalized(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
