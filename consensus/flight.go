package consensus

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
)

// flightFile holds the ranges that arrived here otherwise than the leader wrote them, in the log's directory: it goes when the log does.
const flightFile = "FLIGHT.json"

// maxFlight bounds that file; maxDamaged ranges are less.
const maxFlight = 64 << 10

// flightRange is a range of entries, End excluded, that this node has written as it got them: they were reported, and are no fault of this
// disk as long as it gives back what was written.
type flightRange struct {
	First    uint64 `json:"first"`
	End      uint64 `json:"end"`
	Expected uint64 `json:"expected"` // the leader's sum, in the checkpoint End
	Written  uint64 `json:"written"`  // the sum over what this node wrote
}

// readFlight reads the ranges in the log directory dir.
func readFlight(dir string) ([]flightRange, error) {
	f, err := os.Open(filepath.Join(dir, flightFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, maxFlight+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	if len(b) > maxFlight {
		return nil, fmt.Errorf("%s is longer than %d bytes", flightFile, maxFlight)
	}
	var out []flightRange
	if err := json.Unmarshal(b, &out); err != nil {
		return nil, fmt.Errorf("read %s: %w", flightFile, err)
	}
	if len(out) > maxDamaged {
		return nil, fmt.Errorf("%s has %d ranges, more than %d", flightFile, len(out), maxDamaged)
	}
	return out, nil
}

// writeFlight replaces the ranges in dir, durably.
func writeFlight(dir string, ranges []flightRange) (err error) {
	b, err := json.Marshal(ranges)
	if err != nil {
		return err
	}
	name := filepath.Join(dir, flightFile)
	f, err := os.OpenFile(name+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := durable.WriteAndClose(f, append(b, '\n')); err != nil {
		return err
	}
	return durable.Rename(name+".new", name)
}

// rememberFlight keeps a range, here and in the file, so that neither a scrub nor the next start takes it for damage of this disk. Ranges of
// which the log has the beginning no more make room.
func (v *verified) rememberFlight(r flightRange) error {
	first, err := v.storage.FirstIndex()
	if err != nil {
		return err
	}
	v.flightMu.Lock()
	defer v.flightMu.Unlock()
	v.mu.Lock()
	kept := make([]flightRange, 0, len(v.damaged)+1)
	for _, d := range v.damaged {
		if d.First >= first && d != r {
			kept = append(kept, d)
		}
	}
	full := len(kept) >= maxDamaged
	if !full {
		kept = append(kept, r)
	}
	v.damaged = kept
	v.mu.Unlock()
	if full {
		return fmt.Errorf("%d ranges are remembered already", maxDamaged)
	}
	if v.dir == "" {
		return nil
	}
	return writeFlight(v.dir, kept)
}

// isDamaged reports whether a range whose sums are want by the leader and got by this disk was reported as damaged before it got here, and
// is what was written then.
func (v *verified) isDamaged(r flightRange) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, d := range v.damaged {
		if d == r {
			return true
		}
	}
	return false
}
