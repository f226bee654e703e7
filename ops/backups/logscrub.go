package backups

import (
	"context"
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger/replay"
)

// minScrubbed is how many objects a flush reads again at least. With more of them, it reads each once a day.
const minScrubbed = 16

// scrub reads some of the objects after a base again, in rotation. A damaged one becomes a gap, which
// the status reports and a new base closes.
func (w *logWriter) scrub(ctx context.Context, logs logRanges, base uint64) {
	ctx, cancel := context.WithTimeout(ctx, LogInterval/4) // the next object must not be late
	defer cancel()
	for _, s := range logs {
		if w.isDamaged(s) && w.checkIntact(ctx, s) == nil { // somebody has put it back
			delete(w.unusable, s.name())
		}
	}
	logs = slices.DeleteFunc(slices.Clone(logs), func(s logRange) bool { return s.to <= base || w.unusable[s.name()] != nil })
	first := max(0, slices.IndexFunc(logs, func(s logRange) bool { return s.to > w.scrubbed }))
	for i := range min(len(logs), max(minScrubbed, len(logs)/int(day/LogInterval)+1)) {
		s := logs[(first+i)%len(logs)]
		err := w.checkIntact(ctx, s)
		if ctx.Err() != nil && i > 0 {
			return // the next flush starts with it
		}
		if w.scrubbed = s.to; err == nil {
			continue
		}
		w.Logger.WarnContext(ctx, "cannot verify a log object again", "name", s.name(), "err", err)
		if errors.Is(err, replay.ErrDamaged) {
			w.unusable[s.name()] = err
		}
	}
}

// checkIntact does not check the signer, which can have left the cluster since.
func (w *logWriter) checkIntact(ctx context.Context, s logRange) error {
	r, err := w.Bucket.Download(ctx, s.name())
	if err != nil {
		return err
	}
	defer r.Close()
	f, err := replay.Read(r, nil)
	if err != nil {
		return err
	}
	return s.check(f)
}

func (w *logWriter) isDamaged(s logRange) bool {
	return errors.Is(w.unusable[s.name()], replay.ErrDamaged)
}

// withoutDamaged returns the usable objects, and reports the damaged ones in the status.
func (w *logWriter) withoutDamaged(logs logRanges) (usable logRanges) {
	var damaged []string
	for _, s := range logs {
		if w.isDamaged(s) {
			damaged = append(damaged, s.name())
		} else if w.unusable[s.name()] == nil {
			usable = append(usable, s)
		}
	}
	w.update(func(st *logStatus) { st.damaged = damaged })
	return usable
}
