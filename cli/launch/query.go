package launch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"
)

// queryTimeout leaves time for a wrapper such as npx.
const queryTimeout = time.Minute

// noResponse is the error of a client that ended or timed out before it responded to a query.
type noResponse string

func (e noResponse) Error() string { return string(e) }

// query starts a client in the command's environment, writes request to its standard input, and
// stops it once read has returned.
func (c *Command) query(ctx context.Context, args []string, request string, read func(io.Reader, io.Writer) error) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var stderr bytes.Buffer
	cmd.Env = append(c.environ(), startVariable+"=") // its start event must not count for the session
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	// A wrapper's child can keep the pipe open after the wrapper is killed.
	defer context.AfterFunc(ctx, func() { _ = stdout.Close() })()
	_, _ = io.WriteString(stdin, request) // if this fails, the client has ended, and read reports that
	err := read(io.LimitReader(stdout, 16<<20), stdin)
	_ = stdin.Close() // ends the client
	defer time.AfterFunc(2*time.Second, cancel).Stop()
	_ = cmd.Wait() // only the response matters
	if _, ok := errors.AsType[noResponse](err); ok && stderr.Len() > 0 {
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(stderr.Bytes()[max(0, stderr.Len()-500):]))
	}
	return err
}

// output returns what a program prints, or "" if it fails. A nil environ means this process's.
func output(ctx context.Context, environ []string, args ...string) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env, cmd.WaitDelay = environ, time.Second
	out, err := cmd.Output()
	if err != nil {
		return ""
	}
	return string(bytes.TrimSpace(out))
}
