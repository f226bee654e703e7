package backups

import (
	"context"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
)

// evictInterval is short beside the time in which a ledger uses up the margin of Config.LowOnSpace.
const evictInterval = 5 * time.Second

// watchSpace runs apart from the schedule, because the ledger also grows between backups.
func (s *Scheduler) watchSpace(ctx context.Context) {
	for ; ctx.Err() == nil; _ = ctxtime.Sleep(ctx, evictInterval) {
		s.evict(ctx)
	}
}

// evict deletes backups from the data disk, oldest first, until the ledger has room. It keeps the
// newest one unless the cluster has remote backups. Keyrings are small, and stay.
func (s *Scheduler) evict(ctx context.Context) {
	low := s.cfg.LowOnSpace
	if low == nil || !low() || !SameFileSystem(s.cfg.Dir, s.cfg.DataDir) {
		return
	}
	s.evicting.Lock()
	defer s.evicting.Unlock()
	keep := 1
	if s.cfg.HasRemote {
		keep = 0
	}
	times, _ := s.states.list() // the next backup reports an unreadable directory
	for i := len(times) - 1; i >= keep && low(); i-- {
		file := s.states.path(times[i])
		if err := remove(file); err != nil {
			s.cfg.Logger.ErrorContext(ctx, "cannot delete a backup to leave room for the ledger", "err", err)
			continue
		}
		s.cfg.Logger.WarnContext(ctx, "deleted a backup to leave room for the ledger", "file", file, "remaining", i)
		s.update(func(st *Status) {
			if st.Evicted = time.Now(); st.File == file {
				st.Last, st.File, st.Bytes = time.Time{}, "", 0
			}
		})
	}
}
