package store

import (
	"bytes"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Format is the format of every Pebble store that a node writes. Pebble converts an older store to
// it at the first start, and then no release with an earlier Pebble can open that store. So it must
// not follow the library, and must not change while an upgrade can still be rolled back.
const Format = pebble.FormatValueSeparation

// Options say which store is opened and how. All fields but Damaged, Failure, Scans and ReadOnly must be set.
type Options struct {
	Dir          string
	FS           vfs.FS
	Logger       *slog.Logger
	CacheBytes   int64 // block cache, out of which up to four memtables are taken
	MemTableSize int   // bytes
	ReadOnly     bool
	Damaged      func(error) // is told when the files are not what was written
	Failure      *Failure    // learns when files cannot be written
	Scans        *ScanLimit  // is attached to the block cache
}

// Open opens the state store, or makes an empty one.
func Open(o Options) (*pebble.DB, error) {
	opts := pebbleOptions(o)
	defer opts.Cache.Unref() // an open store keeps its own reference
	db, err := pebble.Open(o.Dir, opts)
	if o.Failure != nil {
		o.Failure.opened.Store(err == nil)
	}
	return db, err
}

// pebbleOptions: no write-ahead log, because the Raft log is it; bloom filters, because most lookups are for request ids that
// are not there.
func pebbleOptions(o Options) *pebble.Options {
	p := &pebble.Options{
		FS:                          blobFS{bufferedFS{o.FS}, o.Failure},
		Cache:                       pebble.NewCache(o.CacheBytes),
		DisableWAL:                  true,
		ReadOnly:                    o.ReadOnly,
		MemTableSize:                uint64(o.MemTableSize),
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       8, // a third less is rewritten than with 4, for up to four more files to look into
		L0StopWritesThreshold:       24,
		LBaseMaxBytes:               512 << 20, // one level for longer: a tenth less is written than with 64 MiB
		FormatMajorVersion:          Format,
		Logger:                      logger{o.Logger, o.Failure},
	}
	errs := &background{l: o.Logger}
	p.EventListener = &pebble.EventListener{BackgroundError: errs.log}
	if o.Damaged != nil {
		p.EventListener.DataCorruption = func(info pebble.DataCorruptionInfo) {
			o.Damaged(fmt.Errorf("%w: file %s: %w", ErrCorrupt, info.Path, info.Details))
		}
	}
	if o.Failure != nil {
		reportFailures(p.EventListener, o.Failure)
	}
	if o.Scans != nil {
		attachScanLimit(p, o.Scans)
	}
	p.Experimental.ValueSeparationPolicy = separation
	p.Experimental.SpanPolicyFunc = separated
	for i := range p.Levels {
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		p.Levels[i].BlockSize = 16 << 10
	}
	return p
}

// separation: large values are written once, into blob files, and compactions move only their keys. A file of which
// nothing is left goes at once. Most files keep some permanent events' signatures, so the emptiest are rewritten
// whenever deleted values take a fifth of all blob files.
func separation() pebble.ValueSeparationPolicy {
	return pebble.ValueSeparationPolicy{
		Enabled: true, MinimumSize: 1 << 10, MaxBlobReferenceDepth: 32, TargetGarbageRatio: 0.2,
	}
}

// separated says for which tables: payloads and signatures. Everything else is small, or, like addenda, is to be gone from the
// disk as soon as its file is compacted.
func separated(start []byte) (pebble.SpanPolicy, []byte, error) {
	first, end := []byte{TablePayloads}, []byte{TableSigs + 1}
	switch {
	case bytes.Compare(start, first) < 0:
		return pebble.SpanPolicy{ValueStoragePolicy: pebble.ValueStorageLowReadLatency}, first, nil
	case bytes.Compare(start, end) < 0:
		return pebble.SpanPolicy{DisableValueSeparationBySuffix: true}, end, nil
	}
	return pebble.SpanPolicy{ValueStoragePolicy: pebble.ValueStorageLowReadLatency}, nil, nil
}

// logger hands the store's messages on; they concern operators only when something is wrong.
type logger struct {
	l       *slog.Logger
	failure *Failure // optional
}

func (s logger) Infof(format string, args ...any) {}
func (s logger) Errorf(format string, args ...any) {
	s.l.Error("state store", "message", fmt.Sprintf(format, args...))
}

// Fatalf must not return: the store calls it where it cannot go on.
func (s logger) Fatalf(format string, args ...any) {
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			s.failure.halt("write manifest", err)
		}
	}
	s.failure.halt("write manifest", nil) // an earlier failure may be the cause
	Must(fmt.Errorf("state store: "+format, args...))
}
