package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

// isolate restarts this program in a new network namespace, unless loopback is already its only
// interface. Other vendors' servers can then neither reach the network nor be reached from it.
func isolate(ctx context.Context) error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return err
	}
	external := func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 }
	if !slices.ContainsFunc(interfaces, external) {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args := []string{"--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}
	if os.Geteuid() != 0 {
		args = slices.Insert(args, 0, "--map-root-user")
	}
	// A trial run reports failures that this process could not explain after Exec.
	trial := exec.CommandContext(ctx, "unshare", append(args, "true")...)
	if out, err := trial.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
	}
	return syscall.Exec(trial.Path, slices.Concat([]string{"unshare"}, args, []string{self}, os.Args[1:]), os.Environ())
}
