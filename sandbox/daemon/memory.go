package daemon

import (
	"fmt"
	"os"

	"github.com/creto-systems/creto/internal/cgroups"
)

// hostMemory returns the bytes that sandboxes may use in total, or 0 if that is unknown. A tenth of
// the host's, container's or unit's memory is left for the node and the system.
func hostMemory() uint64 {
	info, _ := os.ReadFile("/proc/meminfo")
	var kib uint64
	if _, err := fmt.Sscanf(string(info), "MemTotal: %d kB", &kib); err != nil {
		return 0
	}
	total := min(kib<<10, cgroups.Host().MemoryLimit())
	return total - total/10
}
