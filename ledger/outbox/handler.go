package outbox

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	timerReceipts = "outbox.receipts" // Ref is a key of TableReceipts
	timerCallback = "outbox.callback" // Ref is a key of TableCallback

	// MaxRetryAfter is the longest pause that a provider can ask for.
	MaxRetryAfter = time.Hour

	receiptLifetime  = 90 * 24 * time.Hour // if a subject's last message never comes
	callbackLifetime = 15 * time.Minute    // longer than a callback's signature is valid
	testLifetime     = 10 * time.Minute
)

// Config connects the outbox to the domains. Its functions run in Apply and must be pure.
type Config struct {
	// Announce returns the message that every channel gets for a system leaf, if there is one.
	Announce func(*ledger.SystemLeaf) (Message, bool)
	// Undeliverable is called at most once for a Required message. Its decision can write Tables and
	// queue messages.
	Undeliverable func(v ledger.View, at int64, m *Message) ledger.Decision
	Tables        []ledger.Table
	// Retired is called for a channel that an event replaces or removes. It can write Tables, and can be nil.
	Retired func(v ledger.View, at int64, old Channel) []ledger.Write
	// Urgent reports whether a message asks people to act. A rate limit on other updates of their
	// subjects does not pause such messages. Only the worker calls it. It can be nil.
	Urgent func(*Message) bool
}

// Outbox handles the outbox's events.
type Outbox struct {
	cfg     Config
	changes *changes // only wakes the worker; decisions never depend on it
}

// New returns an Outbox.
func New(cfg Config) *Outbox { return &Outbox{cfg: cfg, changes: newChanges()} }

// Kinds returns the outbox's event kinds.
func (o *Outbox) Kinds() (kinds []ledger.Kind) {
	for _, b := range newBodies() {
		admin := byAdmin(b)
		kinds = append(kinds, ledger.Kind{
			Name: b.Kind(), Since: level.Channels, Handler: o, InApply: admin, Nodes: !admin,
			Check: func(ev *nhi.Event) error {
				_, err := decode(ev)
				return err
			},
		})
	}
	return kinds
}

func byAdmin(b Body) bool {
	return b.Kind() == KindSet || b.Kind() == KindRemove || b.Kind() == KindTest
}

// Name implements ledger.Handler.
func (*Outbox) Name() string { return "outbox" }

// Tables implements ledger.Handler.
func (o *Outbox) Tables() []ledger.Table { return append(Tables(), o.cfg.Tables...) }

// Expire implements ledger.Handler.
func (*Outbox) Expire(_ ledger.View, t ledger.Timer, _ ledger.Stamp) ledger.Decision {
	table := TableReceipts
	if t.Name == timerCallback {
		table = TableCallback
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: table, Key: t.Ref, Delete: true}}}
}

func refuse(code verify.OutcomeCode, message string) ledger.Decision {
	return ledger.Decision{Outcome: code, Detail: canon.MustMarshal(Refusal{message})}
}

func noChannel(name string) ledger.Decision {
	return refuse(verify.OutcomeNotFound, "channel "+name+" does not exist")
}

func isAdmin(v ledger.View, ev *ledger.Event) bool {
	if ev.Signer == nil || ev.SignerSystem || !ev.Link.IsZero() {
		return false
	}
	return ev.Signer.Type == registry.Authority || ev.Signer.Type != registry.Agent && ledger.RolesOf(v, ev.Signer).Has(roles.TenantAdmin)
}

// Decide implements ledger.Handler.
func (o *Outbox) Decide(v ledger.View, ev *ledger.Event, stamp ledger.Stamp) ledger.Decision {
	body, err := decode(ev.Event)
	sent, _ := body.(*SentBody)
	set, _ := body.(*SetBody)
	switch {
	case err != nil, sent != nil && v.Active() < level.Resilience && sent.needsResilience(), set != nil && v.Active() < level.Upstreams && set.Relay != "":
		return refuse(verify.OutcomeInvalid, "the body is invalid")
	case byAdmin(body) && !isAdmin(v, ev):
		return refuse(verify.OutcomeUnauthorized, "only the tenant's authority or a tenant admin can manage channels")
	case !byAdmin(body) && (!ev.SignerSystem || ev.Signer.Role != registry.RoleVoter):
		return refuse(verify.OutcomeUnauthorized, "only a voter of the cluster can record deliveries")
	}
	x, at := newTxn(v), stamp.Time
	switch b := body.(type) {
	case *SetBody:
		if _, exists := GetChannel(v, b.Name); !exists && len(Channels(v)) >= MaxChannels {
			return refuse(verify.OutcomeLimit, fmt.Sprintf("a tenant can have at most %d channels", MaxChannels))
		}
		o.retire(x, at, b.Name)
		x.put(TableChannel, []byte(b.Name), Channel{Name: b.Name, Type: b.Type, Config: b.Config, Index: v.NextIndex()})
		if s := GetStatus(v, b.Name); s.Disabled != 0 || s.LimitedUntil != 0 {
			x.updateStatus(b.Name, func(s *Status) { s.Disabled, s.LimitedUntil = 0, 0 })
		}
	case *RemoveBody:
		if _, exists := GetChannel(v, b.Name); !exists {
			return noChannel(b.Name)
		}
		o.retire(x, at, b.Name)
		x.delete(TableChannel, []byte(b.Name))
		x.updateStatus(b.Name, func(s *Status) { *s = Status{Backlog: s.Backlog} })
	case *TestBody:
		if _, exists := GetChannel(v, b.Name); !exists {
			return noChannel(b.Name)
		}
		if GetStatus(v, b.Name).Backlog >= MaxBacklog {
			return refuse(verify.OutcomeLimit, "the backlog of channel "+b.Name+" is full")
		}
		m := Message{Topic: KindTest, Subject: v.NextIndex(), To: b.To, Until: at + int64(testLifetime)}
		x.add(Queue(v, at, m, Routing{Channels: []string{b.Name}})...)
	case *TakeBody:
		take(x, at, b)
	case *SentBody:
		recordConnection(x, at, b)
		for i := range b.Results {
			o.record(x, at, b, &b.Results[i])
		}
	case *CallbackBody:
		if SeenCallback(v, b.Digest) {
			return refuse(verify.OutcomeExists, "the callback was already received")
		}
		x.write(ledger.Write{Table: TableCallback, Key: b.Digest[:]})
		x.timer(ledger.Timer{Due: at + int64(callbackLifetime), Name: timerCallback, Ref: b.Digest[:]})
	}
	o.changes.note(v.Tenant().ID)
	return x.decision
}

