package session

import (
	"cmp"
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// HasBrowser reports whether a browser on this machine can evidently be opened. goos is runtime.GOOS.
func HasBrowser(goos string, getenv func(string) string) bool {
	switch {
	case getenv("BROWSER") != "":
		return true
	case cmp.Or(getenv("SSH_CONNECTION"), getenv("SSH_TTY")) != "":
		return false
	}
	return goos == "darwin" || goos == "windows" || cmp.Or(getenv("DISPLAY"), getenv("WAYLAND_DISPLAY")) != ""
}

// OpenBrowser starts the first command in BROWSER that exists, or else the system's opener. It does
// not wait, because some browsers run until the person closes them.
func OpenBrowser(goos string, getenv func(string) string, url string) error {
	var failures []error
	for _, args := range browserCommands(goos, getenv("BROWSER"), url) {
		cmd := exec.Command(args[0], args[1:]...) //nolint:gosec,noctx // the user's browser, which outlives the command
		err := cmd.Start()
		if err == nil {
			go cmd.Wait() //nolint:errcheck // the person also sees the URL
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// browserCommands follows the convention for BROWSER: a list like PATH of commands, in which %s
// stands for the URL.
func browserCommands(goos, browser, url string) (commands [][]string) {
	for _, entry := range filepath.SplitList(browser) {
		args := strings.Fields(entry)
		if _, err := exec.LookPath(entry); err == nil { // a path can contain spaces
			args = []string{entry}
		}
		if len(args) == 0 {
			continue
		}
		if i := slices.IndexFunc(args, func(arg string) bool { return strings.Contains(arg, "%s") }); i > 0 {
			args[i] = strings.Replace(args[i], "%s", url, 1)
		} else {
			args = append(args, url)
		}
		commands = append(commands, args)
	}
	switch {
	case len(commands) > 0:
		return commands
	case goos == "darwin":
		return [][]string{{"open", url}}
	case goos == "windows":
		return [][]string{{"rundll32", "url.dll,FileProtocolHandler", url}}
	}
	return [][]string{{"xdg-open", url}}
}
