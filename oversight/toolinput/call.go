package toolinput

import (
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// Limits of one simple command.
const (
	maxNameBytes = 256 // of a program or a subcommand
	maxWrappers  = 8
)

var (
	systemDirs = []string{"/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/", "/usr/local/bin/", "/opt/homebrew/bin/"}
	assignment = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*=`)
	number     = regexp.MustCompile(`^[0-9.]+[smhd]?$`)
)

// call records a simple command, and those that it wraps.
func (f *facts) call(words []word, depth int) {
	for wrappers := 0; len(words) > 0 && !f.unreadable; wrappers++ {
		f.unreadable = wrappers > maxWrappers
		words = f.program(words[0], words[1:], depth)
	}
}

// checkName reports whether a word is usable as the name of a program or a subcommand.
func (f *facts) checkName(w word) bool {
	f.unreadable = f.unreadable || len(w.text) > maxNameBytes
	// With a space or "=", it could pass for another entry of the commands.
	ok := !w.dynamic && !w.glob && w.text != "" && !strings.ContainsAny(w.text, " =") && !f.unreadable
	f.opaque = f.opaque || !ok
	return ok
}

// program records one program with its arguments, and returns the command that it wraps, if any.
func (f *facts) program(first word, args []word, depth int) (wrapped []word) {
	for _, w := range args {
		f.operand(w)
	}
	if !f.checkName(first) {
		return nil
	}
	dir, base := path.Split(first.text)
	f.add(f.programs, base)
	c := command{program: base, key: base, name: first.text}
	if slices.Contains(systemDirs, dir) {
		c.name = base
	}
	args = f.subcommands(&c, args)
	if w, ok := wrappers[c.key]; ok {
		f.add(f.commands, c.name)
		return f.unwrap(c, w, args)
	}
	if !slices.Contains(buildTools, base) || !f.targets(c, args) {
		f.add(f.commands, c.name)
	}
	f.options(c, args)
	f.outputs(c, args)
	return f.effects(c, args, depth)
}

// A command is a program with its subcommands.
type command struct {
	program string // "git"
	key     string // "git push"
	name    string // key, with the program's directory unless that is a system directory
}

func (c *command) extend(text string) { c.key, c.name = c.key+" "+text, c.name+" "+text }

// operand records any argument, since it may be a path.
func (f *facts) operand(w word) {
	f.opaque = f.opaque || w.dynamic || w.mayMatchHidden()
	f.mention(w.text)
	if i := strings.IndexAny(w.text, "=:"); i >= 0 { // --file=.env, HEAD:.env
		f.mention(w.text[i+1:])
	}
}

func (f *facts) writeWord(w word) {
	f.opaque = f.opaque || w.glob
	f.write(w.text)
}

// subcommands extends a command with its subcommands, and returns the arguments after them.
func (f *facts) subcommands(c *command, args []word) []word {
	if strings.HasPrefix(c.program, "python") && len(args) > 1 && args[0].text == "-m" && f.checkName(args[1]) {
		c.extend("-m " + args[1].text)
		return args[2:]
	}
	for slices.Contains(withSubcommands, c.key) || c.program == "gh" && strings.Count(c.key, " ") == 1 {
		if c.key == "git" {
			args = f.gitOptions(*c, args)
		}
		args = f.scopeOptions(*c, args)
		i := slices.IndexFunc(args, func(w word) bool { return !w.isOption() })
		if i < 0 {
			break
		}
		f.opaque = f.opaque || i > 0 // the word may be an option's value
		f.options(*c, args[:i])
		if !f.checkName(args[i]) {
			return args[i:]
		}
		c.extend(args[i].text)
		args = args[i+1:]
	}
	return args
}

// scopeOptions records the options before a subcommand that only select where it applies, and returns
// the other arguments.
func (f *facts) scopeOptions(c command, args []word) []word {
	for len(args) > 1 && scopeOptions[c.key] != "" && !args[0].dynamic {
		name, _, joined := strings.Cut(args[0].text, "=")
		if !matches(scopeOptions[c.key], name) || !joined && args[1].isOption() {
			break
		}
		if f.options(c, args[:1]); !joined && args[0].isOption() {
			args = args[1:]
		}
		args = args[1:]
	}
	return args
}

// gitOptions records the options before git's subcommand, and returns the other arguments.
func (f *facts) gitOptions(c command, args []word) []word {
	for len(args) > 0 && args[0].isOption() {
		f.options(c, args[:1])
		n := 1
		switch args[0].text {
		case "--no-pager", "-P", "--no-optional-locks", "--version":
		case "-C":
			if n = 2; len(args) > 1 {
				f.opaque = f.opaque || args[1].glob
				f.changeDirectory(args[1].text)
			}
		case "-c", "--config-env", "--git-dir", "--work-tree", "--namespace", "--attr-source":
			n, f.opaque = 2, true
		default:
			f.opaque = true
		}
		args = args[min(n, len(args)):]
	}
	return args
}

// targets records a command for each target of a build tool, and reports whether there is one.
func (f *facts) targets(c command, args []word) (found bool) {
	for i, w := range args {
		switch {
		case w.isOption(), i > 0 && args[i-1].text == "-j" && number.MatchString(w.text):
		case i > 0 && matches("mvn* -pl|gradle* --tests", c.program+" "+args[i-1].text):
		case assignment.MatchString(w.text):
			f.add(f.commands, assignment.FindString(w.text))
			f.opaque = f.opaque || strings.ContainsAny(w.text, "$`;&|<>\n") // make and its shell expand the value
		case f.checkName(w):
			f.add(f.commands, c.name+" "+w.text)
			found = true
		}
	}
	return found
}

