package setup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
)

const (
	// hostDir is the node's directory in the packages' systemd unit.
	hostDir = "/var/lib/creto"
	// sshFailed is the exit code of ssh's own errors.
	sshFailed = 255
	// outputMark separates the output of asRoot's statements from that of the user's login scripts.
	outputMark = "creto-output"
)

// checkSSH refuses a description whose nodes are not one systemd service on each host.
func (s *Setup) checkSSH() error {
	if s.release.name != "" {
		return s.File.ErrorAt("hosts", "these are pods, which --ssh cannot reach; omit the flag, and run the commands that setup prints")
	}
	nodes := s.File.nodes()
	for i, n := range nodes {
		if slices.ContainsFunc(nodes[:i], func(other datadir.InitNode) bool { return hostOf(other) == hostOf(n) }) {
			return s.File.ErrorAt(fmt.Sprintf("hosts[%d]", i), "--ssh runs one node on each host; use another host, or omit the flag")
		}
	}
	return s.File.require(s.File.Node.Listen.Admin != "off", "node.listen.admin", "--ssh drains a node through this socket; remove the setting")
}

// ssh runs a command on host i, logs its standard error as progress, and returns the output of
// asRoot. The system's ssh applies the user's configuration and host keys.
//
// Commands contain no text from the description, and Load accepts only addresses and DNS names as hosts.
func (s *Setup) ssh(ctx context.Context, i int, command string, input io.Reader) (string, error) {
	host := hostOf(s.File.nodes()[i])
	cmd := exec.CommandContext(ctx, "ssh", "-T", "-o", "ConnectTimeout=15", "-o", "ServerAliveInterval=15", "--", host, command)
	var out bytes.Buffer
	progress, stderr := io.Pipe()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = input, &out, stderr
	cmd.WaitDelay = time.Second // a ControlMaster in the background keeps the pipes open
	done := make(chan error, 1)
	go func() {
		done <- cmd.Run()
		stderr.Close()
	}()
	var last, failure string
	for lines := bufio.NewScanner(progress); lines.Scan(); {
		last = strings.TrimSpace(lines.Text())
		if text, ok := strings.CutPrefix(last, "creto: "); ok {
			failure = text
		} else if last != "" {
			s.Log("%s: %s", host, last)
		}
	}
	_, _ = io.Copy(io.Discard, progress) // after a line that is too long
	switch err := <-done; {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		_, output, _ := strings.Cut(out.String(), outputMark)
		return strings.TrimSpace(output), nil
	case ctx.Err() != nil:
		return "", ctx.Err()
	case cmd.ProcessState.ExitCode() == sshFailed:
		return "", fmt.Errorf("%w: `ssh %s` failed: %s", ErrHostDown, host, last)
	default:
		return "", fmt.Errorf("%s: %s", host, cmp.Or(failure, last, err.Error()))
	}
}

// asRoot returns the command that runs shell statements as root, until one fails. They can call
// fail with a message. The command is one line, which any login shell accepts.
func (s *Setup) asRoot(statements ...string) string {
	const prelude = `fail() { echo "creto: $*" >&2; exit 1; }; echo ` + outputMark + "; "
	return "sudo -n sh -ec " + s.Quote(prelude+strings.Join(statements, "; "))
}
