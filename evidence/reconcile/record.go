package reconcile

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Entry is the event that records a reconciliation.
type Entry struct {
	Index  uint64
	Time   int64
	Signer nhi.ID
	Body   *kind.ReconcileBody
}

// describe says how to repeat a reconciliation.
func (e *Entry) describe() string {
	b := e.Body
	flags := fmt.Sprintf("--from %s --to %s", utc(b.From).Format(time.RFC3339Nano), utc(b.To).Format(time.RFC3339Nano))
	if b.TimeZone != "" {
		flags += fmt.Sprintf(" --time-zone %q", b.TimeZone)
	}
	if len(b.Deployments) > 0 {
		flags += fmt.Sprintf(" --deployment %q", strings.Join(b.Deployments, ","))
	}
	return fmt.Sprintf("entry %d records another result for these files (%s), with %s", e.Index, Summary(b), flags)
}

// record returns the event with b's result, which it submits unless the log has one. It returns
// nil if that needs a signer.
func (j *Job) record(ctx context.Context, b *kind.ReconcileBody) (*Entry, error) {
	var hint string
	for e, err := range modelcall.AcceptedEvents(ctx, j.Client, j.Tenant, &cretov1.EventFilter{Kind: kind.CallReconcile}, true) {
		if err != nil {
			return nil, err
		}
		old, err := decodeEntry(e.Leaf, e.Payload)
		if err != nil {
			return nil, err
		}
		if hint == "" && slices.Equal(old.Body.Digests, b.Digests) {
			hint = old.describe()
		}
		same := *b
		if same.LogSize = old.Body.LogSize; reflect.DeepEqual(&same, old.Body) {
			return old, nil
		}
	}
	if j.Signer == nil && !j.AsLogin {
		if hint != "" {
			j.Warn(hint)
		}
		return nil, nil
	}
	raw, err := b.Encode()
	if err != nil {
		return nil, err
	}
	if j.Signer == nil {
		return j.recordAsLogin(ctx, b, raw)
	}
	r, err := j.Signer.Do(ctx, kind.CallReconcile, raw)
	if err != nil {
		return nil, fmt.Errorf("record the result: %w", err)
	}
	return &Entry{Index: r.Index, Time: r.Time.UnixNano(), Signer: j.Signer.ID(), Body: b}, nil
}

// recordAsLogin has a node sign the event in the name of the login's person. raw encodes b.
func (j *Job) recordAsLogin(ctx context.Context, b *kind.ReconcileBody, raw []byte) (*Entry, error) {
	req := &cretov1.RecordReconciliationRequest{Tenant: j.Tenant[:], Body: raw}
	resp, err := cretov1.NewReconciliationServiceClient(j.Client).RecordReconciliation(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("record the result: %w", err)
	}
	e := &Entry{Index: resp.GetIndex(), Time: resp.GetTimeNs(), Body: b}
	copy(e.Signer[:], resp.GetPerson())
	return e, nil
}

// decodeEntry reads an accepted `inference.reconcile` event.
func decodeEntry(leaf *verify.Leaf, payload []byte) (*Entry, error) {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil, fmt.Errorf("read entry %d: %w", leaf.Index, err)
	}
	b, err := kind.DecodeReconcileBody(ev.Body)
	return &Entry{Index: leaf.Index, Time: leaf.Time, Signer: leaf.Agent, Body: b}, err
}