// unwrap records a wrapper's own arguments, and returns the command that it runs.
func (f *facts) unwrap(c command, w wrapper, args []word) []word {
	if c.key == "command" && len(args) > 0 && (args[0].text == "-v" || args[0].text == "-V") { // only looks a name up
		f.options(c, args[:1])
		return nil
	}
	f.opaque = f.opaque || w.addsArguments
	for len(args) > 0 {
		n := 1
		switch text := args[0].text; {
		case args[0].isOption():
			f.options(c, args[:1])
			f.opaque = true // where the command starts is a guess
			if slices.Contains(strings.Fields(w.withValue), text) {
				n = 2
			}
		case assignment.MatchString(text):
			f.add(f.commands, assignment.FindString(text))
		case w.duration && number.MatchString(text):
			w.duration = false
		default:
			return args
		}
		args = args[min(n, len(args)):]
	}
	f.opaque = true // for example, env prints the environment and sudo starts a shell
	return nil
}

// options records the options among a command's arguments. It does not know which of them take a
// value, so it also lists values that look like options, and does not stop at "--".
func (f *facts) options(c command, args []word) {
	risky := strings.Fields(opaqueOptions[c.program])
	if c.key != c.program {
		risky = append(risky, strings.Fields(opaqueOptions[c.key])...)
	}
	sensitive := len(risky) > 0 || c.key != c.program
	for _, w := range args {
		f.opaque = f.opaque || sensitive && w.mayBecomeOption()
		for _, option := range splitOptions(c, w) {
			f.add(f.flags, c.key+" "+option)
			f.opaque = f.opaque || matchesOption(option, risky)
			for standard, others := range synonyms[c.key] {
				if matchesOption(option, append(strings.Fields(others), standard)) {
					f.add(f.flags, c.key+" "+standard)
				}
			}
		}
	}
}

// splitOptions returns the options in a word: -r and -f for "-rf", and --out for "--out=x".
func splitOptions(c command, w word) (options []string) {
	name, _, _ := strings.Cut(w.text, "=")
	switch {
	case c.key == "git push" && strings.HasPrefix(name, "+"):
		return []string{"--force"}
	case c.key == "git push" && strings.HasPrefix(name, ":"):
		return []string{"--delete"}
	case !w.isOption() || name == "--":
		return nil
	case slices.Contains(singleDash, c.program):
		return []string{"-" + strings.TrimLeft(name, "-")}
	case strings.HasPrefix(name, "--"):
		return []string{name}
	}
	for _, letter := range name[1:] {
		if letter <= ' ' || letter > '~' {
			break
		}
		if option := "-" + string(letter); !slices.Contains(options, option) {
			options = append(options, option)
		}
	}
	return options
}

// matchesOption reports whether an option is in a list, or abbreviates a long option in it.
func matchesOption(option string, list []string) bool {
	return slices.ContainsFunc(list, func(full string) bool {
		return option == full || strings.HasPrefix(option, "--") && strings.HasPrefix(full, option)
	})
}
