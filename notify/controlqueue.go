package notify

import (
	"cmp"
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/kind"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

const (
	// topicControl is the topic of changes to the control. Only e-mail gets it. Its data is a changeBatch.
	topicControl = "control.changed"
	// tableControl has one row, a controlRow under an empty key.
	tableControl ledger.Table = level.OutboxTables + 5

	batchWindow     = 30 * time.Second
	maxBatchChanges = 500
	// One change of the sign-in rules moves each person when their token is next renewed. So after
	// maxSignInMails about such moves, the next ones wait for the window's end, or for another change.
	signInWindow    = signin.TokenLifetime
	maxSignInMails  = 3
	controlLifetime = 7 * 24 * time.Hour // a broken channel may be repaired only after a weekend

	// A replaced or removed channel gets copies for formerLifetime, so that an admin cannot hide a
	// change by redirecting the mail first.
	formerLifetime = 24 * time.Hour
	maxFormer      = 8

	overseerRoles roles.Set = 1<<roles.TenantAdmin | 1<<roles.Auditor
)

// announcedKinds change the control, or who is told about it.
var announcedKinds = []string{kind.Publish, kind.SetTeam, kind.SetApprover, control.KindRoles, control.KindSignIn, access.GroupRoles}

// changeBatch names the events [From, To) of one mail. The sender decides which of them changed
// something, because that needs the earlier settings.
type changeBatch struct {
	From     uint64          `cbor:"1,keyasint,omitzero"`
	To       uint64          `cbor:"2,keyasint,omitzero"`
	Statuses []uint64        `cbor:"3,keyasint,omitempty"` // the events that suspended, resumed or revoked an admin or auditor
	Retired  *outbox.Channel `cbor:"4,keyasint,omitempty"` // what the last event replaced or removed
	// Person, from level.Escapes, makes it the mail for the person whom the event From has taken over.
	Person nhi.ID `cbor:"5,keyasint,omitzero"`
}

type controlRow struct {
	Batch  changeBatch     `cbor:"1,keyasint"`
	Count  int             `cbor:"2,keyasint,omitzero"` // of the batch's changes
	Due    int64           `cbor:"3,keyasint,omitzero"` // of the batch's timer
	Former []formerChannel `cbor:"4,keyasint,omitempty"`

	// From level.Escapes; see signInWindow.
	OnlySignIns bool  `cbor:"5,keyasint,omitzero"` // the batch has no other change
	SignInMails int   `cbor:"6,keyasint,omitzero"` // such batches in the window
	WindowEnd   int64 `cbor:"7,keyasint,omitzero"`

	Last uint64 `cbor:"8,keyasint,omitzero"` // from level.Escapes: the newest leaf in any batch
}

type formerChannel struct {
	Channel outbox.Channel `cbor:"1,keyasint"`
	Until   int64          `cbor:"2,keyasint"`
}

func loadControlRow(v ledger.View, at int64) *controlRow {
	row, _ := rows.Value[controlRow](v, tableControl, nil)
	row.Former = slices.DeleteFunc(row.Former, func(f formerChannel) bool { return f.Until <= at })
	return &row
}

func (r *controlRow) write() ledger.Write {
	return ledger.Write{Table: tableControl, Value: canon.MustMarshal(r)}
}

// retireChannel implements outbox.Config.Retired. The observer of the same event sends the batch.
func retireChannel(v ledger.View, at int64, old outbox.Channel) []ledger.Write {
	if v.Active() < level.ControlRecord || old.Type != channel.Email {
		return nil
	}
	row := loadControlRow(v, at)
	row.Batch.Retired, row.Former = &old, append(row.Former, formerChannel{old, at + int64(formerLifetime)})
	return []ledger.Write{row.write()}
}

// AnnounceChanges makes the result of counter.Kinds queue mail about changes. Pass its result through
// outbox.Outbox.Wrap.
func AnnounceChanges(record []ledger.Kind) []ledger.Kind {
	k, newer := record[0], record[1]
	a, count := announcer{k.Handler}, k.Observe
	k.Handler = a
	k.Observe = func(v ledger.View, leaf *verify.Leaf, hash nhi.Digest, payload []byte) ledger.Decision {
		d := count(v, leaf, hash, payload)
		if leaf.Outcome.Code.Accepted() {
			a.gather(v, leaf, payload, &d)
		}
		return d
	}
	newer.Handler = a
	newer.Watcher = counter.Watcher{Announce: a.announceStates}
	return []ledger.Kind{k, newer}
}

// announceStates implements counter.Watcher.Announce.
func (a announcer) announceStates(v ledger.View, e ledger.Effect, takenOver nhi.ID, d *ledger.Decision) {
	row := loadControlRow(v, e.Time)
	if !takenOver.IsZero() {
		d.Writes = append(d.Writes, row.queue(v, e.Time, changeBatch{From: e.Leaf.Index, To: e.Leaf.Index + 1, Person: takenOver})...)
	}
	if row.Last != e.Leaf.Index { // or the observer has added it
		a.extendBatch(v, row, e.Leaf, false, d)
	}
}

// announcer adds the batch's timer to the control record's handler, which has none of its own.
type announcer struct{ ledger.Handler }

func (a announcer) Tables() []ledger.Table { return append(a.Handler.Tables(), tableControl) }

func (a announcer) timer(due int64, cancel bool) ledger.Timer {
	return ledger.Timer{Due: due, Name: a.Name() + ".announce", Cancel: cancel}
}

func (announcer) Expire(v ledger.View, _ ledger.Timer, at ledger.Stamp) ledger.Decision {
	return ledger.Decision{Writes: loadControlRow(v, at.Time).flush(v, at.Time, v.NextIndex())}
}

// gather adds an accepted leaf to the open batch, if it can be a change.
func (a announcer) gather(v ledger.View, leaf *verify.Leaf, payload []byte, d *ledger.Decision) {
	ofChannel := leaf.Kind == outbox.KindSet || leaf.Kind == outbox.KindRemove
	ofStatus := statusVerbs[leaf.Kind] != "" && changesOverseer(v, leaf, payload)
	ofSubstitute := leaf.Kind == kind.Away && v.Active() >= level.Escapes && !eventBody[kind.AwayBody](payload).Substitute.IsZero()
	if s := counter.ReadingState(v, leaf, payload); s != nil && s.NeedsMail() {
		a.extendBatch(v, loadControlRow(v, leaf.Time), leaf, false, d)
	}
	if !ofChannel && !ofStatus && !ofSubstitute && !slices.Contains(announcedKinds, leaf.Kind) && !slices.Contains(upstream.KindNames, leaf.Kind) {
		return
	}
	if row := loadControlRow(v, leaf.Time); !ofChannel || row.Batch.Retired != nil {
		a.extendBatch(v, row, leaf, ofStatus, d)
	}
}

// extendBatch adds a leaf to the open batch, and queues the batch if that ends it.
func (a announcer) extendBatch(v ledger.View, row *controlRow, leaf *verify.Leaf, ofStatus bool, d *ledger.Decision) {
	ofChannel := leaf.Kind == outbox.KindSet || leaf.Kind == outbox.KindRemove
	if len(row.Former) == 0 && !hasMailChannel(v) {
		return
	}
	if v.Active() >= level.Escapes {
		row.Last = leaf.Index
	}
	due := leaf.Time + int64(batchWindow)
	row.OnlySignIns = control.IsSignIn(leaf.Kind) && (row.Count == 0 || row.OnlySignIns)
	if row.OnlySignIns && row.SignInMails >= maxSignInMails {
		due = max(due, row.WindowEnd)
	}
	if row.Count++; row.Count == 1 {
		row.Batch.From, row.Due = leaf.Index, due
	} else if due < row.Due {
		d.Timers = append(d.Timers, a.timer(row.Due, true))
		row.Due = due
	}
	if ofStatus {
		row.Batch.Statuses = append(row.Batch.Statuses, leaf.Index)
	}
	full := ofChannel && row.Batch.Retired != nil || row.Count == maxBatchChanges
	if d.Timers = append(d.Timers, a.timer(row.Due, full)); full {
		d.Writes = append(d.Writes, row.flush(v, leaf.Time, leaf.Index+1)...)
	} else {
		d.Writes = append(d.Writes, row.write())
	}
}

// statusVerbs has the kinds that change an identity's status.
var statusVerbs = map[string]string{registry.KindSuspend: "suspended", registry.KindResume: "resumed", registry.KindRevoke: "revoked"}

// changesOverseer reports whether an event has changed the status of an admin or auditor.
func changesOverseer(v ledger.View, leaf *verify.Leaf, payload []byte) bool {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), eventBody[registry.StatusBody](payload).ID, leaf.Index)
	return err == nil && who.Type == registry.Human && who.Since == leaf.Index && signin.RolesOf(v, who)&overseerRoles != 0
}

