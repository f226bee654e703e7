package guest

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// victimExitWait bounds the wait for a killed process to release its memory.
const victimExitWait = 5 * time.Second

// ServeOOM starts an OOM killer for a kernel that has none. Only PID 1 of a sandbox may call it.
//
// It exchanges one byte with the node and returns. From then on, each byte from the node kills the
// largest process, and is sent back when that process has ended.
func ServeOOM(node io.ReadWriter) error {
	message := make([]byte, 1)
	exchange := func() error {
		if _, err := node.Write(message); err != nil {
			return err
		}
		_, err := io.ReadFull(node, message)
		return err
	}
	if err := exchange(); err != nil {
		return fmt.Errorf("connect to the node's memory monitor: %w", err)
	}
	go func() {
		for _, err := io.ReadFull(node, message); err == nil; err = exchange() {
			killLargest()
		}
	}()
	return nil
}

func killLargest() {
	var victim, largest int
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && pid > 1 {
			if size := residentBytes(pid); size > largest {
				victim, largest = pid, size
			}
		}
	}
	if victim == 0 {
		return
	}
	// The message comes first, because a command's output ends when it exits.
	const flags = unix.O_WRONLY | unix.O_APPEND | unix.O_NONBLOCK | unix.O_NOCTTY | unix.O_CLOEXEC
	if fd, err := unix.Open(fmt.Sprintf("/proc/%d/fd/2", victim), flags, 0); err == nil {
		_, _ = unix.Write(fd, fmt.Appendf(nil, "creto: out of memory: killed process %d (%d MiB); use less memory, delete files or raise the sandbox's limit\n", victim, largest>>20))
		unix.Close(fd)
	}
	_ = unix.Kill(victim, unix.SIGKILL)
	for deadline := time.Now().Add(victimExitWait); residentBytes(victim) > 0 && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
}

// residentBytes returns 0 for a process that has ended. It avoids package os, whose additional
// system calls would give the victim more time to grow.
func residentBytes(pid int) int {
	fd, err := unix.Open(fmt.Sprintf("/proc/%d/statm", pid), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	var line [128]byte
	n, _ := unix.Read(fd, line[:])
	var virtual, resident int
	_, _ = fmt.Sscan(string(line[:max(n, 0)]), &virtual, &resident)
	return resident * os.Getpagesize()
}
