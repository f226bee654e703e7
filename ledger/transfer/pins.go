package transfer

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// PinsConfig configures Pins. The zero value of an optional field means its default.
type PinsConfig struct {
	Dir string // where copies lie; on the state store's file system
	// Checkpoint makes a copy of the state in a directory that does not exist.
	Checkpoint func(dir string) (ledger.CheckpointInfo, error)
	// Begins is the first entry in this node's log: a copy that ends before it is of no use any more.
	Begins func() uint64
	Logger *slog.Logger

	Max      int           // copies at one time; optional: 2
	Lifetime time.Duration // of a copy that nobody reads from; optional: 10 minutes
	Idle     time.Duration // after which it yields to another that is wanted; optional: 5 seconds
	Rate     int64         // bytes per second that are given, all together; optional: 64 MiB
}

// Pins are the copies that this node holds for others. They outlive restarts. It is safe for concurrent use.
type Pins struct {
	cfg PinsConfig

	making sync.Mutex   // one copy is made at a time
	asked  atomic.Int32 // calls of Pin that have not returned
	mu     sync.Mutex
	pins   map[PinID]*pin // guarded by mu
	due    time.Time      // guarded by mu; when the bytes given so far are paid for
}

type pin struct {
	dir     string
	m       *Manifest
	encoded []byte
	files   map[nhi.Digest]*File
	used    time.Time // guarded by Pins.mu
}

// Errors of Pins.
var (
	// ErrNoPin means that a copy is not there, or no longer, or has no such file.
	ErrNoPin = errors.New("copy of state is not there")
	// ErrManyPins means that this node holds as many copies as it may. Ask later, or another node.
	ErrManyPins = errors.New("too many copies of state are held")
)

// OpenPins finds the copies that an earlier process has left and deletes those whose time is over, or that were not complete.
func OpenPins(cfg PinsConfig) (*Pins, error) {
	if cfg.Max == 0 {
		cfg.Max = 2
	}
	if cfg.Lifetime == 0 {
		cfg.Lifetime = 10 * time.Minute
	}
	if cfg.Idle == 0 {
		cfg.Idle = 5 * time.Second
	}
	if cfg.Rate == 0 {
		cfg.Rate = 64 << 20
	}
	p := &Pins{cfg: cfg, pins: make(map[PinID]*pin)}
	entries, err := os.ReadDir(cfg.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return p, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find copies of state: %w", err)
	}
	for _, e := range entries {
		dir := filepath.Join(cfg.Dir, e.Name())
		x, err := loadPin(dir)
		if err == nil && time.Since(x.used) < cfg.Lifetime && len(p.pins) < cfg.Max {
			p.pins[x.m.Pin] = x
			continue
		}
		if err := os.RemoveAll(dir); err != nil {
			return nil, fmt.Errorf("delete copy of state: %w", err)
		}
	}
	return p, nil
}

func loadPin(dir string) (*pin, error) {
	path := filepath.Join(dir, "manifest")
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, MaxManifestV2+1))
	if err != nil {
		return nil, err
	}
	m, err := DecodeManifest(b)
	if err != nil {
		return nil, err
	}
	if hex.EncodeToString(m.Pin[:]) != filepath.Base(dir) {
		return nil, refuse("manifest of another copy")
	}
	return newPin(dir, m, b, info.ModTime()), nil
}

func newPin(dir string, m *Manifest, encoded []byte, used time.Time) *pin {
	x := &pin{dir: dir, m: m, encoded: encoded, files: make(map[nhi.Digest]*File, len(m.Files)), used: used}
	for i := range m.Files {
		x.files[m.Files[i].Sum] = &m.Files[i]
	}
	return x
}

