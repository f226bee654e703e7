//go:build !unix

package launch

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
)

// Run runs the program on this process's console and returns its exit code.
func (c *Command) Run() (exitCode int, err error) {
	stopRelay, err := c.startBedrockRelay()
	if err != nil {
		return 0, err
	}
	defer stopRelay()

	// The console sends Ctrl-C to both processes. The program decides whether it ends.
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)

	cmd := exec.Command(c.Args[0], c.Args[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.environ(), os.Stdin, os.Stdout, os.Stderr
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// Supervise is Run, followed by cleanUp.
func (c *Command) Supervise(cleanUp func()) (exitCode int, err error) {
	defer cleanUp()
	return c.Run()
}

func onlyRootWrites(string) bool { return false }
