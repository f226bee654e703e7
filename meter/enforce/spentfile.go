package enforce

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"sync/atomic"
	"unsafe"
)

const (
	spentSuffix = ".spent"
	spentHeader = 64   // bytes with the boot ID
	spentSlots  = 4095 // further leases have only their marks
)

// spentFile counts what each lease has spent or holds, in a file that is mapped into memory. The
// counts cost no write, and outlast the process but not the kernel. So they are exact after a
// crash of the process, and are ignored after a reboot. Only the enforcer's loop uses it.
type spentFile struct {
	memory []byte
	free   []int // oldest first, so that a late update of a closed lease reaches no new one
	leases map[uint64]spentLease
}

type spentLease struct {
	*lease
	slot int
}

// spentSlot is in the host's byte order. It has a cache line to itself.
type spentSlot struct {
	lease, units atomic.Uint64
	_            [48]byte
}

const slotSize = int(unsafe.Sizeof(spentSlot{}))

// spentCount keeps the mapping of its slot alive.
type spentCount struct {
	*spentSlot
	file *spentFile
}

// readSpent returns the counts that an earlier process has left since the host booted, by lease.
func readSpent(path string, boot []byte) (map[uint64]uint64, error) {
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	counts := map[uint64]uint64{}
	if len(boot) == 0 || len(b) != spentHeader+spentSlots*slotSize || !bytes.HasPrefix(b, boot) {
		return counts, nil
	}
	for b = b[spentHeader:]; len(b) > 0; b = b[slotSize:] {
		if id := binary.NativeEndian.Uint64(b); id != 0 {
			counts[id] = binary.NativeEndian.Uint64(b[8:])
		}
	}
	return counts, nil
}

// createSpent replaces the file by an empty one. It returns nil if the system cannot keep counts.
func createSpent(path string, boot []byte) (*spentFile, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if len(boot) == 0 {
		return nil, nil
	}
	empty := make([]byte, spentHeader+spentSlots*slotSize)
	copy(empty[:spentHeader], boot)
	if err := os.WriteFile(path, empty, 0o600); err != nil {
		return nil, err
	}
	f := &spentFile{leases: map[uint64]spentLease{}}
	if !f.mapFile(path, len(empty)) {
		return nil, nil
	}
	for i := range spentSlots {
		f.free = append(f.free, i)
	}
	return f, nil
}

func (f *spentFile) slot(i int) *spentSlot {
	return (*spentSlot)(unsafe.Pointer(&f.memory[spentHeader+i*slotSize]))
}

// update starts to count for the leases that a change has opened, and forgets those that it has closed.
func (f *spentFile) update(c *change) {
	if f == nil {
		return
	}
	for _, id := range c.closed {
		if l, ok := f.leases[id]; ok {
			l.count.Store(nil)
			f.slot(l.slot).lease.Store(0)
			f.free = append(f.free, l.slot)
			delete(f.leases, id)
		}
	}
	for _, o := range c.opened[:min(len(c.opened), len(f.free))] {
		slot := f.slot(f.free[0])
		slot.units.Store(0)
		slot.lease.Store(o.lease.id)
		o.lease.count.Store(&spentCount{slot, f})
		f.leases[o.lease.id], f.free = spentLease{o.lease, f.free[0]}, f.free[1:]
	}
}

// note adds n to the lease's count in the spent file. Pass -n to subtract.
func (l *lease) note(n uint64) {
	if c := l.count.Load(); c != nil {
		c.units.Add(n)
		runtime.KeepAlive(c.file)
	}
}
