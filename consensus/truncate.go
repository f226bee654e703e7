package consensus

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Durable is what a [StateMachine] offers so that the log before its state can be dropped. Without it the whole log is kept.
type Durable interface {
	// Durable makes what was applied durable and returns the index of the last entry in it, as read back from the disk. It
	// may be called at any time, also while Apply runs. An error stops the node with [ExitStateMachine].
	Durable() (uint64, error)
}

// ConfigurationKeeper is what a [StateMachine] offers whose state can be handed to another node: it keeps the configurations
// inside the state, so that a copy of the state says who was a member when it was made.
type ConfigurationKeeper interface {
	// KeepConfigurations stores the configurations committed so far, in this package's encoding, see [Position]. It is called before any later
	// command is applied, and need be no more durable than these.
	KeepConfigurations(encoded []byte) error
}

// segmentFile is one file of the log: it holds the entries from base up to the next file's base.
type segmentFile struct {
	base    uint64
	size    int64
	written time.Time // last write, by this machine's clock; nothing but retention depends on it
}

// segmentFiles lists the files of the log, ascending.
func segmentFiles(dir string) ([]segmentFile, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list log: %w", err)
	}
	var out []segmentFile
	for _, e := range entries {
		var f segmentFile
		var id uint64
		if filepath.Ext(e.Name()) != ".wal" {
			continue
		}
		if _, err := fmt.Sscanf(e.Name(), "%020d-%016x.wal", &f.base, &id); err != nil {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("list log: %w", err)
		}
		f.size, f.written = info.Size(), info.ModTime()
		out = append(out, f)
	}
	slices.SortFunc(out, func(a, b segmentFile) int {
		switch {
		case a.base < b.base:
			return -1
		case a.base > b.base:
			return 1
		}
		return 0
	})
	return out, nil
}

// cut says which file the log may begin with: KeepLogBytes before the end are always kept, what is younger than KeepLogTime is
// kept as long as the log is no longer than MaxLogBytes (everything is, up to hold bytes), and the file that holds the entry at limit is kept.
// Unless age is 0, a file whose first entry may be as old is not kept for the sake of KeepLogBytes or hold. 0: nothing is dropped.
func (c *Config) cut(files []segmentFile, now time.Time, limit uint64, hold int64, age time.Duration) uint64 {
	var begin uint64
	after := int64(0) // bytes in the files behind
	for i := len(files) - 1; i > 0; i-- {
		after += files[i].size
		idle, size := now.Sub(files[i-1].written), after+files[i-1].size
		switch {
		case files[i].base > limit, idle < c.KeepLogTime && size <= c.MaxLogBytes:
			continue
		case (after < c.KeepLogBytes || size <= hold) && (age == 0 || idle < age-2*age/ageParts):
			continue
		}
		begin = files[i].base
		break
	}
	return begin
}

// ageParts divides the time after which entries are to be gone: a file is written to for one part, and goes two parts early. So its first entry is gone
// in time, though it waits for the next batch to end the file, and for the next look to drop it.
const ageParts = 8

// logAge is after how long entries are to go; 0 = never.
func (c *Config) logAge() time.Duration {
	if c.LogAge == nil {
		return 0
	}
	return c.LogAge()
}

// runTruncate drops the beginning of the log from time to time.
func (n *Node) runTruncate(ctx context.Context) {
	if _, ok := n.cfg.StateMachine.(Durable); !ok || n.cfg.files != nil {
		return
	}
	begun := n.beginsLater()
	tick := time.NewTicker(n.cfg.TruncateInterval)
	defer tick.Stop()
	soon := time.NewTicker(beginInterval)
	defer soon.Stop()
	if begun {
		soon.Stop()
	}
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-n.dead:
			return
		case <-n.closed:
			return
		case <-soon.C:
			if begun, err = n.begin(); begun {
				soon.Stop()
			}
		case <-tick.C:
			err = n.truncate()
		}
		if err != nil {
			n.log.WarnContext(ctx, "log is not truncated", "error", err.Error())
		}
	}
}

// keyBegins is where the stable store says with which command a log begins that goes on from a state which is in no log.
var keyBegins = []byte("creto/begins/v1")

// beginInterval is between two looks at whether that command is in the state.
const beginInterval = 100 * time.Millisecond

// beginsLater says that nothing has to be dropped before the log's first command.
func (n *Node) beginsLater() bool {
	at, err := n.wal.GetUint64(keyBegins)
	return err != nil || at <= n.first.Load() // a key that is not there is an error in some stores
}

