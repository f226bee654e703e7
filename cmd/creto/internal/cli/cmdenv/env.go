package cmdenv

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// Env is one run of the program: everything it may touch is here, so that a test can run it whole.
type Env struct {
	Args    []string
	In      io.Reader
	Out     io.Writer
	Err     io.Writer
	Getenv  func(string) string
	Environ func() []string

	Settings    Settings
	Command     string // the path of the command that runs
	headChecked bool
	NoHelp      error // help was asked for about a command that does not exist
}

// Infof writes one line of talk.
func (env *Env) Infof(format string, args ...any) {
	fmt.Fprintln(env.Err, Visible(fmt.Sprintf(format, args...)))
}

// IsTerminal reports whether w is one.
func IsTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
