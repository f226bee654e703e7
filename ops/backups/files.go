package backups

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi"
)

const (
	stateSuffix   = ".creto-backup"
	keyringSuffix = ".creto-keyring"
	partialSuffix = ".partial"
	timeLayout    = "20060102T150405Z"
)

// series is the files of one kind that one node writes to one directory. A file belongs to it
// only if it is a regular file with exactly the name that the node would give it.
type series struct {
	dir    string
	node   nhi.ID
	suffix string
}

func (s series) prefix() string { return "creto-" + s.node.String() + "-" }

func (s series) path(at time.Time) string {
	return filepath.Join(s.dir, s.prefix()+at.UTC().Format(timeLayout)+s.suffix)
}

// partial is where a file is written and verified. It is hidden and has another suffix, so that
// jobs that copy finished backups skip it. A node writes one file of a series at a time.
func (s series) partial() string {
	return filepath.Join(s.dir, ".creto-"+s.node.String()+s.suffix+partialSuffix)
}

// list returns the times of the files, newest first.
func (s series) list() ([]time.Time, error) {
	entries, err := os.ReadDir(s.dir)
	var times []time.Time
	for _, e := range entries {
		stamp := strings.TrimSuffix(strings.TrimPrefix(e.Name(), s.prefix()), s.suffix)
		at, err := time.Parse(timeLayout, stamp)
		if err == nil && e.Type().IsRegular() && filepath.Base(s.path(at)) == e.Name() {
			times = append(times, at)
		}
	}
	slices.Reverse(times) // names sort by time
	return times, err
}

// removeIf deletes the files whose time matches. It visits them newest first.
func (s series) removeIf(match func(time.Time) bool) error {
	times, err := s.list()
	for _, at := range times {
		if match(at) {
			err = errors.Join(err, remove(s.path(at)))
		}
	}
	return err
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Newest returns the time and path of a node's newest backup in dir, or the zero time if there is
// none. It ignores files dated in the future.
func Newest(dir string, node nhi.ID) (at time.Time, path string, err error) {
	s := series{dir, node, stateSuffix}
	times, err := s.list()
	for _, at := range times {
		if !at.After(time.Now()) {
			return at, s.path(at), err
		}
	}
	return time.Time{}, "", err
}

// countOldKeyrings counts the keyrings in dir that were last modified before cutoff, whoever wrote
// them.
func countOldKeyrings(dir string, cutoff time.Time) int {
	entries, _ := os.ReadDir(dir) // the next backup reports an unreadable directory
	n := 0
	for _, e := range entries {
		if !strings.HasSuffix(strings.TrimSuffix(e.Name(), partialSuffix), keyringSuffix) {
			continue
		}
		if info, err := e.Info(); err == nil && info.ModTime().Before(cutoff) {
			n++
		}
	}
	return n
}
