package accounting

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/gofrs/flock"
	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const (
	segmentSize   = 128 << 10
	segmentSuffix = ".spool"
	notePrefix    = "#"
)

// Spool keeps settlements on disk until the ledger has them. Each line of a segment file is one
// event in base64. Sending an event twice is harmless, so a segment is deleted only as a whole.
// A line that starts with notePrefix is a [kind.RunningCall], and is kept until that call ends.
//
// A write survives a crash of the process. It is synced only while the ledger cannot be reached:
// a lost settlement leaves its call held and unresolved, so the budget still holds.
type Spool struct {
	dir     string
	lock    *flock.Flock
	replica [8]byte // identifies the directory
	// left has the events of an earlier process, until [Client.Recover] sends them.
	left []spooled
	// crashed is the marker of that process. It is nil if any of its notes can be missing.
	crashed *marker

	mu      sync.Mutex
	current *segment
	dirty   map[*segment]bool
}

type segment struct {
	file    *os.File
	size    int
	pending int
}

// spooled is an event or a note in a segment.
type spooled struct {
	event   *nhi.Event
	note    *kind.RunningCall
	segment *segment
}

// OpenSpool locks a directory and reads the events that an earlier process left in it.
func OpenSpool(dir string, log *slog.Logger) (_ *Spool, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s := &Spool{dir: dir, lock: flock.New(filepath.Join(dir, "lock")), dirty: map[*segment]bool{}}
	if locked, err := s.lock.TryLock(); err != nil {
		return nil, err
	} else if !locked {
		return nil, fmt.Errorf("another gateway is using %s; each replica needs its own data_dir", dir)
	}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	if s.replica, err = replicaID(filepath.Join(dir, "replica")); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	s.crashed = readMarker(dir)
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), segmentSuffix) && entry.Name() != markerFile {
			events, err := s.readSegment(filepath.Join(dir, entry.Name()), log)
			if err != nil {
				return nil, err
			}
			s.left = append(s.left, events...)
		}
	}
	return s, nil
}

func replicaID(path string) (id [8]byte, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		rand.Read(id[:]) // never fails
		return id, maybe.WriteFile(path, fmt.Appendf(nil, "%x\n", id), 0o600)
	}
	if err != nil {
		return id, err
	}
	raw, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("%s is damaged; delete it to get a new replica ID", path)
	}
	return [8]byte(raw), nil
}

func (s *Spool) readSegment(path string, log *slog.Logger) ([]spooled, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var events []spooled
	seg, lines := new(segment), 0
	for line := range bytes.FieldsSeq(text) {
		lines++
		line, isNote := bytes.CutPrefix(line, []byte(notePrefix))
		payload, _ := base64.StdEncoding.AppendDecode(nil, line) // the decoders find the damage
		if isNote {
			if note := new(kind.RunningCall); canon.Unmarshal(payload, note) == nil {
				events = append(events, spooled{note: note, segment: seg})
			}
		} else if ev, err := nhi.DecodeEvent(payload); err == nil {
			events = append(events, spooled{event: ev, segment: seg})
		} else {
			log.Warn("skipping a damaged settlement; its call becomes unresolved", "file", path)
		}
	}
	if lines == 0 || len(events) < lines { // before the file goes, so that a second start knows it too
		s.crashed = nil
		if err := s.removeMarker(); err != nil {
			return nil, err
		}
	}
	if seg.pending = len(events); seg.pending == 0 {
		return nil, os.Remove(path)
	}
	seg.file, err = os.Open(path)
	return events, err
}

// add appends an encoded event. Call done with the segment once the ledger has decided it.
func (s *Spool) add(payload []byte) (*segment, error) { return s.write("", payload) }

// addNote appends an encoded note. Call done with the segment once it is obsolete.
func (s *Spool) addNote(note []byte) (*segment, error) { return s.write(notePrefix, note) }

func (s *Spool) write(prefix string, payload []byte) (*segment, error) {
	// The leading newline separates the record from one that was written in part.
	line := base64.StdEncoding.AppendEncode([]byte("\n"+prefix), payload)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		file, err := os.CreateTemp(s.dir, "*"+segmentSuffix)
		if err != nil {
			return nil, err
		}
		s.current = &segment{file: file}
	}
	seg := s.current
	if _, err := seg.file.Write(line); err != nil {
		return nil, err
	}
	seg.pending++
	s.dirty[seg] = true
	if seg.size += len(line); seg.size >= segmentSize {
		s.current = nil
	}
	return seg, nil
}

// done releases one record of a segment, which can be nil.
func (s *Spool) done(seg *segment) {
	if seg == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	seg.pending--
	s.removeIfDone(seg)
}

func (s *Spool) removeIfDone(seg *segment) {
	if seg != nil && seg != s.current && seg.pending == 0 {
		delete(s.dirty, seg)
		_ = seg.file.Close()
		_ = os.Remove(seg.file.Name()) // if it stays, the next start sends its events again
	}
}

// sync makes the pending events durable.
func (s *Spool) sync() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for seg := range s.dirty {
		if err := seg.file.Sync(); err != nil {
			return err
		}
		delete(s.dirty, seg)
	}
	return nil
}

// Close makes the pending events durable and unlocks the directory.
func (s *Spool) Close() error {
	s.mu.Lock()
	last := s.current
	s.current = nil
	s.removeIfDone(last)
	s.mu.Unlock()
	return errors.Join(s.sync(), s.lock.Unlock())
}
