package backups

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger/replay"
)

// scrub reads each object after the newest base again whenever it becomes another day old, until
// ctx ends. A damaged one becomes a gap, which the status reports and a new base closes.
func (w *logWriter) scrub(ctx context.Context) {
	failed := map[logRange]bool{} // they are read again in the next pass
	for last := time.Now(); ctxtime.Sleep(ctx, LogInterval) == nil; {
		l, err := w.Cluster.Ledger(ctx)
		listed := w.lister.last.Load()
		if err != nil || listed == nil {
			continue
		}
		now, base, retry := time.Now(), newestOf(listed.all, l.Restore), failed
		failed = map[logRange]bool{}
		for _, s := range listed.logs.of(l.Restore) {
			isNeeded := base.isBase() && s.to > base.index && !s.cold
			isDayOlder := now.Sub(s.end)/day > max(0, last.Sub(s.end)/day)
			if ctx.Err() == nil && (w.isDamaged(s) || isNeeded && (isDayOlder || retry[s])) && !w.recheck(ctx, s) {
				failed[s] = true
			}
		}
		last = now
	}
}

// recheck reads an object, and records whether it is intact. It returns false if it cannot tell.
func (w *logWriter) recheck(ctx context.Context, s logRange) bool {
	switch err := w.checkIntact(ctx, s); {
	case err == nil:
		if w.isDamaged(s) { // somebody has put it back
			w.unusable.set(s, nil)
		}
	case errors.Is(err, fs.ErrNotExist):
		w.lister.forget(s)
	case errors.Is(err, replay.ErrDamaged):
		if !w.isDamaged(s) {
			w.Logger.WarnContext(ctx, "log object is damaged", "name", s.name(), "err", err)
		}
		w.unusable.set(s, err)
	default:
		w.Logger.WarnContext(ctx, "cannot verify a log object again", "name", s.name(), "err", err)
		return false
	}
	return true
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
	return errors.Is(w.unusable.why(s), replay.ErrDamaged)
}

// withoutDamaged returns the usable objects, and reports the damaged ones in the status.
func (w *logWriter) withoutDamaged(logs logRanges) (usable logRanges) {
	var damaged []string
	for _, s := range logs {
		if w.isDamaged(s) {
			damaged = append(damaged, s.name())
		} else if w.unusable.why(s) == nil && !s.cold {
			usable = append(usable, s)
		}
	}
	w.update(func(st *logStatus) { st.damaged = damaged })
	return usable
}

// unusableLogs records why objects are damaged or their signers unknown. It is safe for concurrent use.
type unusableLogs struct {
	mu     sync.Mutex
	byName map[string]error
}

// why returns nil for a usable object.
func (u *unusableLogs) why(s logRange) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.byName) == 0 { // this saves formatting a week of names for each upload
		return nil
	}
	return u.byName[s.name()]
}

func (u *unusableLogs) set(s logRange, why error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if why == nil {
		delete(u.byName, s.name())
	} else {
		u.byName[s.name()] = why
	}
}

func (u *unusableLogs) clear() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.byName = map[string]error{}
}
