// Package restorereview holds what a restore leaves to a tenant's admins.
//
// A restore lists each later change that it has undone as an [Item], in the new log. An admin selects
// those to repeat on one page, and confirms them together with KindReview, which ends the tenant's
// ledger.PendingReview.
package restorereview

import (
	"encoding/binary"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/eventbody"
)

// The kinds of events.
const (
	KindItem   = "restore.change" // body Item; only a restore signs it
	KindReview = "restore.review" // body ReviewBody; by a tenant admin or the tenant's authority
)

// itemPrefix starts the keys of items in ledger.TableRestore. The index of the item's leaf follows.
const itemPrefix = "item"

// Item is a lost change, a warning, or a note about what the restore has read or recorded again.
type Item struct {
	Class Class `cbor:"1,keyasint" json:"class"`
	Time  int64 `cbor:"2,keyasint,omitzero" json:"time_ns,omitzero,string"` // in the lost log
	// Text says what happened. It has IDs instead of names, which must stay erasable.
	Text string `cbor:"3,keyasint" json:"text"`
	// Advice is a command or an instruction, for an item that the page cannot repeat.
	Advice string `cbor:"4,keyasint,omitempty" json:"advice,omitempty"`
	// InForce means that the restore has already stopped the item's subject.
	InForce bool `cbor:"5,keyasint,omitzero" json:"in_force,omitzero"`
	// Repeat is confirmed if the item is selected, and Undo if it is not. Either can be nil.
	Repeat *Step `cbor:"6,keyasint,omitempty" json:"-"`
	Undo   *Step `cbor:"7,keyasint,omitempty" json:"-"`
}

// Class says how the page treats an item.
type Class string

// The classes.
const (
	Stop        Class = "stop"        // it took access away, and is selected by default
	Change      Class = "change"      // any other change
	Unconfirmed Class = "unconfirmed" // it was sent, but its outcome is unknown
	Warning     Class = "warning"     // something could not be read or recorded
	Note        Class = "note"        // it needs no decision
	Coverage    Class = "coverage"    // which later events were read; without one, none were
)

// TimeLayout is the format of times in the text of a Coverage item.
const TimeLayout = "2006-01-02 15:04:05 UTC"

// NothingRead is the text for a restore that has no Coverage item.
func NothingRead(cutoff time.Time) string {
	return "The restore read no later backups and no archive, so everything after " + cutoff.UTC().Format(TimeLayout) +
		" is unchecked. Look in your own records for later revocations, stops, holds, erasures and invoices."
}

// Step is an event without a signer.
type Step struct {
	Kind    string `cbor:"1,keyasint"`
	Account nhi.ID `cbor:"2,keyasint,omitzero"`
	Body    []byte `cbor:"3,keyasint"`
}

// ReviewBody names the review that it ends, so that it cannot end that of a later restore.
type ReviewBody struct {
	Restore uint64 `cbor:"1,keyasint"` // the index of the last ledger.KindTenantRestored leaf
}

func decode[B any](body []byte) (*B, error) {
	b := new(B)
	return b, canon.Unmarshal(body, b)
}

// DecodeItem parses the body of KindItem.
func DecodeItem(body []byte) (*Item, error) { return decode[Item](body) }

// Listed is an item with the index of its leaf.
type Listed struct {
	ID uint64
	*Item
}

// Items returns the items of a pending review in order.
func Items(v ledger.View, review ledger.Review) (items []Listed) {
	v.Scan(ledger.TableRestore, []byte(itemPrefix), itemKey(review.Since), false, func(key, value []byte) bool {
		item := rows.Decode[Item](ledger.TableRestore, key, value)
		items = append(items, Listed{binary.BigEndian.Uint64(key[len(itemPrefix):]), item})
		return true
	})
	return items
}

func itemKey(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte(itemPrefix), index) }

// Kinds returns the event kinds of this package.
func Kinds() []ledger.Kind {
	return []ledger.Kind{
		{Name: KindItem, Since: level.RestoreReviews, Handler: handler{}, InApply: true, Nodes: true, Check: eventbody.Check(DecodeItem)},
		{Name: KindReview, Since: level.RestoreReviews, Handler: handler{}, InApply: true, Check: eventbody.Check(decode[ReviewBody])},
	}
}

type handler struct{}

func (handler) Name() string { return "restorereview" }

func (handler) Tables() []ledger.Table { return []ledger.Table{ledger.TableRestore} }

func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	if ev.Kind == KindItem {
		return decideItem(v, ev)
	}
	b, err := decode[ReviewBody](ev.Body)
	restore, _ := ledger.LastRestore(v)
	switch {
	case err != nil:
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	case !ledger.ByTenantAdmin(v, ev):
		return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
	case !ledger.AwaitsReview(v) || b.Restore != restore.Index:
		return ledger.Decision{Outcome: verify.OutcomeNotFound}
	}
	return ledger.Decision{Writes: []ledger.Write{ledger.EndReview()}}
}

func decideItem(v ledger.View, ev *ledger.Event) ledger.Decision {
	review, pending := ledger.PendingReview(v)
	if !pending || !ev.Lost || !ev.SignerSystem {
		return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
	}
	item, err := DecodeItem(ev.Body)
	if err != nil {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	if item.Class != Note && item.Class != Warning && item.Class != Coverage {
		review.Changes++
	}
	return ledger.Decision{Writes: []ledger.Write{rows.Put(ledger.TableRestore, itemKey(v.NextIndex()), item), review.Write()}}
}
