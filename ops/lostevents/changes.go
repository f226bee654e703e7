package lostevents

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/evidence/timeline/fields"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/display"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/restorereview"
)

// maxChanges limits the changes of each kind, so that frequent ones cannot displace rare ones.
const maxChanges = 10_000

// notInBackup replaces a command that would fail, or whose index could name another event by then.
const notInBackup = "nothing for now, because its subject is newer than the backup; " +
	"repeat it if that is created again"

// change is a lost event that restricted something, or a later one that lifted that restriction.
type change struct {
	restorereview.Item
	subject string              // of a setting; only its last change counts
	stop    *restorereview.Step // what the restore records at once, or nil
	lift    *restorereview.Step // undoes stop, or nil

	identity nhi.ID // that stop concerns
	isNewer  bool   // the backup lacks that identity

	event *event // set while the backup lacks something that the change names
	rule  rule
}

// changes collects the changes of a tenant.
type changes struct {
	view   ledger.View // of the backup
	cutoff int64
	shared uint64 // the size of the log that the backup and the current branch have in common
	setup  setupRuns
	// created has the identities and accounts that the restore has created again.
	created map[nhi.ID]bool

	list       []change
	counts     map[string]int  // by kind, including those above maxChanges
	restricted map[string]bool // the subjects of list
}

func newChanges(view ledger.View, cutoff int64, setup *Setup) *changes {
	return &changes{
		view: view, cutoff: cutoff, shared: view.NextIndex(), setup: setupRuns{Setup: setup},
		counts: make(map[string]int), restricted: make(map[string]bool),
	}
}

// add lists an accepted event if its kind has a rule.
func (c *changes) add(e *segment.Event) error {
	if lost.Records(e.Leaf.Kind) {
		return nil
	}
	c.setup.observe(e)
	found, err := c.describe(e)
	_, byRestore := nhi.LostUsageIndex(e.Leaf.Token)
	if found != nil && !(byRestore && c.restricted[found.subject]) { // an earlier restore only repeats a stop
		c.restricted[found.subject] = found.subject != ""
		c.list = append(c.list, *found)
	}
	return err
}

// addUnconfirmed lists an event that the ledger may have refused. The restore does not repeat it.
func (c *changes) addUnconfirmed(e *segment.Event) {
	if found, _ := c.describe(e); found != nil && found.Text != "" {
		found.Class = restorereview.Unconfirmed
		c.list = append(c.list, change{Item: found.Item})
	}
}

// describe returns nil for an event that is not listed.
func (c *changes) describe(e *segment.Event) (*change, error) {
	kind := e.Leaf.Kind
	ruleFor := ruleOf(kind)
	if ruleFor == nil {
		if kinds.Of(kind).Body == nil {
			return nil, errors.New("this release does not know the kind")
		}
		return nil, nil
	}
	encoded, err := bodyOf(e)
	body := decodeBody(kind, encoded)
	if err != nil || body == nil {
		return nil, errors.New("its body is malformed")
	}
	ev := &event{Event: e, encoded: encoded, body: body, changes: c}
	r := ruleFor(ev)
	if c.setup.repeats(ev) {
		r = rule{subject: r.subject, lifts: true}
	}
	subject, _ := c.render(r.subject, body)
	text, known := c.render(r.text, body)
	if r.lifts && !c.restricted[subject] || !known && r.onlyKnown {
		return nil, nil
	}
	if c.counts[kind]++; c.counts[kind] > maxChanges {
		return nil, nil
	}
	found := &change{Item: restorereview.Item{Class: restorereview.Change, Time: e.Leaf.Time, Text: text, Advice: notInBackup}, subject: subject}
	if !r.lifts && isStop(kind) {
		found.Class = restorereview.Stop
	}
	if known {
		found.makeRepeatable(ev, r)
	} else if found.event, found.rule = ev, r; !r.lifts && (changesStatus(kind) || kind == oversight.Stop) {
		found.setSteps(ev)
		found.isNewer = true
	}
	switch { // the same step or advice is listed once
	case found.subject != "":
	case found.Repeat != nil:
		found.subject = found.Repeat.Kind + found.Repeat.Account.String() + string(found.Repeat.Body)
	default:
		found.subject = found.Text + found.Advice
	}
	return found, nil
}

