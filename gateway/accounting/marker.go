package accounting

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/ledger/refusal"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A process writes a note before it uses a spare, so a spare without one was not used. The notes are
// not synced. They are complete only if the machine has not restarted, which the marker shows.

const (
	// markerFile looks like a segment without records. An older release, which writes no such notes,
	// therefore deletes it.
	markerFile   = "notes-complete" + segmentSuffix
	markerFormat = notePrefix + "%s " + notePrefix + "%d\n"

	maxMarkerSize = 4 << 10
)

// bootIDFile exists only on Linux. Elsewhere, a crash leaves the spares held. Tests replace it.
var bootIDFile = "/proc/sys/kernel/random/boot_id"

// marker says that a process has noted each use of a spare, since it started.
type marker struct {
	boot string
	// after is the ID of the last call that earlier processes had left open.
	after uint64
}

func bootID() string {
	text, _ := boundedfile.Read(bootIDFile, maxMarkerSize)
	return string(bytes.TrimSpace(text))
}

// readMarker returns nil unless the marker is from the current boot.
func readMarker(dir string) *marker {
	m := new(marker)
	text, _ := boundedfile.Read(filepath.Join(dir, markerFile), maxMarkerSize) // without it, the holds stay
	if _, err := fmt.Sscanf(string(text), markerFormat, &m.boot, &m.after); err != nil || m.boot != bootID() {
		return nil
	}
	return m
}

func (s *Spool) writeMarker(after uint64) error {
	return os.WriteFile(filepath.Join(s.dir, markerFile), fmt.Appendf(nil, markerFormat, bootID(), after), 0o600)
}

func (s *Spool) removeMarker() error {
	if err := os.Remove(filepath.Join(s.dir, markerFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// covers reports whether a call is a spare of the marker's process about which that process has told the
// ledger nothing. m can be nil.
func (m *marker) covers(call *cretov1.OpenCall) bool {
	// Another replica can have adopted the call, with the node's reason.
	unreported := !call.GetUnresolved() || call.GetReason() == refusal.SilentCall
	return m != nil && call.GetSpare() && call.GetId() > m.after && unreported && call.GetRequestId() == ""
}

// RemoveMarker keeps the next process from returning this one's spares. Call it before a clean stop,
// which a recovery that loses settlements can follow.
func (c *Client) RemoveMarker() {
	if err := c.config.Spool.removeMarker(); err != nil {
		c.config.Log.Error("cannot delete a file in data_dir", "err", err)
	}
}
