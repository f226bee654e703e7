package ledger

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// KindDissent is the kind with which a voter says that its own clock excludes a stamp that it has applied. It changes no stamp;
// a majority of the voters within DissentWindow obliges the leader to hand over.
const KindDissent = "time.dissent"

// DissentWindow is how long a dissent counts, by consensus time.
const DissentWindow = 10 * time.Second

// DissentBody is what a voter dissents from, and what its own clock said when it had applied it.
type DissentBody struct {
	Stamp    int64 `cbor:"1,keyasint"` // Unix nanoseconds
	Wall     int64 `cbor:"2,keyasint"`
	MaxError int64 `cbor:"3,keyasint"`
}

// Encode returns the canonical body.
func (b *DissentBody) Encode() ([]byte, error) { return encodeBody(b) }

func (b *DissentBody) check() error {
	if b.Stamp <= 0 || b.Wall <= 0 || b.MaxError < 0 || b.MaxError > int64(timecert.MaxClockError) {
		return errBody
	}
	return nil
}

const timeName = "time"

// timeHandler decides dissents, anchors, and what clears a contradiction.
type timeHandler struct{}

func (timeHandler) own()            {}
func (timeHandler) Name() string    { return timeName }
func (timeHandler) Tables() []Table { return []Table{store.TableTime} }

// Expire is never called.
func (timeHandler) Expire(View, Timer, Stamp) Decision { return Decision{} }

// Decide decides what voters say about the time, and admins about a contradiction.
func (h timeHandler) Decide(v View, ev *Event, at Stamp) Decision {
	allowed := ev.Signer != nil && ev.Signer.Type == registry.Node && ev.Signer.Role == registry.RoleVoter
	if ev.Kind == KindTimeClear {
		allowed = ev.Signer != nil && ev.Signer.Type == registry.Admin
	}
	if !allowed {
		return refusal(verify.OutcomeUnauthorized)
	}
	switch ev.Kind {
	case KindDissent:
		return withBody(ev, func(*DissentBody) Decision { return h.dissent(ev, at) })
	case KindAnchor:
		return withBody(ev, func(b *AnchorBody) Decision { return h.anchor(v, ev, b, at) })
	case KindTimeClear:
		return withBody(ev, func(b *TimeClearBody) Decision { return h.clear(v, ev, b) })
	}
	return refusal(verify.OutcomeInvalid)
}

// dissent records the newest dissent of each voter.
func (timeHandler) dissent(ev *Event, at Stamp) Decision {
	return Decision{Writes: []Write{{
		Table: store.TableTime, Key: append([]byte("d"), ev.Agent[:]...),
		Value: binary.BigEndian.AppendUint64([]byte{rowVersion}, uint64(at.Time)),
	}}}
}

func timeKinds() []Kind {
	kind := func(name string, check func(*nhi.Event) error) Kind {
		return Kind{Name: name, Since: level.CertifiedTime, Class: Ask, Handler: timeHandler{}, InApply: true, System: true, Check: check}
	}
	return []Kind{
		kind(KindDissent, bodyCheck[DissentBody]), kind(KindAnchor, bodyCheck[AnchorBody]), kind(KindTimeClear, bodyCheck[TimeClearBody]),
	}
}

// Dissenters returns the voters whose last dissent lies within DissentWindow before the last stamp, and after since: what a leader
// of earlier stamped is none of its successor's doing.
func (s *Snapshot) Dissenters(since int64) (out []nhi.ID, err error) {
	defer store.Recover(&err)
	voters := make(map[nhi.ID]bool)
	ms, err := s.Members()
	for _, m := range ms {
		voters[m.ID] = m.State == MemberVoter
	}
	prefix := store.RowKey(nil, store.TableTime, SystemSlot, []byte("d"))
	s.rows.Scan(prefix, nil, false, func(key, value []byte) bool {
		if len(key) != len(prefix)+len(nhi.ID{}) || len(value) != 9 {
			err = errors.Join(err, store.Corrupt("dissent of %d and %d bytes", len(key), len(value)))
			return false
		}
		id := nhi.ID(key[len(prefix):])
		if at := int64(binary.BigEndian.Uint64(value[1:])); voters[id] && at > since && s.meta.Last-at < int64(DissentWindow) {
			out = append(out, id)
		}
		return true
	})
	return out, err
}

// TimeQualityDetail is the detail of an ask that a strict tenant has refused because its stamp was STALE: canonical CBOR.
type TimeQualityDetail struct {
	Hint string `cbor:"1,keyasint"`
}

var staleDetail = canon.MustMarshal(TimeQualityDetail{Hint: "consensus time is not certified at the moment: try again with a new id"})

// Withdraws says whether an event of the kind takes authority away. Neither a clock that fails nor a flood must protect who is to lose it.
func Withdraws(kind string) bool {
	switch kind {
	case registry.KindSuspend, registry.KindRevoke, registry.KindRevokeLink, registry.KindTokenRevoke, KindReadTokenRemove,
		"oversight.stop", "approver.signout", "approver.passkey.revoke":
		return true
	}
	return false
}

// badTime reports whether a stamp is not good enough for an ask in this log: at the ceiling of the last certificate, and while an
// authority contradicts, a strict tenant asks for nothing, but to take authority away. What else a quality forbids, its domain says.
func (a *apply) badTime(ts *tenantState, k *Kind) bool {
	bad := a.quality.Code == verify.QualityStale || a.quality.Code == verify.QualityTainted
	return bad && a.meta.Active >= level.CertifiedTime && ts.Strict && k.Class == Ask && !Withdraws(k.Name)
}