// Pin returns the encoded manifest of a copy whose state reaches at least entry min and which the node's log continues: one that is there,
// or a new one. The caller has seen to it that this node has applied min.
func (p *Pins) Pin(ctx context.Context, min uint64) (encoded []byte, err error) {
	p.asked.Add(1)
	defer p.asked.Add(-1)
	p.making.Lock()
	defer p.making.Unlock()
	if err := p.expire(); err != nil {
		return nil, err
	}
	begins := p.cfg.Begins()
	p.mu.Lock()
	n := len(p.pins)
	var best *pin
	for _, x := range p.pins {
		// One that the log will soon not continue is no good to begin with.
		if x.m.Index >= min && x.m.Index >= begins && (best == nil || x.m.Index > best.m.Index) {
			best = x
		}
	}
	if best != nil {
		best.used = time.Now()
	}
	p.mu.Unlock()
	if best != nil {
		return best.encoded, nil
	}
	if n >= p.cfg.Max {
		if err := p.evict(); err != nil {
			return nil, err
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var id PinID
	if _, err := rand.Read(id[:]); err != nil {
		return nil, fmt.Errorf("name copy: %w", err)
	}
	dir := filepath.Join(p.cfg.Dir, hex.EncodeToString(id[:]))
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("copy state: %w", err)
	}
	info, err := p.cfg.Checkpoint(filepath.Join(dir, "state"))
	if err != nil {
		return nil, err
	}
	if info.Index < min {
		return nil, fmt.Errorf("%w: this node has applied %d, entry %d is wanted", ErrNoPin, info.Index, min)
	}
	m, err := describe(filepath.Join(dir, "state"), info)
	if err != nil {
		return nil, err
	}
	m.Pin = id
	if encoded, err = m.encodeToFit(); err != nil {
		return nil, err
	}
	if len(encoded) > MaxManifestV2 {
		return nil, fmt.Errorf("manifest of %d bytes is larger than %d", len(encoded), MaxManifestV2)
	}
	if err := writeFile(filepath.Join(dir, "manifest"), encoded); err != nil {
		return nil, err
	}
	x := newPin(dir, m, encoded, time.Now())
	p.mu.Lock()
	p.pins[id] = x
	p.mu.Unlock()
	p.cfg.Logger.InfoContext(ctx, "state is held for another node", "index", m.Index, "bytes", m.Bytes(), "files", len(m.Files))
	return encoded, nil
}

// Chunk returns one chunk of a file, at the rate that is given. It keeps the copy alive.
func (p *Pins) Chunk(ctx context.Context, id PinID, sum nhi.Digest, chunk int) ([]byte, error) {
	p.mu.Lock()
	x, ok := p.pins[id]
	if !ok {
		p.mu.Unlock()
		return nil, ErrNoPin
	}
	f := x.files[sum]
	if f == nil || chunk < 0 || chunk >= chunks(f.Size) {
		p.mu.Unlock()
		return nil, fmt.Errorf("%w: no such chunk", ErrNoPin)
	}
	off, n := f.span(chunk)
	now := time.Now()
	keep := now.Sub(x.used) > p.cfg.Lifetime/8
	x.used = now
	if p.due.Before(now) {
		p.due = now
	}
	wait := p.due.Sub(now)
	p.due = p.due.Add(time.Duration(n) * time.Second / time.Duration(p.cfg.Rate))
	p.mu.Unlock()
	if keep {
		// What a restart goes by; it need not be exact.
		_ = os.Chtimes(filepath.Join(x.dir, "manifest"), now, now)
	}
	if wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	file, err := os.Open(filepath.Join(x.dir, "state", f.Name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, ErrNoPin // it was released meanwhile
	}
	if err != nil {
		return nil, fmt.Errorf("read copy: %w", err)
	}
	defer file.Close()
	b := make([]byte, n)
	if _, err := file.ReadAt(b, off); err != nil {
		return nil, fmt.Errorf("read copy: %w", err)
	}
	return b, nil
}

// Release deletes a copy that nobody needs any more.
func (p *Pins) Release(id PinID) error {
	p.mu.Lock()
	x, ok := p.pins[id]
	delete(p.pins, id)
	p.mu.Unlock()
	if !ok {
		return nil
	}
	if err := os.RemoveAll(x.dir); err != nil {
		return fmt.Errorf("delete copy of state: %w", err)
	}
	return nil
}

// evict deletes the copy that nobody has read from for longest, if that is more than a moment: whoever it was made for has gone on to another,
// or is made one again.
func (p *Pins) evict() error {
	p.mu.Lock()
	var oldest PinID
	since := time.Now().Add(-p.cfg.Idle)
	found := false
	for id, x := range p.pins {
		if x.used.Before(since) {
			oldest, since, found = id, x.used, true
		}
	}
	p.mu.Unlock()
	if !found {
		return ErrManyPins
	}
	return p.Release(oldest)
}

// expire deletes copies that nobody has read from for their lifetime.
func (p *Pins) expire() error {
	p.mu.Lock()
	var over []PinID
	for id, x := range p.pins {
		if time.Since(x.used) >= p.cfg.Lifetime {
			over = append(over, id)
		}
	}
	p.mu.Unlock()
	var errs []error
	for _, id := range over {
		errs = append(errs, p.Release(id))
	}
	return errors.Join(errs...)
}

// Outdate deletes the copies that are there when it is called, each as soon as nobody has read from it for a moment (Idle), and returns when
// their files are gone. What one was made for goes on with another. It is for whoever has deleted files of the state and must
// know that no copy has them any more; ctx bounds the wait.
func (p *Pins) Outdate(ctx context.Context) error {
	// One that is being made is complete, or gone, when this is held.
	p.making.Lock()
	entries, err := os.ReadDir(p.cfg.Dir)
	p.making.Unlock()
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("find copies of state: %w", err)
	}
	tick := time.NewTicker(max(p.cfg.Idle/10, time.Millisecond))
	defer tick.Stop()
	for _, e := range entries {
		for {
			if done, err := p.outdate(e.Name()); done || err != nil {
				if err != nil {
					return fmt.Errorf("delete copy of state: %w", err)
				}
				break
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-tick.C:
			}
		}
	}
	return nil
}

// outdate deletes a directory of copies, unless it is one that somebody reads.
func (p *Pins) outdate(name string) (bool, error) {
	p.mu.Lock()
	for id, x := range p.pins {
		if filepath.Base(x.dir) != name {
			continue
		}
		if time.Since(x.used) < p.cfg.Idle {
			p.mu.Unlock()
			return false, nil
		}
		delete(p.pins, id)
		break
	}
	p.mu.Unlock()
	// Also if the copy is not held any more: whoever has released it may not have come so far yet, or failed.
	return true, os.RemoveAll(filepath.Join(p.cfg.Dir, name))
}

// Held is the number of copies that are there.
func (p *Pins) Held() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pins)
}

// Giving reports whether a copy is there or is being made, which takes hours for a large state.
func (p *Pins) Giving() bool { return p.asked.Load() > 0 || p.Held() > 0 }

// Run deletes copies when their time is over, until ctx ends.
func (p *Pins) Run(ctx context.Context) error {
	tick := time.NewTicker(max(p.cfg.Lifetime/4, 10*time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if err := p.expire(); err != nil {
			p.cfg.Logger.WarnContext(ctx, "copy of state is not deleted", "err", err)
		}
	}
}
