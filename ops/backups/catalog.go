package backups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
)

// A remote backup is three objects, which are written in this order:
//
//	ledger-ID/state/STEM.creto-backup
//	ledger-ID/keyrings/STEM.creto-keyring
//	ledger-ID/state/STEM.verified-in-12s
//
// The last one is empty. It says that the others were read back and verified, and how long the
// backup took. STEM is NUMBER-TIME-DAYSd, and ends with -restored-ID after a restore.
//
// A backup is a base of the log if the empty object state/STEM.log-after-INDEX exists too. Its state
// and its keyring are then of one snapshot, at that Raft index. That object is written first.
const (
	stateDir     = "/state"
	keyringDir   = "/keyrings"
	markerSuffix = ".verified-in-"
	baseSuffix   = ".log-after-"
	day          = 24 * time.Hour
)

var stemPattern = regexp.MustCompile(`^(\d{8,18})-(\d{8}T\d{6}Z)-(\d{1,5})d(?:-restored-([0-9a-f]+))?$`)

// entry is one remote backup, complete or not.
type entry struct {
	dir      string
	number   uint64        // orders backups, whatever the leaders' clocks say
	at       time.Time     // when it was started
	lifetime time.Duration // of a keyring, by the retention terms at that time
	restore  string        // see Ledger.Restore

	index                        uint64 // of a base; 0 for a backup that the log cannot continue
	bytes                        int64
	took                         time.Duration
	hasState, hasKeyring, marked bool
	coldState, coldKeyring       bool
}

func (e entry) stem() string {
	stem := fmt.Sprintf("%08d-%s-%dd", e.number, e.at.UTC().Format(timeLayout), e.lifetime/day)
	if e.restore != "" {
		stem += "-restored-" + e.restore
	}
	return stem
}

func (e entry) state() string   { return e.dir + stateDir + "/" + e.stem() + stateSuffix }
func (e entry) keyring() string { return e.dir + keyringDir + "/" + e.stem() + keyringSuffix }
func (e entry) marker() string {
	return fmt.Sprintf("%s%s/%s%s%ds", e.dir, stateDir, e.stem(), markerSuffix, e.took/time.Second)
}

func (e entry) baseMarker() string {
	return fmt.Sprintf("%s%s/%s%s%d", e.dir, stateDir, e.stem(), baseSuffix, e.index)
}

func (e entry) isBase() bool { return e.index > 0 }

// isReplayable reports whether a restore can load the backup now, and apply the log to it.
func (e entry) isReplayable() bool {
	return e.isBase() && e.hasKeyring && !e.coldState && !e.coldKeyring
}

// complete reports whether the backup can be restored. Its keyring may have expired since.
func (e entry) complete() bool { return e.marked && e.hasState }

func ledgerDir(ledger nhi.Digest) string { return fmt.Sprintf("ledger-%x", ledger[:16]) }

// list returns a ledger's backups, newest first, and its log objects, by their last index.
func list(ctx context.Context, b bucket.Bucket, ledger nhi.Digest) ([]entry, logRanges, error) {
	objects, err := b.List(ctx, ledgerDir(ledger))
	return catalog(ledgerDir(ledger), objects), logCatalog(ledgerDir(ledger), objects), err
}

// newestOf returns the newest complete backup since a restore, or the zero entry.
func newestOf(all []entry, restore string) entry {
	if i := slices.IndexFunc(all, func(e entry) bool { return e.complete() && e.restore == restore }); i >= 0 {
		return all[i]
	}
	return entry{}
}

// catalog groups objects into backups, newest first. It ignores every object that does not have
// exactly a name that a leader would give it.
func catalog(dir string, objects []bucket.Object) []entry {
	byStem := map[string]entry{}
	for _, o := range objects {
		stem, _, _ := strings.Cut(path.Base(o.Name), ".")
		e, ok := byStem[stem]
		if !ok {
			if e, ok = parseStem(dir, stem); !ok {
				continue
			}
		}
		if _, took, ok := strings.Cut(o.Name, markerSuffix); ok {
			e.took, _ = time.ParseDuration(took) // the name is compared below
		}
		if _, index, ok := strings.Cut(o.Name, baseSuffix); ok {
			e.index, _ = strconv.ParseUint(index, 10, 64)
		}
		switch o.Name {
		case e.baseMarker():
		case e.state():
			e.hasState, e.bytes, e.coldState = true, o.Size, o.Cold
		case e.keyring():
			e.hasKeyring, e.coldKeyring = true, o.Cold
		case e.marker():
			e.marked = true
		default:
			continue
		}
		byStem[stem] = e
	}
	return slices.SortedFunc(maps.Values(byStem), func(a, b entry) int {
		return cmp.Or(cmp.Compare(b.number, a.number), strings.Compare(b.stem(), a.stem()))
	})
}

func parseStem(dir, stem string) (entry, bool) {
	m := stemPattern.FindStringSubmatch(stem)
	if m == nil {
		return entry{}, false
	}
	number, _ := strconv.ParseUint(m[1], 10, 64) // the pattern limits both numbers
	days, _ := strconv.Atoi(m[3])
	at, err := time.Parse(timeLayout, m[2])
	return entry{dir: dir, number: number, at: at, lifetime: time.Duration(days) * day, restore: m[4]}, err == nil
}
