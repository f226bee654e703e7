package enforce

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// bootID identifies the running kernel, or is empty.
func bootID() []byte {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return id
}

// mapFile maps the file until f is unreachable, because a hold can be settled after Run has returned.
func (f *spentFile) mapFile(path string, size int) bool {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	if f.memory, err = unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return false
	}
	runtime.AddCleanup(f, func(memory []byte) { _ = unix.Munmap(memory) }, f.memory)
	return true
}
