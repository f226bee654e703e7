//go:build unix

package launch

import (
	"fmt"
	"os/exec"
	"syscall"
)

// Run replaces this process with the program, which so keeps its process ID, terminal and signals.
// It returns only if the program cannot start. If the program needs a temporary file, a relay or
// a check of its hook, it calls [Command.Supervise] instead.
func (c *Command) Run() (exitCode int, err error) {
	if c.tempFile != "" || c.hookDir != "" || c.relay != nil || c.watch != nil {
		return c.Supervise(func() {})
	}
	path, err := exec.LookPath(c.Args[0])
	if err != nil {
		return 0, err
	}
	return 0, fmt.Errorf("start %s: %w", path, syscall.Exec(path, c.Args, c.environ()))
}

func onlyRootWrites(path string) bool {
	var info syscall.Stat_t
	return syscall.Stat(path, &info) == nil && info.Uid == 0 && info.Mode&0o022 == 0
}
