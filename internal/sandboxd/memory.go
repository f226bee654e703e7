package sandboxd

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// hostMemory returns the bytes that sandboxes may use in total, or 0 if that is unknown. A tenth of
// the host's or the container's memory is left for the node and the system.
func hostMemory() uint64 {
	info, _ := os.ReadFile("/proc/meminfo")
	var kib uint64
	if _, err := fmt.Sscanf(string(info), "MemTotal: %d kB", &kib); err != nil {
		return 0
	}
	total := kib << 10
	for _, file := range []string{"/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"} {
		text, _ := os.ReadFile(file)
		if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			total = min(total, limit)
		}
	}
	return total - total/10
}
