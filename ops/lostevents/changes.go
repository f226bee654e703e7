package lostevents

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/evidence/timeline/fields"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/display"
)

// maxChanges limits the changes of each kind, so that frequent ones cannot displace rare ones.
const maxChanges = 10_000

// notInBackup replaces a command that would fail, or whose index could name another event by then.
const notInBackup = "nothing for now, because its subject is newer than the backup; " +
	"repeat it if that is created again"

// Change is a lost event that restricted something, or a later one that lifted that restriction.
type Change struct {
	Index  uint64    `json:"index"` // in the lost log
	Time   time.Time `json:"time"`
	Kind   string    `json:"kind"`
	Text   string    `json:"text"`
	Repeat string    `json:"repeat"` // a command, or else an instruction
}

// changes collects the Changes of a tenant.
type changes struct {
	view   ledger.View // of the backup
	cutoff int64
	names  *Names
	inFile func(index uint64) bool // see usages.inFile

	list       []Change
	counts     map[string]int  // by kind, including those above maxChanges
	restricted map[string]bool // the subjects of list
}

func newChanges(view ledger.View, cutoff int64, names *Names) *changes {
	return &changes{
		view: view, cutoff: cutoff, names: names, inFile: func(uint64) bool { return false },
		counts: make(map[string]int), restricted: make(map[string]bool),
	}
}

// add lists an accepted event if its kind has a rule.
func (c *changes) add(e *segment.Event, encoded []byte) error {
	kind := e.Leaf.Kind
	ruleFor := ruleOf(kind)
	if ruleFor == nil {
		if kinds.Of(kind).Body == nil {
			return errors.New("this release does not know the kind")
		}
		return nil
	}
	body := decodeBody(kind, encoded)
	if body == nil {
		return errors.New("its body is malformed")
	}
	r := ruleFor(&event{Event: e, encoded: encoded, body: body, changes: c})
	subject, _ := c.render(r.subject, body)
	if r.lifts && !c.restricted[subject] {
		return nil
	}
	text, known := c.render(r.text, body)
	if !known && r.onlyKnown {
		return nil
	}
	if c.counts[kind]++; c.counts[kind] > maxChanges {
		return nil
	}
	repeat := notInBackup
	if known {
		repeat, _ = c.render(r.repeat, body)
	}
	c.restricted[subject] = subject != ""
	c.list = append(c.list, Change{e.Leaf.Index, time.Unix(0, e.Leaf.Time).UTC(), kind, text, repeat})
	return nil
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

// render fills in a phrase, and reports whether the backup has everything that it names.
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

// format returns a field's text, and whether the backup has the object that it names.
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
		name, ok := c.names.Identity(id)
		return Label(name, text), ok
	case "account":
		name, ok := c.names.Account(id)
		return Label(name, text), ok
	case "invoice":
		_, _, ok := billing.LookupInvoice(c.view, text)
		return quote(text), ok
	case "index":
		index, _ := value.(uint64)
		return text, index < size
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
