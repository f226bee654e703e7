package transfer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// Source is a node that gives its state.
type Source interface {
	// Name says who it is, in logs.
	Name() string
	// Pin returns the encoded manifest of state that reaches at least entry min, at most MaxManifestV2 bytes.
	Pin(ctx context.Context, min uint64) ([]byte, error)
	// Chunk returns a chunk of a file that the manifest lists.
	Chunk(ctx context.Context, pin PinID, file nhi.Digest, chunk int) ([]byte, error)
	// Release says that the pin is not needed any more.
	Release(ctx context.Context, pin PinID) error
}

// Names in the transfer directory.
const (
	incomingDir  = "incoming" // complete files by SHA-256, and those under way with ".part"
	stateDir     = "state"    // the received state, assembled
	logDir       = "raft"     // the log that goes with it
	verifiedFile = "verified" // manifest of the state that is there, checked
	switchFile   = "switch"   // from here on the new state is the node's
)

// FetcherConfig configures a Fetcher.
type FetcherConfig struct {
	Dir      string // the transfer directory, on the file system of the node's state
	LedgerID nhi.Digest
	// LogEnd is the last entry in this node's log: state that ends before it is refused, because this node may have acknowledged what follows.
	LogEnd func() uint64
	// Check refuses state for reasons of the caller's; optional. Room refuses the bytes that are not here yet, if the disk has no room for them; optional.
	Check func(m *Manifest) error
	Room  func(bytes uint64) error
	// Verify looks at the state in dir before it is said to be complete; optional. What it refuses is not kept.
	Verify func(dir string) error
	// Logger is told how it goes.
	Logger *slog.Logger
	// Stage is called as each stage ends, for tests that end the process there; optional.
	Stage func(stage string) error
}

// Progress says how far a transfer is.
type Progress struct {
	From  string
	Index uint64
	Done  uint64 // bytes that are here and right
	Total uint64
	Sent  uint64 // bytes that were received since the Fetcher was made
	Wrong uint64 // chunks that were received and were not what the manifest says
}

// Fetcher takes the state of another node.
type Fetcher struct {
	cfg      FetcherConfig
	progress atomic.Pointer[Progress]
	sent     uint64
	wrong    uint64
}

// NewFetcher makes a Fetcher; nothing is done yet.
func NewFetcher(cfg FetcherConfig) *Fetcher { return &Fetcher{cfg: cfg} }

// Progress returns how far Run is, nil before it has a manifest.
func (f *Fetcher) Progress() *Progress { return f.progress.Load() }

func (f *Fetcher) stage(name string) error {
	if f.cfg.Stage == nil {
		return nil
	}
	return f.cfg.Stage(name)
}

func (f *Fetcher) path(names ...string) string {
	return filepath.Join(append([]string{f.cfg.Dir}, names...)...)
}

// Run takes the state of the source and leaves it, checked, for Switch. It may be called again after any error, with the same
// source or another: what is here and right is not asked for again. An error that matches ErrRefused is about the source.
func (f *Fetcher) Run(ctx context.Context, from Source) (*Manifest, error) {
	m, err := f.run(ctx, from)
	if err != nil {
		return nil, fmt.Errorf("take state of %s: %w", from.Name(), err)
	}
	return m, nil
}

func (f *Fetcher) run(ctx context.Context, from Source) (*Manifest, error) {
	if ok, err := exists(f.path(verifiedFile)); err != nil {
		return nil, err
	} else if ok {
		return readManifest(f.path(verifiedFile)) // it awaits the next start
	}
	encoded, err := from.Pin(ctx, f.cfg.LogEnd())
	if err != nil {
		return nil, err
	}
	m, err := DecodeManifest(encoded)
	if err != nil {
		return nil, err
	}
	if err := f.accepts(m); err != nil {
		return nil, err
	}
	if err := f.stage("manifest"); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(f.path(incomingDir), 0o700); err != nil {
		return nil, fmt.Errorf("take state: %w", err)
	}
	if err := f.sweep(m); err != nil {
		return nil, err
	}
	if err := f.checkRoom(m); err != nil {
		return nil, err
	}
	p := Progress{From: from.Name(), Index: m.Index, Total: m.Bytes(), Sent: f.sent, Wrong: f.wrong}
	f.progress.Store(&p)
	f.cfg.Logger.InfoContext(ctx, "taking over state", "from", from.Name(), "index", m.Index, "bytes", p.Total, "files", len(m.Files))
	for i := range m.Files {
		if err := f.file(ctx, from, m, &m.Files[i], &p); err != nil {
			return nil, err
		}
	}
	if err := f.stage("files"); err != nil {
		return nil, err
	}
	if err := f.assemble(m, encoded); err != nil {
		return nil, err
	}
	f.cfg.Logger.InfoContext(ctx, "state is here", "from", from.Name(), "index", m.Index, "bytes", p.Total, "received", f.sent)
	// The source drops it by itself if it does not hear this.
	if err := from.Release(ctx, m.Pin); err != nil {
		f.cfg.Logger.InfoContext(ctx, "copy of state is not released", "from", from.Name(), "err", err)
	}
	return m, nil
}

// accepts refuses state that this node must not have.
func (f *Fetcher) accepts(m *Manifest) error {
	end := f.cfg.LogEnd()
	switch {
	case m.LedgerID != f.cfg.LedgerID:
		return refuse("it is of ledger %x, this node belongs to %x", m.LedgerID, f.cfg.LedgerID)
	case m.Index < end:
		return refuse("it ends at entry %d, this node's log has entries up to %d", m.Index, end)
	case m.Active > ledger.SupportedLevel:
		return refuse("it is of level %d, this binary knows %d", m.Active, ledger.SupportedLevel)
	}
	if f.cfg.Check != nil {
		if err := f.cfg.Check(m); err != nil {
			return fmt.Errorf("%w: %w", ErrRefused, err)
		}
	}
	return nil
}

