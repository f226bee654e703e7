package sandbox

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"reflect"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/sandbox/kind"
)

// maxSampleEgress is far above any egress window.
const maxSampleEgress = 1 << 30

// decideSample charges what a session used since its previous sample. It renews the lease of a
// session that may go on or that saves its work, and ends a session with its final sample.
func (s *Sandbox) decideSample(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := decodeSample(v, ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	row, refused := nodeSession(v, ev, b.Claim)
	if row == nil {
		return refused
	}
	session, c := row.Session, s.change(v, at)
	if b.Sequence != 0 {
		if hint := session.checkSample(b, at.Time); hint != "" {
			return refuse(verify.OutcomeConflict, hint)
		}
		session.End = s.mustEnd(v, row, at.Time)
		if d := c.charge(b, row, ev.Verdict.Quotes); d.Outcome != verify.OutcomeAccepted {
			return d
		}
		session.Samples, session.Sampled, session.Used = b.Sequence, at.Time, session.Used.Add(b.Used)
		session.Denials += b.Denials()
	} else if session.Receipt != 0 {
		c.recordGap(b.Claim, row)
	} else if (b.End == kind.EndNodeStopped || b.End == kind.EndNodeLost) && c.move(b.Claim, row) {
		return c.decision()
	}
	c.mark(TableSample, sampleKey(b.Claim, v.NextIndex()))
	if b.End != "" {
		session.End, row.Reason = cmp.Or(session.End, b.End), cmp.Or(row.Reason, b.Message)
		c.finish(b.Claim, row)
		return c.decision()
	}
	if session.End != "" && session.Run && v.Active() >= level.FinalSaves {
		session.Saving = cmp.Or(session.Saving, at.Time)
	}
	if isSaving := session.Saving != 0 && at.Time < session.Saving+kind.MaxSaveTime; session.End == "" || isSaving {
		c.renew(b.Claim, row)
	}
	c.set(TableClaim, indexKey(b.Claim), row)
	return c.decision()
}

var level5Sample = reflect.StructOf(reflect.VisibleFields(reflect.TypeFor[kind.SampleBody]())[:8])

// decodeSample fails below level.Runs exactly as in a binary that does not know transfers.
func decodeSample(v ledger.View, body []byte) (*kind.SampleBody, error) {
	if v.Active() < level.Runs {
		if err := canon.UnmarshalMax(body, reflect.New(level5Sample).Interface(), nhi.MaxPayloadBytes); err != nil {
			return nil, fmt.Errorf("decode sample: %w", err)
		}
	}
	return kind.DecodeSampleBody(body)
}

// holdSample refuses at the edge what a binary of the active level would refuse there.
func holdSample(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
	_, err := decodeSample(v, ev.Body)
	return err
}

// checkSample returns why a sample cannot be the session's next, or "".
func (s *Session) checkSample(b *kind.SampleBody, now int64) string {
	switch {
	case s.Receipt == 0:
		return "the sandbox is not bound"
	case b.Sequence != s.Samples+1:
		return fmt.Sprintf("the next sample of this sandbox is number %d", s.Samples+1)
	case s.Used.Wall+b.Used.Wall > uint64(now-s.Started+kind.SlackWall) || b.Used.Wall > uint64(kind.MaxWall):
		return "the sample reports more run time than has passed on the ledger"
	}
	// A CPU quota is enforced per scheduler period, so a short sample can exceed it.
	most := s.Resources.Most(int64(b.Used.Wall) + int64(time.Second))
	if b.Used.CPU > 2*most.CPU || b.Used.MemoryTime > most.MemoryTime || b.Used.Egress > maxSampleEgress {
		return "the sample reports more than the sandbox's limits allow"
	}
	return ""
}

// charge counts a sample's usage. If a quota has no room for it, the deposit pays and the session
// must end.
func (c *change) charge(b *kind.SampleBody, row *claimRow, quotes string) ledger.Decision {
	used := Charge{Claim: b.Claim, Account: row.Account, Agent: row.Agent, Link: row.Link, Quantities: b.Used.Quantities(), Quotes: quotes}
	c.d.Quantities = used.Quantities
	if c.s.charger == nil || len(used.Quantities) == 0 {
		return ledger.Decision{}
	}
	c.charged = true
	var deposit []uint64
	ending := b.End != "" || row.Session.End != ""
	if spend := c.s.sessions.Spend; !ending && spend != nil {
		switch d := spend(c.v, c.stamp, used); d.Outcome {
		case verify.OutcomeAccepted:
			c.also(d)
			c.d.Detail = d.Detail
			return d
		case verify.OutcomeTimeQuality: // says nothing about the quota
		default:
			row.Session.End, ending = kind.EndQuota, true
			if describe := c.s.sessions.Shortfall; describe != nil && c.v.Active() >= level.QuotaEndReason {
				row.Reason = describe(d.Detail)
			}
		}
	}
	if ending {
		deposit, row.Leases = row.Leases, nil
	}
	d := c.s.charger.Charge(c.v, c.stamp, deposit, used)
	c.also(d)
	c.d.Detail = d.Detail
	return d
}

func sampleKey(claim, index uint64) []byte {
	return binary.BigEndian.AppendUint64(indexKey(claim), index)
}

// Samples returns the indexes of at most limit samples of a session, from an index on.
func Samples(v ledger.View, claim, from uint64, limit int) (indexes []uint64) {
	v.Scan(TableSample, indexKey(claim), sampleKey(claim, from), false, func(key, _ []byte) bool {
		indexes = append(indexes, lastIndex(TableSample, key))
		return len(indexes) < limit
	})
	return indexes
}