// makeRepeatable gives a change the command and the steps that repeat it.
func (c *change) makeRepeatable(e *event, r rule) {
	c.Advice, _ = e.changes.render(r.repeat, e.body)
	c.setSteps(e)
}

// final returns the changes in the order of their times, with only the last one of each setting.
func (c *changes) final() []change {
	slices.SortStableFunc(c.list, func(a, b change) int { return cmp.Compare(a.Time, b.Time) })
	last := make(map[string]int64)
	for i := range c.list {
		found := &c.list[i]
		if found.event != nil { // a later event may have needed its account
			if _, known := c.render(found.rule.text, found.event.body); known {
				found.makeRepeatable(found.event, found.rule)
			}
		}
		last[found.subject] = found.Time
	}
	return slices.DeleteFunc(c.list, func(found change) bool {
		return found.Text == "" || found.subject != "" && found.Time != last[found.subject]
	})
}

// decodeBody returns a body's fields by name, or nil.
func decodeBody(kind string, encoded []byte) map[string]any {
	body, _ := fields.Decode(encoded, reflect.TypeOf(kinds.Of(kind).Body)).(map[string]any)
	return body
}

// omitted describes the changes above maxChanges.
func (c *changes) omitted() (problems []string) {
	for _, kind := range slices.Sorted(maps.Keys(c.counts)) {
		if n := c.counts[kind]; n > maxChanges {
			problems = append(problems, fmt.Sprintf("only the first %d of %d %s events are listed", maxChanges, n, kind))
		}
	}
	return problems
}

// render fills in a phrase, and reports whether the restored ledger has everything that it names.
func (c *changes) render(phrase string, body map[string]any) (text string, known bool) {
	known = true
	parts := kinds.Render(phrase, func(s string) string { return s }, func(field, format string) []string {
		if body[field] == nil {
			return nil
		}
		text, ok := c.format(body[field], format)
		known = known && ok
		return []string{text}
	})
	return strings.Join(parts, ""), known
}

// format returns a field's text, and whether the restored ledger has the object that it names.
func (c *changes) format(value any, format string) (text string, known bool) {
	if items, ok := value.([]any); ok {
		words := make([]string, len(items))
		for i, item := range items {
			words[i], _ = c.format(item, "")
		}
		if format == "" {
			return strings.Join(words, " "), true
		}
		return "--" + format + " " + strings.Join(words, " --"+format+" "), true
	}
	text = fmt.Sprint(value)
	id, _ := nhi.ParseID(text)
	var digest nhi.Digest
	raw, _ := hex.DecodeString(text)
	copy(digest[:], raw)
	identities, size := ledger.RegistryView(c.view), c.view.NextIndex()
	switch format {
	case "identity":
		_, err := registry.ResolveIdentity(identities, id, size)
		return text, err == nil || c.created[id]
	case "account":
		_, ok := meter.LookupAccount(c.view, id)
		return text, ok || id == c.view.Tenant().ID || c.created[id]
	case "index":
		index, _ := value.(uint64)
		return text, index < c.shared
	case "token":
		token, err := registry.ResolveToken(identities, digest, size)
		if err != nil {
			return text, false
		}
		return c.format(token.Agent, "identity")
	case "reader": // each run of setup adds and revokes one
		return text, slices.ContainsFunc(ledger.ReadTokens(c.view), func(t ledger.ReadTokenInfo) bool { return t.ID == digest })
	case "link":
		link, err := registry.ResolveLink(identities, nhi.LinkID(digest), size)
		if err != nil {
			return text, false
		}
		return c.format(link.Link.Subject, "identity")
	}
	return quote(text), true
}

var shellWord = regexp.MustCompile(`^[\w./:,@%+=-]+$`)

// quote makes text from an event safe to show and to paste into a shell.
func quote(text string) string {
	if shellWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(display.Line(text), "'", `'\''`) + "'"
}
