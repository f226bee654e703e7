package sandboxspec

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/sandbox/kind"
)

// ParseResources converts limits. Those that are zero or empty stay zero, which means the default.
func ParseResources(cores float64, memory string, processes uint64, disk string) (kind.Resources, error) {
	if cores != 0 && !(cores >= 0.05 && cores <= 256) {
		return kind.Resources{}, fmt.Errorf("cpu %v must be from 0.05 to 256 cores", cores)
	}
	r := kind.Resources{CPU: uint64(math.Round(cores * 1000)), Processes: processes}
	var err error
	if r.Memory, err = parseLimit("memory", memory); err != nil {
		return r, err
	}
	r.Disk, err = parseLimit("disk", disk)
	return r, err
}

func parseLimit(name, text string) (uint64, error) {
	n, ok := ParseSize(text)
	if text != "" && (!ok || n == 0) {
		return 0, fmt.Errorf("%s %q is not a size such as 512MiB or 1GiB", name, text)
	}
	return n, nil
}

var sizeUnits = []struct {
	suffix string
	bytes  uint64
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"GB", 1e9}, {"MB", 1e6}, {"KiB", 1 << 10}, {"KB", 1e3}}

// ParseSize parses 64MiB, 1GiB, 100MB or a plain number of bytes.
func ParseSize(text string) (n uint64, ok bool) {
	bits, unit := 63, uint64(1)
	for _, u := range sizeUnits {
		if digits, ok := strings.CutSuffix(text, u.suffix); ok {
			text, bits, unit = digits, 32, u.bytes
			break
		}
	}
	n, err := strconv.ParseUint(text, 10, bits)
	if err != nil {
		return 0, false
	}
	return n * unit, true
}

// FormatSize is the inverse of ParseSize. It never rounds.
func FormatSize(n uint64) string {
	for _, u := range sizeUnits {
		if n != 0 && n%u.bytes == 0 && n/u.bytes <= math.MaxUint32 {
			return strconv.FormatUint(n/u.bytes, 10) + u.suffix
		}
	}
	return strconv.FormatUint(n, 10)
}
