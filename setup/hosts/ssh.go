package hosts

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/spec"
)

const (
	// hostDir is the node's directory in the packages' systemd unit.
	hostDir = "/var/lib/creto"
	// sshFailed is the exit code of ssh's own errors.
	sshFailed = 255
	// outputMark separates the output of asRoot's statements from that of the user's login scripts.
	outputMark = "creto-output"
)

// sshDriver changes the hosts itself, with the user's ssh and the hosts' sudo.
type sshDriver struct {
	*Set
	direct
	pkg    *hostPackage // nil without Config.Package
	warned bool         // by warnIfOneHostServes
}

// newSSH refuses a description whose nodes are not one systemd service on each host.
func newSSH(ctx context.Context, s *Set) (*sshDriver, error) {
	nodes := s.File.Nodes()
	for i, n := range nodes {
		if slices.ContainsFunc(nodes[:i], func(other datadir.InitNode) bool { return spec.HostOf(other) == spec.HostOf(n) }) {
			return nil, s.File.ErrorAt(fmt.Sprintf("hosts[%d]", i), "--ssh runs one node on each host; use another host, or omit the flag")
		}
	}
	d := &sshDriver{Set: s, direct: direct{s}}
	noSocket := s.File.Require(s.File.Node.Listen.Admin != "off", "node.listen.admin", "--ssh drains a node through this socket; remove the setting")
	return d, errors.Join(noSocket, d.loadPackage(ctx))
}

// ExplainStart prints nothing, because the driver has tried to start those nodes.
func (*sshDriver) ExplainStart([]int) {}

func (*sshDriver) ExplainStopped() error {
	return fmt.Errorf("%w; check that the hosts are up, and that port 7401 is open to this machine", ErrNotRunning)
}

// Finish deletes the directories that were copied to running hosts by hand.
func (d *sshDriver) Finish([]Need) (_ bool, err error) {
	for i, p := range d.Probes {
		if p.Answered() && !d.runsHere(i) {
			err = errors.Join(err, os.RemoveAll(d.NodeDir(i)))
		}
	}
	return false, err
}

func (d *sshDriver) Close() error {
	if d.dirs.names == nil { // the run has not come as far as the nodes' directories
		return nil
	}
	return d.sealKeys()
}

// ssh runs a command on host i, logs its standard error as progress, and returns the output of
// asRoot. The system's ssh applies the user's configuration and host keys.
//
// Commands contain no text from the description, and Load accepts only addresses and DNS names as hosts.
func (d *sshDriver) ssh(ctx context.Context, i int, command string, input io.Reader) (string, error) {
	return d.sshTo(ctx, spec.HostOf(d.File.Nodes()[i]), command, input)
}

func (d *sshDriver) sshTo(ctx context.Context, host, command string, input io.Reader) (string, error) {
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
			d.Log("%s: %s", host, last)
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
		return "", fmt.Errorf("%w: `ssh %s` failed: %s", ErrDown, host, last)
	default:
		return "", fmt.Errorf("%s: %s", host, cmp.Or(failure, last, err.Error()))
	}
}

// asRoot returns the command that runs shell statements as root, until one fails. They can call
// fail with a message. The command is one line, which any login shell accepts.
func (d *sshDriver) asRoot(statements ...string) string {
	const prelude = `fail() { echo "creto: $*" >&2; exit 1; }; echo ` + outputMark + "; "
	return "sudo -n sh -ec " + d.Quote(prelude+strings.Join(statements, "; "))
}
