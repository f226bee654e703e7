package cmdenv

import (
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/term"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Env is one run of the program: everything it may touch is here, so that a test can run it whole.
// Its methods are the connection, the signer, names, input and output. What needs only the settings
// is a method of Settings, and a helper for one product is a function that takes an Env.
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
	missing     []string // from Incomplete
	NoHelp      error    // help was asked for about a command that does not exist

	connected     atomic.Bool            // the command has dialed the cluster
	keysRead      sync.Map               // paths of the key files that the command has read
	deputy        atomic.Pointer[nhi.ID] // the registrar or tenant admin who signs, until its token is checked
	backupWarning sync.Once
	names         nameCache
	labels        func(names.Kind, []nhi.ID) map[string]string // by the text of the ID

	meters func(name string) *cretov1.Meter
}

// Infof writes one line to stderr.
func (env *Env) Infof(format string, args ...any) {
	fmt.Fprintln(env.Err, Visible(fmt.Sprintf(format, args...)))
}

// Warner returns a function that prints a warning to w, unless the output is quiet.
func (s *Settings) Warner(w io.Writer) func(warning string) {
	return func(warning string) {
		if !s.Quiet {
			fmt.Fprintln(w, Visible("warning: "+warning))
		}
	}
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