// checkRoom leaves out the files that are here, or a transfer could not resume on a disk that it has half filled.
func (f *Fetcher) checkRoom(m *Manifest) error {
	if f.cfg.Room == nil {
		return nil
	}
	var missing uint64
	for i := range m.Files {
		if _, err := os.Stat(f.path(incomingDir, hex.EncodeToString(m.Files[i].Sum[:]))); err != nil {
			missing += m.Files[i].Size
		}
	}
	return f.cfg.Room(missing)
}

// sweep deletes what this manifest does not ask for.
func (f *Fetcher) sweep(m *Manifest) error {
	want := make(map[string]bool, len(m.Files))
	for i := range m.Files {
		want[hex.EncodeToString(m.Files[i].Sum[:])] = true
	}
	entries, err := os.ReadDir(f.path(incomingDir))
	if err != nil {
		return fmt.Errorf("find received files: %w", err)
	}
	for _, e := range entries {
		name := e.Name()
		if want[name[:min(len(name), 2*sha256.Size)]] {
			continue
		}
		if err := os.Remove(f.path(incomingDir, name)); err != nil {
			return fmt.Errorf("delete received file: %w", err)
		}
	}
	return nil
}

// file completes one file: chunks that are there and right stay, the others are asked for.
func (f *Fetcher) file(ctx context.Context, from Source, m *Manifest, file *File, p *Progress) error {
	whole := f.path(incomingDir, hex.EncodeToString(file.Sum[:]))
	report := func(n int) {
		p.Done += uint64(n)
		p.Sent, p.Wrong = f.sent, f.wrong
		now := *p
		f.progress.Store(&now)
	}
	if info, err := os.Stat(whole); err == nil && info.Size() == int64(file.Size) {
		report(int(file.Size))
		return nil
	}
	part, err := os.OpenFile(whole+".part", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("receive file: %w", err)
	}
	defer part.Close()
	if err := part.Truncate(int64(file.Size)); err != nil {
		return fmt.Errorf("receive file: %w", err)
	}
	sum, buf := sha256.New(), make([]byte, ChunkSize)
	for i := range chunks(file.Size) {
		off, n := file.span(i)
		have := buf[:n]
		if _, err := part.ReadAt(have, off); err != nil {
			return fmt.Errorf("read received file: %w", err)
		}
		if !file.holds(i, have) {
			got, err := from.Chunk(ctx, m.Pin, file.Sum, i)
			if err != nil {
				return err
			}
			f.sent += uint64(len(got))
			if len(got) != n || len(file.Chunks) > 0 && !file.holds(i, got) {
				f.wrong++
				return refuse("chunk %d of file %s is not what its manifest says", i, file.Name)
			}
			if _, err := part.WriteAt(got, off); err != nil {
				return fmt.Errorf("receive file: %w", err)
			}
			have = got
			if err := f.stage("chunk"); err != nil {
				return err
			}
		}
		sum.Write(have)
		report(n)
	}
	if got := sum.Sum(nil); !bytes.Equal(got, file.Sum[:]) {
		// The manifest does not fit itself, or has no hashes of chunks.
		return errors.Join(refuse("file %s has SHA-256 %x, not %x", file.Name, got, file.Sum), os.Remove(part.Name()))
	}
	if err := part.Sync(); err != nil {
		return fmt.Errorf("receive file: %w", err)
	}
	if err := os.Rename(part.Name(), whole); err != nil {
		return fmt.Errorf("receive file: %w", err)
	}
	return f.stage("file")
}

// assemble gives the files their names, opens what they are together, and says so durably.
func (f *Fetcher) assemble(m *Manifest, encoded []byte) error {
	dir := f.path(stateDir)
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("assemble state: %w", err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return fmt.Errorf("assemble state: %w", err)
	}
	for i := range m.Files {
		from, to := f.path(incomingDir, hex.EncodeToString(m.Files[i].Sum[:])), filepath.Join(dir, m.Files[i].Name)
		if err := os.Link(from, to); err != nil {
			if err := copyFile(from, to); err != nil {
				return fmt.Errorf("assemble state: %w", err)
			}
		}
	}
	for _, d := range []string{dir, f.path(incomingDir), f.cfg.Dir, filepath.Dir(f.cfg.Dir)} {
		if err := syncDir(d); err != nil {
			return err
		}
	}
	if err := f.stage("assembled"); err != nil {
		return err
	}
	info, err := ledger.ReadCheckpoint(dir, nil)
	if err != nil {
		return refuse("the state cannot be opened: %v", err)
	}
	if err := m.matches(info); err != nil {
		return err
	}
	if err := f.accepts(m); err != nil {
		return err // this node's log may have grown
	}
	if f.cfg.Verify != nil {
		if err := f.cfg.Verify(dir); err != nil {
			return err
		}
	}
	if err := writeFile(f.path(verifiedFile), encoded); err != nil {
		return err
	}
	return f.stage("verified")
}

// copyFile is for file systems without links, and for files with as many as there may be.
func copyFile(from, to string) error {
	r, err := os.Open(from)
	if err != nil {
		return err
	}
	defer r.Close()
	w, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, r)
	return errors.Join(err, w.Sync(), w.Close())
}
