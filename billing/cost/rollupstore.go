package cost

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/creto-systems/creto/ledger"
)

const (
	maxRollupBytes  = 16 << 20  // of one file
	maxRollupsBytes = 512 << 20 // of the directory
	minRollupLeaves = 256       // fewer are faster to scan
)

// Rollups stores daily and hourly subtotals of usage in a directory, so that cost queries need not
// read every event. Queries and a Preparer build them. They are a cache: missing, stale and damaged
// files are rebuilt from the log. It is safe for concurrent use.
type Rollups struct {
	dir       string
	log       *slog.Logger
	minLeaves uint64
	maxBytes  int64

	mu   sync.Mutex // serializes changes of the directory
	room int64      // bytes that can be written before the directory is measured again
}

// NewRollups returns the rollups in a directory, which is created when it is first needed.
func NewRollups(dir string, log *slog.Logger) *Rollups {
	return &Rollups{dir: dir, log: log, minLeaves: minRollupLeaves, maxBytes: maxRollupsBytes}
}

// buildVersion keeps one release from using the rollups of another.
var buildVersion = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Main.Version
	}
	return ""
})

func rollupName(slot uint32, first uint64, key string) string {
	return fmt.Sprintf("%d-%d-%x", slot, first, sha256.Sum256([]byte(buildVersion()+" "+key)))
}

func rollupChecksum(name string, data []byte) []byte {
	sum := crc32.Update(crc32.ChecksumIEEE([]byte(name)), crc32.IEEETable, data)
	return binary.BigEndian.AppendUint32(nil, sum)
}

// load returns nil if the file is missing or damaged.
func (s *Rollups) load(name string) *rollup {
	data, err := os.ReadFile(filepath.Join(s.dir, name))
	n := len(data) - crc32.Size
	if err != nil || n < 0 || !bytes.Equal(data[n:], rollupChecksum(name, data[:n])) {
		return nil
	}
	u := new(rollup)
	if gob.NewDecoder(bytes.NewReader(data[:n])).Decode(u) != nil {
		return nil
	}
	return u
}

// save stores a rollup unless it is too large. A failure only makes later queries slower.
func (s *Rollups) save(name string, u *rollup) (saved bool) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(u)
	if err == nil && b.Len() <= maxRollupBytes {
		err = s.write(name, append(b.Bytes(), rollupChecksum(name, b.Bytes())...))
	}
	if err != nil {
		s.log.Warn("cannot save a cost rollup", "dir", s.dir, "err", err)
	}
	return err == nil && b.Len() <= maxRollupBytes
}

// write does not sync, because load detects a torn file.
func (s *Rollups) write(name string, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	if s.room < int64(len(data)) {
		if err := s.evict(); err != nil {
			return err
		}
	}
	s.room -= int64(len(data))
	temp := filepath.Join(s.dir, "partial")
	if err := os.WriteFile(temp, data, 0o600); err != nil {
		_ = os.Remove(temp) // Sweep tries again
		return err
	}
	return os.Rename(temp, filepath.Join(s.dir, name))
}

// evict deletes the oldest files until a quarter of the space is free.
func (s *Rollups) evict() error {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	var files []fs.FileInfo
	room := s.maxBytes
	for _, e := range entries {
		if f, err := e.Info(); err == nil {
			files, room = append(files, f), room-f.Size()
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	for ; room < s.maxBytes/4 && len(files) > 0; files = files[1:] {
		if err := os.Remove(filepath.Join(s.dir, files[0].Name())); err != nil {
			return err
		}
		room += files[0].Size()
	}
	s.room = room
	return nil
}

// Sweep deletes the rollups that cover pruned leaves. Queries never use them, but they contain
// dimension values, which must not outlive the retention period.
func (s *Rollups) Sweep(snap *ledger.Snapshot) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	kept := make(map[uint32]uint64) // by slot, the index from which no leaf is pruned
	for _, e := range entries {
		var slot uint32
		var first uint64
		if _, err := fmt.Sscanf(e.Name(), "%d-%d-", &slot, &first); err == nil {
			if _, ok := kept[slot]; !ok {
				if kept[slot], _, err = snap.WholeFrom(slot); err != nil {
					return err
				}
			}
			if first >= kept[slot] {
				continue
			}
		}
		if err := os.Remove(filepath.Join(s.dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
