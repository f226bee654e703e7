package backups

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger/replay"
)

// A log object has the commands after one Raft index through another. Commands hold record keys, so
// it is stored with the keyrings:
//
//	ledger-ID/keyrings/log/FROM-TO-START-END-DAYSd[-restored-ID].creto-log
const (
	logDir    = keyringDir + "/log"
	logSuffix = ".creto-log"
)

var logPattern = regexp.MustCompile(`^(\d{12,19})-(\d{12,19})-(\d{8}T\d{6}Z)-(\d{8}T\d{6}Z)-(\d{1,5})d(?:-restored-([0-9a-f]+))?\.`)

// logRange is what the name of a log object says.
type logRange struct {
	dir        string
	from, to   uint64
	start, end time.Time // its commands were committed between them
	lifetime   time.Duration
	restore    string
	bytes      int64
	cold       bool
}

func (s logRange) name() string {
	name := fmt.Sprintf("%s%s/%012d-%012d-%s-%s-%dd", s.dir, logDir, s.from, s.to, s.start.UTC().Format(timeLayout), s.end.UTC().Format(timeLayout), s.lifetime/day)
	if s.restore != "" {
		name += "-restored-" + s.restore
	}
	return name + logSuffix
}

// check returns an error if a file is not the one that belongs under the name.
func (s logRange) check(f *replay.File) error {
	if ledgerDir(f.LedgerID) != s.dir || f.Restore != s.restore || f.From != s.from || f.To != s.to {
		return fmt.Errorf("%w: it does not match its name", replay.ErrDamaged)
	}
	return nil
}

// logRanges is sorted by the last index.
type logRanges []logRange

// logCatalog ignores every object that does not have exactly a name that a leader would give it.
func logCatalog(dir string, objects []bucket.Object) (all logRanges) {
	for _, o := range objects {
		m := logPattern.FindStringSubmatch(path.Base(o.Name))
		if m == nil {
			continue
		}
		s := logRange{dir: dir, restore: m[6], bytes: o.Size, cold: o.Cold} // the name is compared below
		s.from, _ = strconv.ParseUint(m[1], 10, 64)
		s.to, _ = strconv.ParseUint(m[2], 10, 64)
		s.start, _ = time.Parse(timeLayout, m[3])
		s.end, _ = time.Parse(timeLayout, m[4])
		days, _ := strconv.Atoi(m[5])
		if s.lifetime = time.Duration(days) * day; s.name() == o.Name && s.from <= s.to {
			all = append(all, s)
		}
	}
	all.sort()
	return all
}

func (all logRanges) sort() {
	slices.SortFunc(all, func(a, b logRange) int {
		return cmp.Or(cmp.Compare(a.to, b.to), a.end.Compare(b.end), cmp.Compare(a.from, b.from))
	})
}

// of returns the objects that were written after a restore and before the next.
func (all logRanges) of(restore string) logRanges {
	return slices.DeleteFunc(slices.Clone(all), func(s logRange) bool { return s.restore != restore })
}

// reach returns the last object that follows an index without a gap. If there is none, only its field to is set.
func (all logRanges) reach(index uint64) logRange {
	last := logRange{to: index}
	for _, s := range all {
		if s.from <= last.to && s.to > last.to {
			last = s
		}
	}
	return last
}

func (all logRanges) bytesAfter(index uint64) (n int64) {
	for _, s := range all {
		if s.to > index {
			n += s.bytes
		}
	}
	return n
}
