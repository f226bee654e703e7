package audit

import (
	"fmt"
	"os"
	"syscall"
	"time"
)

// rusageThread asks getrusage(2) about the calling thread.
const rusageThread = 1

// threadTime is the processor time of the calling thread, to which its goroutine must be locked.
func threadTime() (time.Duration, bool) {
	var u syscall.Rusage
	if err := syscall.Getrusage(rusageThread, &u); err != nil {
		return 0, false
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), true
}

// machineTicks reads the first line of proc_stat(5).
func machineTicks() ticks {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return ticks{}
	}
	var user, nice, system, idle, iowait, irq, softirq uint64
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq); err != nil {
		return ticks{}
	}
	return ticks{all: user + nice + system + idle + iowait + irq + softirq, idle: idle + iowait}
}