// begin drops what comes before the first command of a log that goes on from a state which is in no log. It returns true once that is
// done.
func (n *Node) begin() (done bool, err error) {
	at, err := n.wal.GetUint64(keyBegins)
	if err != nil || n.applied.Load() < at {
		return false, err
	}
	durable, err := n.cfg.StateMachine.(Durable).Durable()
	if err != nil {
		n.fatal(ExitStateMachine, fmt.Errorf("make state durable: %w", err))
		return true, nil
	}
	if durable < at || !n.knowsConfiguration(durable) {
		return false, nil
	}
	if err := n.store.truncateHead(at - 1); err != nil {
		return false, err
	}
	n.first.Store(at)
	n.metrics.truncated.Set(float64(at))
	n.log.Info("log begins with the command that goes on from the restored state", "begins", at)
	return true, nil
}

// truncate drops whole files at the beginning of the log, never past what the state machine has read back from its disk: the
// entry at that index stays, because the next start takes its term from there.
func (n *Node) truncate() error {
	dir := filepath.Join(n.cfg.DataDir, walDir)
	files, err := segmentFiles(dir)
	if err != nil {
		return err
	}
	age := n.cfg.logAge()
	hold := n.holdBytes(files, n.cfg.cut(files, time.Now(), n.applied.Load(), 0, age))
	n.segments.most.Store(int64(age / ageParts))
	if n.cfg.cut(files, time.Now(), n.applied.Load(), hold, age) == 0 {
		return nil
	}
	durable, err := n.cfg.StateMachine.(Durable).Durable()
	if err != nil {
		n.fatal(ExitStateMachine, fmt.Errorf("make state durable: %w", err))
		return nil
	}
	begin := n.cfg.cut(files, time.Now(), durable, hold, age)
	first, err := n.store.FirstIndex()
	if err != nil || begin <= first {
		return err
	}
	if !n.knowsConfiguration(durable) {
		return fmt.Errorf("the configuration in force at entry %d is not remembered", durable)
	}
	if err := n.store.truncateHead(begin - 1); err != nil {
		return err
	}
	n.first.Store(begin)
	n.metrics.truncated.Set(float64(begin))
	n.log.Info("log truncated", "begins", begin, "durable", durable)
	return nil
}

// holdBytes returns how long the log may be for the sake of a state transfer, or 0 if none needs it. Without one, the log would
// begin at begin.
func (n *Node) holdBytes(files []segmentFile, begin uint64) int64 {
	needs := func(s Server) bool { return n.trans.progress.catchingUp(s.ID, begin) }
	giving := n.cfg.Giving != nil && n.cfg.Giving()
	if !giving && (!n.rawLeading() || !slices.ContainsFunc(n.servers(), needs)) {
		return 0
	}
	if !n.cfg.GrowLog {
		return n.cfg.MaxLogBytes
	}
	room := int64(n.disk.free.Load()) - 2*int64(n.disk.reserve.Load())
	for _, f := range files {
		room += f.size
	}
	return max(n.cfg.MaxLogBytes, room/2)
}

// knowsConfiguration says whether a start from the state at index would know who was a member then.
func (n *Node) knowsConfiguration(index uint64) bool {
	n.historyMu.Lock()
	defer n.historyMu.Unlock()
	return len(n.history) > 0 && n.history[0].index <= index
}

// truncateHead drops the entries through max. The library reads them no more: it finds that they are gone as it would after a snapshot. It does
// so before they are: whoever has seen where the log begins now gets none of them.
func (s *failstop) truncateHead(max uint64) error {
	s.begins.Store(max + 1)
	return s.do("truncate log", func() error {
		if v, ok := s.inner.(*verified); ok {
			return v.truncateHead(max)
		}
		return errors.New("log cannot be truncated")
	})
}

// truncateHead goes past the verifier, whose sums are about the end of the log.
func (v *verified) truncateHead(max uint64) error {
	first, err := v.storage.FirstIndex()
	if err != nil || first == 0 || first > max {
		return err
	}
	return v.storage.DeleteRange(first, max)
}

// keyBase is where the stable store says that the log begins behind transferred state; Raft's own keys have other names.
var keyBase = []byte("creto/base/v1")

// base is the index and term of the last entry before a log that was begun by state transfer; 0 for one that begins at 1.
type base struct{ index, term uint64 }

func readBase(s raft.StableStore) (b base, err error) {
	raw, err := s.Get(keyBase)
	if err != nil {
		return b, fmt.Errorf("read beginning of log: %w", err)
	}
	if len(raw) == 0 {
		return b, nil
	}
	if _, err := fmt.Sscanf(string(raw), "%d %d", &b.index, &b.term); err != nil || b.index == 0 || b.term == 0 {
		return b, fmt.Errorf("%w: beginning of log %q", ErrCorrupt, raw)
	}
	return b, nil
}
