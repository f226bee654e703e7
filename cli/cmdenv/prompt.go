package cmdenv

import (
	"bufio"
	"context"
	"fmt"
	"os"

	"golang.org/x/term"
)

// Ask shows a prompt and returns the line that is typed, which the terminal does not show if it is hidden. It ends with ctx, so
// that an interrupt is a way out of every question; the terminal is then as it was.
//
// The read itself cannot be ended. After an interrupt it waits on, in a program that does nothing else than end.
func (env *Env) Ask(ctx context.Context, in *os.File, prompt string, hidden bool) (string, error) {
	fd := int(in.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", fmt.Errorf("ask at the terminal: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return "", err
	}
	fmt.Fprint(env.Err, prompt)
	type typed struct {
		line string
		err  error
	}
	answer := make(chan typed, 1)
	go func() {
		if hidden {
			line, err := readHidden(in)
			answer <- typed{line, err}
			return
		}
		line, err := bufio.NewReader(in).ReadString('\n')
		answer <- typed{line, err}
	}()
	select {
	case t := <-answer:
		if hidden {
			fmt.Fprintln(env.Err)
		}
		return t.line, t.err
	case <-ctx.Done():
		fmt.Fprintln(env.Err)
		if err := term.Restore(fd, before); err != nil {
			return "", fmt.Errorf("restore the terminal: %w", err)
		}
		return "", ctx.Err()
	}
}

// readHidden keeps the file's descriptor open while it reads. The read can outlast its caller, and must
// not take the input of another file that has got the same number.
func readHidden(in *os.File) (string, error) {
	conn, err := in.SyscallConn()
	if err != nil {
		return "", err
	}
	var line []byte
	if closed := conn.Control(func(fd uintptr) { line, err = term.ReadPassword(int(fd)) }); closed != nil {
		return "", closed
	}
	return string(line), err
}
