package tenant

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

// maxEarlier is how many earlier contents of a file a record remembers. Of other inputs it has one.
const maxEarlier = 8

// record is what the ledger keeps of a run, as compressed JSON. It has no secret.
type record struct {
	Workstation string           `json:"workstation"` // user@host:directory
	Restore     string           `json:"restore"`     // see lastRestore
	Inputs      map[string]input `json:"inputs"`      // see spec.File.Inputs
	State       *State           `json:"state"`
	// Cluster is nil in the records of release 0.8 and earlier, whose digests have another key.
	Cluster *recovery.Summary `json:"cluster,omitempty"`

	// These are from the event.
	time    int64
	running bool
}

// input is a part of the description, or a file that it names.
type input struct {
	Digest string `json:"digest,omitempty"` // keyed; empty once the input is removed
	// Changed is the time of the event that recorded Digest. It is 0 in that event.
	Changed int64    `json:"changed,omitempty"`
	By      string   `json:"by,omitempty"`      // the workstation that changed it
	Earlier []string `json:"earlier,omitempty"` // the digests before, newest first
}

// readRecord returns nil if no run is recorded. Inputs is nil if the addendum was erased.
func (t *session) readRecord(ctx context.Context) (*record, error) {
	for e, err := range modelcall.AcceptedEvents(ctx, t.conn, t.id, &cretov1.EventFilter{Kind: setuprun.Kind}, true) {
		if err != nil {
			return nil, err
		}
		full, err := cretov1.NewEventServiceClient(t.conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: t.id[:], Index: e.Leaf.Index, WithAddenda: true})
		if err != nil {
			return nil, err
		}
		event, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return nil, err
		}
		body, err := setuprun.Decode(event)
		if err != nil {
			return nil, err
		}
		r := &record{time: e.Leaf.Time, running: body.Running}
		for _, addendum := range full.GetEvent().GetAddenda() {
			if err := r.decode(addendum.GetData()); err != nil {
				return nil, fmt.Errorf("event %d: %w", e.Leaf.Index, err)
			}
		}
		r.setTime(e.Leaf.Time)
		return r, nil
	}
	return nil, nil
}

func (r *record) decode(data []byte) error {
	text, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return json.NewDecoder(io.LimitReader(text, 4*maxStateSize)).Decode(r)
}

func (r *record) encode() []byte {
	var data bytes.Buffer
	w := gzip.NewWriter(&data)
	_ = json.NewEncoder(w).Encode(r) // it has only strings and numbers, and a buffer does not fail
	_ = w.Close()
	return data.Bytes()
}

// setTime completes a record with the time of its event.
func (r *record) setTime(ns int64) {
	r.time = ns
	for name, in := range r.Inputs {
		if in.Changed == 0 {
			in.Changed = ns
			r.Inputs[name] = in
		}
	}
}

// migrate gives the current key to each digest that is of a workstation's own texts. The others differ
// from its digests under either key.
func (r *record) migrate(keys *recovery.Data, texts map[string]string) {
	for name, text := range texts {
		in, ok := r.Inputs[name]
		if !ok {
			continue
		}
		in.Digest = keys.Migrate(in.Digest, text)
		for i, earlier := range in.Earlier {
			in.Earlier[i] = keys.Migrate(earlier, text)
		}
		r.Inputs[name] = in
	}
}

// missedBy returns the inputs whose recorded change a workstation would undo. It has the digests, and has
// seen the runs up to revision.
func (r *record) missedBy(workstation string, digests map[string]string, revision int64) (names []string) {
	all := maps.Clone(digests)
	for name := range r.Inputs {
		all[name] = digests[name]
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		in, recorded := r.Inputs[name]
		unseen := in.Changed > revision || !recorded && revision == 0
		// Version control can bring a current creto.state without the secrets that go with it.
		goesBack := strings.HasPrefix(name, spec.FileInput) && in.goesBack(workstation, all[name])
		if all[name] != in.Digest && (unseen || goesBack) {
			names = append(names, name)
		}
	}
	return names
}

// goesBack reports whether a digest is from before another workstation's change.
func (in input) goesBack(workstation, digest string) bool {
	return in.By != workstation && digest != in.Digest && slices.Contains(in.Earlier, digest)
}

// revertedBy returns the inputs that a workstation would set back to their value before another's change.
// With a current creto.state, an old description and a deliberate revert look the same.
func (r *record) revertedBy(workstation string, digests map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Inputs)), func(name string) bool { return !r.Inputs[name].goesBack(workstation, digests[name]) })
}

// nextInputs returns the inputs after a run with the digests.
func nextInputs(last map[string]input, workstation string, digests map[string]string) map[string]input {
	next := map[string]input{}
	maps.Copy(next, last)
	for name := range digests {
		next[name] = last[name]
	}
	for name, in := range next {
		if in.Digest == digests[name] {
			continue
		}
		earlier, keep := slices.DeleteFunc(append([]string{in.Digest}, in.Earlier...), func(d string) bool { return d == "" }), 1
		if strings.HasPrefix(name, spec.FileInput) {
			keep = maxEarlier
		}
		next[name] = input{Digest: digests[name], By: workstation, Earlier: earlier[:min(len(earlier), keep)]}
	}
	return next
}
