package lost

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// A restore can miss a branch that a later one finds. If a sender of that branch was created again and
// has replayed its usage, two branches have the event under different senders. It is the same event if
// it has the same account and body, and the same ID or time.

// replayable is recorded usage of a lost sender.
type replayable struct {
	source
	matched int // the last branch that has replayed it
}

// replayKeys returns the keys under which an event can match another branch's, or none. account is
// the one that is charged for it.
func (r *Recorder) replayKeys(x *entry, account nhi.ID) []nhi.Digest {
	if r.Has(x.Leaf.Agent) || x.again || x.Leaf.Lease != nil || x.Leaf.Kind != kind.Usage && x.Leaf.Kind != kind.ExternalUsage {
		return nil
	}
	content := slices.Concat(account[:], x.signed.Body)
	return []nhi.Digest{
		sha256.Sum256(slices.Concat(content, x.signed.ID[:])),
		sha256.Sum256(binary.BigEndian.AppendUint64(content, uint64(x.signed.ClientTime))),
	}
}

// matchReplay reports whether an event replays one of an earlier branch, which then counts for both.
func (r *Recorder) matchReplay(x *entry, keys []nhi.Digest) bool {
	for _, key := range keys {
		for _, earlier := range r.replayable[key] {
			if earlier.branch < r.number && earlier.matched < r.number {
				earlier.matched, r.branch.recorded[x.Leaf.Index] = r.number, earlier.requestID
				r.intents[x.signed.Gateway.Intent] = earlier.source // for the copies that restores have made of it
				return true
			}
		}
	}
	return false
}

// noteReplayable takes an event after it was queued.
func (r *Recorder) noteReplayable(x *entry, keys []nhi.Digest) {
	event := &replayable{source: source{requestID: r.branch.recorded[x.Leaf.Index], branch: r.number}}
	for _, key := range keys {
		r.replayable[key] = append(r.replayable[key], event)
	}
}