// eventBody decodes the body of an accepted event. It is zero if there is no payload.
func eventBody[T any](payload []byte) *T {
	body := new(T)
	if ev, err := nhi.DecodeEvent(payload); err == nil {
		_ = canon.UnmarshalMax(ev.Body, body, len(ev.Body)) // its handler has decoded it
	}
	return body
}

// queue queues a batch on the current and the former channels.
func (r *controlRow) queue(v ledger.View, at int64, batch changeBatch) []ledger.Write {
	return r.queueMessage(v, at, outbox.Message{Topic: topicControl, Data: canon.MustMarshal(batch)})
}

func (r *controlRow) queueMessage(v ledger.View, at int64, m outbox.Message) (writes []ledger.Write) {
	for _, f := range r.Former {
		writes = append(writes, outbox.QueueFormer(v, at, m, f.Channel))
	}
	m.Until = at + int64(controlLifetime)
	return append(writes, queueMail(v, at, m)...)
}

// flush queues the open batch, which ends before the index to.
func (r *controlRow) flush(v ledger.View, at int64, to uint64) []ledger.Write {
	r.Batch.To = to
	writes := r.queue(v, at, r.Batch)
	// The oldest configurations stay, so that a series of new ones cannot push out the one that people read.
	slices.SortFunc(r.Former, func(a, b formerChannel) int { return cmp.Compare(a.Channel.Index, b.Channel.Index) })
	next := controlRow{Former: r.Former[:min(len(r.Former), maxFormer)], SignInMails: r.SignInMails, WindowEnd: r.WindowEnd, Last: r.Last}
	if r.OnlySignIns {
		if at >= next.WindowEnd {
			next.SignInMails, next.WindowEnd = 0, at+int64(signInWindow)
		}
		next.SignInMails++
	}
	return append(writes, next.write())
}
