package expiry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

const (
	// KindDigest is the event with which a voter queues a digest for all channels of a tenant.
	KindDigest = "expiry.digest"
	// Topic is the topic of that message. Its data is the DigestBody.
	Topic = "access.expiring"
	// MaxListed is how many members a group in a digest lists.
	MaxListed = 5

	// TableDigest has one row: the survey time of the tenant's last digest, in 8 bytes.
	TableDigest ledger.Table = 0x96

	// digestInterval is the least time between two digests. Apply enforces it, so a new leader
	// cannot repeat its predecessor's digest.
	digestInterval = day
)

var lastDigestKey = []byte{0}

// DigestBody is the body of KindDigest. Apply does not repeat the survey.
type DigestBody struct {
	Time   int64         `cbor:"1,keyasint"` // of the survey, ns
	Groups []DigestGroup `cbor:"2,keyasint"`
}

// DigestGroup is a Group in parallel arrays, because events limit how deeply a body can nest.
type DigestGroup struct {
	Kind    Kind     `cbor:"1,keyasint"`
	Stage   Stage    `cbor:"2,keyasint"`
	Count   uint64   `cbor:"3,keyasint"`
	Members [][]byte `cbor:"4,keyasint"`
	Ends    []int64  `cbor:"5,keyasint"`
}

func newDigest(r *Report) *DigestBody {
	b := &DigestBody{Time: r.Now}
	for _, g := range r.Groups(MaxListed) {
		out := DigestGroup{Kind: g.Kind, Stage: g.Stage, Count: g.Count}
		for _, m := range g.First {
			out.Members, out.Ends = append(out.Members, m.ID), append(out.Ends, m.Ends)
		}
		b.Groups = append(b.Groups, out)
	}
	return b
}

// Expiring returns the groups of a valid digest.
func (b *DigestBody) Expiring() (groups []Group) {
	for _, g := range b.Groups {
		out := Group{Kind: g.Kind, Stage: g.Stage, Count: g.Count}
		for i, id := range g.Members {
			out.First = append(out.First, Member{ID: id, Ends: g.Ends[i]})
		}
		groups = append(groups, out)
	}
	return groups
}

// Encode checks the body and returns its canonical encoding.
func (b *DigestBody) Encode() ([]byte, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	return canon.Marshal(b)
}

// DecodeDigest decodes and checks a DigestBody.
func DecodeDigest(raw []byte) (*DigestBody, error) {
	b := new(DigestBody)
	if err := canon.Unmarshal(raw, b); err != nil {
		return nil, fmt.Errorf("decode %s: %w", KindDigest, err)
	}
	return b, b.check()
}

func (b *DigestBody) check() error {
	if most := len(Kinds()) * len(Stages()); b.Time <= 0 || len(b.Groups) == 0 || len(b.Groups) > most {
		return fmt.Errorf("a digest needs a time and 1 to %d groups", most)
	}
	for _, g := range b.Groups {
		size := len(nhi.ID{})
		if g.Kind == ReadToken {
			size = len(nhi.Digest{})
		}
		switch {
		case !slices.Contains(Kinds(), g.Kind) || !slices.Contains(Stages(), g.Stage):
			return errors.New("a digest's group has an unknown kind or stage")
		case len(g.Members) == 0 || len(g.Members) > MaxListed || len(g.Ends) != len(g.Members) || g.Count < uint64(len(g.Members)):
			return fmt.Errorf("a digest's group must list 1 to %d of its members, each with its end", MaxListed)
		case slices.ContainsFunc(g.Members, func(id []byte) bool { return len(id) != size }):
			return fmt.Errorf("an ID in a digest's group must have %d bytes", size)
		}
	}
	return nil
}

// lastDigest returns the survey time of a tenant's last digest, or 0.
func lastDigest(v ledger.View) int64 {
	if row, ok := v.Get(TableDigest, lastDigestKey); ok {
		return int64(binary.BigEndian.Uint64(row))
	}
	return 0
}

// EventKinds returns the package's event kinds. Pass them through outbox.Outbox.Wrap.
func EventKinds() []ledger.Kind {
	return []ledger.Kind{{
		Name: KindDigest, Since: level.Access, Handler: handler{}, Nodes: true,
		Check: func(ev *nhi.Event) error {
			_, err := DecodeDigest(ev.Body)
			return err
		},
	}}
}

type handler struct{}

func (handler) Name() string           { return "expiry" }
func (handler) Tables() []ledger.Table { return []ledger.Table{TableDigest} }

// Expire is never called, because the handler sets no timers.
func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	refuse := func(code verify.OutcomeCode, message string) ledger.Decision {
		return ledger.Decision{Outcome: code, Detail: canon.MustMarshal(outbox.Refusal{Message: message})}
	}
	b, err := DecodeDigest(ev.Body)
	switch {
	case !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter:
		return refuse(verify.OutcomeUnauthorized, "only a voter of the cluster can queue an expiry digest")
	case err != nil:
		return refuse(verify.OutcomeInvalid, "the body is invalid")
	}
	// A node whose clock is ahead must not silence later digests.
	surveyed := min(b.Time, at.Time)
	if surveyed < lastDigest(v)+int64(digestInterval) {
		return refuse(verify.OutcomeConflict, "the last expiry digest is less than a day old")
	}
	writes := outbox.Queue(v, at.Time, outbox.Message{Topic: Topic, Data: ev.Body}, outbox.Routing{})
	row := binary.BigEndian.AppendUint64(nil, uint64(surveyed))
	return ledger.Decision{Writes: append(writes, ledger.Write{Table: TableDigest, Key: lastDigestKey, Value: row})}
}
