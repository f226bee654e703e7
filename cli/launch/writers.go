package launch

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// This file finds the process behind a transcript, because a person can run several clients in one directory.

// claudeWriters reads the file in which each running Claude Code names its session.
func claudeWriters(home, transcript string) (pids []int) {
	for _, path := range glob(filepath.Join(globEscaper.Replace(home), "sessions", "*.json")) {
		var process struct {
			PID       int
			SessionID string
		}
		if json.Unmarshal(readStart(path, maxSessionHeader), &process) == nil && process.SessionID+".jsonl" == filepath.Base(transcript) {
			pids = append(pids, process.PID)
		}
	}
	return pids
}

// copilotWriters reads the names of a session's lock files, such as inuse.42.lock.
func copilotWriters(_, transcript string) (pids []int) {
	for _, path := range glob(filepath.Join(globEscaper.Replace(filepath.Dir(transcript)), "inuse.*.lock")) {
		pids = append(pids, parsePIDs(strings.Split(filepath.Base(path), ".")[1])...)
	}
	return pids
}

// openedBy returns the processes that have a file open, as Codex has its transcript.
func openedBy(_, path string) (pids []int) {
	if runtime.GOOS != "linux" {
		return parsePIDs(output(context.Background(), nil, "lsof", "-t", path))
	}
	path, _ = filepath.EvalSymlinks(path) // no process has a file that is gone
	for _, link := range glob("/proc/[0-9]*/fd/*") {
		if target, err := os.Readlink(link); err == nil && target == path {
			pids = append(pids, parsePIDs(strings.Split(link, "/")[2])...)
		}
	}
	return pids
}

// isDescendant reports whether this process has started another, directly or not.
func isDescendant(pid int) bool {
	for pid > 1 {
		if pid = parentOf(pid); pid == os.Getpid() {
			return true
		}
	}
	return false
}

// parentOf returns 0 if a process has ended.
func parentOf(pid int) int {
	var fields string // that start with the parent's ID
	if runtime.GOOS == "linux" {
		_, rest, _ := bytes.Cut(readStart("/proc/"+strconv.Itoa(pid)+"/status", 4096), []byte("\nPPid:"))
		fields, _, _ = strings.Cut(string(rest), "\n")
	} else {
		fields = output(context.Background(), nil, "ps", "-o", "ppid=", "-p", strconv.Itoa(pid))
	}
	return append(parsePIDs(fields), 0)[0]
}

func parsePIDs(text string) (pids []int) {
	for field := range strings.FieldsSeq(text) {
		if pid, err := strconv.Atoi(field); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
