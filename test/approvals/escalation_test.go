package approvals

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// executeAfterEarlyEscalation runs a request whose chain names a missing channel, so that only the
// last step's approver is left.
func (w *world) executeAfterEarlyEscalation() uint64 {
	id := w.ask(500, 0, 0, "lost")
	w.deliver()
	q, err := w.question(id, true)
	w.check(err)
	if len(q.EarlyEscalations) != 2 || q.EscalationsUnchecked {
		w.t.Fatalf("got the early escalations %+v (unchecked: %t), want two checked ones", q.EarlyEscalations, q.EscalationsUnchecked)
	}
	w.vote(id, 1, kind.Approve)
	w.claim(id)
	return id
}

func (w *world) wantText(id uint64, want ...string) (file []byte) {
	w.t.Helper()
	w.seal()
	file, err := w.fetch(id)
	w.check(err)
	summary, err := w.verify(file)
	w.check(err)
	text := summary.Headline() + "\n" + strings.Join(summary.Lines(), "\n")
	for _, part := range want {
		if !strings.Contains(text, part) {
			w.t.Errorf("got no %q in:\n%s", part, text)
		}
	}
	return file
}

// wantInvalid verifies a file after removing its leaves of some kinds.
func (w *world) wantInvalid(file []byte, want string, without ...string) {
	w.t.Helper()
	e, err := approval.Decode(file)
	w.check(err)
	e.Entries = slices.DeleteFunc(e.Entries, func(entry approval.Entry) bool { return slices.Contains(without, w.leafOf(entry).Kind) })
	file, err = e.Encode()
	w.check(err)
	if _, err := w.verify(file); err == nil || !strings.Contains(err.Error(), want) {
		w.t.Errorf("got %v, want a failure with %q", err, want)
	}
}

// Level 3 writes the bytes that the release wrote.
func TestEarlyEscalationVerifies(t *testing.T) {
	lane.Volume(t)
	for _, featureLevel := range []uint32{level.V3, level.Supported} {
		t.Run(fmt.Sprint("level ", featureLevel), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, featureLevel)
				id := w.executeAfterEarlyEscalation()
				file := w.wantText(id, "lost, step 1 ended early", "lost, step 2 ended early", "its notification was undeliverable",
					`channel "missing": "the channel does not exist"`)
				w.wantInvalid(file, "lacks the delivery report", outbox.KindSent)
				w.check(api{w: w}.service().Current(t.Context(), w.Tenant, func(s *approvalapi.State) error {
					if got := s.EarlyEscalations(w.get(id)); len(got) != 2 || got[0].Step != 2 || got[1].Step != 3 {
						t.Errorf("console: got the early escalations %+v, want those to steps 2 and 3", got)
					}
					return nil
				}))
			})
		})
	}
}

func TestPrunedDeliveryReportIsReported(t *testing.T) {
	lane.Volume(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, level.Supported)
		id := w.executeAfterEarlyEscalation()
		terms := &ledger.TermsBody{Floors: []ledger.ClassDays{{Class: ledger.RetainActivity, Days: 2}}, LogDays: 7, BackupDays: 7}
		w.Accepted(w.Submit(w.SystemEvent(w.Admin, ledger.KindRetentionTerms, terms))...)
		w.Accepted(w.submit(w.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: terms.Floors}))
		w.seal()
		w.Advance(72 * time.Hour)
		w.Certify()
		w.Tick()
		if r := w.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.Tenant, Class: ledger.RetainActivity}).(ledger.PruneResult); r.Pruned == 0 {
			t.Fatalf("got %+v, want pruned leaves", r)
		}
		w.wantInvalid(w.wantText(id, "CAUSE NOT PROVED"), "lacks the delivery report", ledger.KindPruned)
		if q, err := w.question(id, true); err != nil || !q.EscalationsUnchecked {
			t.Errorf("got %+v, %v, want a question with unchecked escalations", q, err)
		}
	})
}

func TestForgedEarlyEscalationFails(t *testing.T) {
	lane.Volume(t)
	for want, cause := range map[string]outbox.Body{
		"which ended a step early":     &outbox.CallbackBody{},
		"which the chain does not use": &outbox.SentBody{Channel: "mail", Results: []outbox.Result{{Error: "down"}}},
		"reports no failed delivery":   &outbox.SentBody{Channel: "chat", Results: []outbox.Result{{}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, level.Supported)
			id := w.ask(500, 0, 0, "chat")
			w.forge = id
			w.Accepted(w.submit(w.Node, cause.Kind(), cause))
			w.seal()
			file, err := w.fetch(id)
			if err == nil {
				_, err = w.verify(file)
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("evidence: got %v, want a failure with %q", err, want)
			}
			if cause.Kind() == outbox.KindSent {
				return // the client reads only the report's leaf
			}
			_, err = w.question(id, true)
			if e, ok := errors.AsType[*creto.MismatchError](err); !ok || e.Field != "deadline" {
				t.Errorf("client: got %v, want a mismatch of the deadline", err)
			}
		})
	}
}
