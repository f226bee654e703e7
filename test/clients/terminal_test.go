//go:build linux

package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// A terminal is a window of 80 columns in a tmux server of its own.
type terminal struct {
	tmux func(args ...string) string
}

// startInTerminal starts the client after the words of prefix.
func (a codingAgent) startInTerminal(t *testing.T, s *session, prefix ...string) terminal {
	t.Helper()
	home := a.writeHome(t, s)
	dir, err := os.MkdirTemp("", "creto-tmux") // a path with the test's name can be too long for a socket
	check(t, err)
	tmux := []string{lane.Program(t, "tmux"), "-u", "-S", filepath.Join(dir, "socket")}
	term := terminal{func(args ...string) string {
		return string(output(t, s.command(t, home, slices.Concat(tmux, args), slices.Concat(a.env, []string{"LANG=C.UTF-8"}))))
	}}
	term.tmux(slices.Concat([]string{"new-session", "-d", "-x", "80", "-y", "60"}, prefix,
		[]string{installed(t, "CRETO_CODING_AGENTS", "node_modules/"+a.binary)}, a.args, []string{";", "set", "remain-on-exit", "on"})...)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	return term
}

// await returns the screen once it has all the texts, each within one line.
func (term terminal) await(t *testing.T, texts ...string) (screen string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%q on the screen", texts), func(context.Context) error {
		screen = term.tmux("capture-pane", "-p")
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(screen, text) }) {
			return fmt.Errorf("it shows:\n%s", screen)
		}
		return nil
	})
	return screen
}