func (o *Outbox) retire(x *txn, at int64, name string) {
	if old, exists := GetChannel(x, name); exists && o.cfg.Retired != nil {
		x.add(o.cfg.Retired(x, at, old)...)
	}
}

func take(x *txn, at int64, b *TakeBody) {
	for _, ref := range b.Messages {
		m, ok := rows.Value[Message](x, TableMessage, messageKey(b.Channel, ref))
		switch {
		case !ok:
		case at >= m.Until:
			x.updateStatus(b.Channel, func(s *Status) { s.Dropped++ })
			finish(x, b.Channel, ref, &m)
		default:
			m.Take, m.TakeTime = x.NextIndex(), at
			x.write(putMessage(b.Channel, ref, &m))
		}
	}
}

// record applies one result. After a newer take, a delivery still counts and a failure does not.
func (o *Outbox) record(x *txn, at int64, b *SentBody, r *Result) {
	if r.Receipt != "" {
		addReceipt(x, at, receiptsKey(b.Channel, r.Subject), r.Receipt)
	}
	m, ok := rows.Value[Message](x, TableMessage, messageKey(b.Channel, r.Message))
	if !ok || r.Error != "" && m.Take != b.Take {
		return
	}
	x.updateStatus(b.Channel, func(s *Status) {
		if r.Error != "" {
			s.LastFailure, s.LastError = at, r.Error
		}
		if r.Error == "" && !r.Skipped || len(r.Reached) > 0 {
			s.LastDelivery = at
		}
		if m.Topic == KindTest {
			s.Test, s.TestError = m.Subject, r.Error
		}
		// A result says nothing about a configuration that is newer than its take.
		if c, ok := GetChannel(x, b.Channel); ok && c.Index < b.Take {
			switch {
			case r.RateLimited:
				s.LimitedUntil = max(s.LimitedUntil, at+r.RetryAfter)
			case r.Disable:
				s.Disabled = cmp.Or(s.Disabled, at)
			case m.Topic == KindTest && r.Error == "":
				s.Disabled = 0
			}
		}
	})
	if r.Error == "" || m.Topic == KindTest {
		finish(x, b.Channel, r.Message, &m)
		return
	}
	o.retry(x, at, b.Channel, r, &m)
}

// finish deletes a message that was delivered or given up.
func finish(x *txn, channel string, ref Ref, m *Message) {
	x.add(ledger.Write{Table: TableMessage, Key: messageKey(channel, ref), Delete: true})
	key := receiptsKey(channel, m.Subject)
	if row, ok := rows.Value[receiptsRow](x, TableReceipts, key); ok && m.Last {
		x.delete(TableReceipts, key)
		x.timer(ledger.Timer{Due: row.Expires, Name: timerReceipts, Ref: key, Cancel: true})
	}
}

// receiptsKey hashes the name so that the key fits into a timer.
func receiptsKey(channel string, subject uint64) []byte {
	sum := sha256.Sum256([]byte(channel))
	return binary.BigEndian.AppendUint64(sum[:16:16], subject)
}

func addReceipt(x *txn, at int64, key []byte, receipt string) {
	row, ok := rows.Value[receiptsRow](x, TableReceipts, key)
	if !ok {
		row.Expires = at + int64(receiptLifetime)
		x.timer(ledger.Timer{Due: row.Expires, Name: timerReceipts, Ref: key})
	}
	if !slices.Contains(row.Receipts, receipt) {
		row.Receipts = append(row.Receipts[max(0, len(row.Receipts)-maxReceipts+1):], receipt)
		x.put(TableReceipts, key, row)
	}
}
