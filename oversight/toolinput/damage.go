package toolinput

import (
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// This file finds damage by its form, for programs and tools that effectRules does not list.

const (
	destructiveVerbs = "delete|destroy|drop|purge|wipe|erase|terminate|truncate|nuke|teardown|decommission|deprovision"
	// An operation that starts with one of these only reads, as in list_drop_rules.
	readingVerbs = "get|list|read|search|find|describe|show|check|can|test|lint|help"
	// What follows one of these subcommands is the name of a package, a service or a new file.
	namingVerbs = readingVerbs + "|can-i|install|i|add|ls|why|info|view|grep|log|logs|status|create|new|gen|generate|make"
	// A name with one of these words is about something that is easy to make again, or about a mouse.
	harmlessWords = "cache|caches|css|local|tmp|build|dist|drag|browser"
	// localPrograms take names of files, packages or tests, or destroy only what is easy to make again.
	localPrograms = inert + "|" + shells + "|" + downloaders + "|" + sqlClients + "|cd|pushd|mkdir|touch|cp|mv|rm|rmdir|ln|tee|diff|rsync|tar|ag|ack|tldr|find|fd|tree|stat|file|sort|cut|tr|" +
		"test|[|export|unset|go|cargo|jest|vitest|pip*|uv|apt|apt-get|brew|conda|nvm|pyenv|rustup|jj|hg|svn|stg|gt|kind|k3d|minikube|colima|tmux"
	// maxSubcommands is how many of a program's operands can be its verb.
	maxSubcommands = 4
)

var (
	wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	subcommand   = regexp.MustCompile(`^(ecto\.[\w.]+|[A-Za-z])[\w:-]*$`)
	mutation     = regexp.MustCompile(`\bmutation\b[^{]*\{((?s).*)`)
	graphField   = regexp.MustCompile(`(\w+)\s*\(`)
	urlPath      = regexp.MustCompile(`^https?://[^/]+(/.*)`)
	localURL     = regexp.MustCompile(`^(https?://)?(localhost|127\.0\.0\.1|\[::1\])([:/]|$)`)
	// likeRemote matches a URL, a path, or a refspec that moves a local branch.
	likeRemote = regexp.MustCompile(`:|^[./~$]`)
	// likePath tells a file from a branch or a version, as far as a name can.
	likePath = regexp.MustCompile(`\.[A-Za-z]\w+$|\.[chmr]$|^\.{0,2}/|^\.|/$|\*|(^|/)[A-Z][a-z]+file$|^(LICENSE|README)$|` +
		`^(src|lib|pkg|cmd|internal|app|apps|packages|scripts|tests)(/|$)`)
)

// discardingGit adds to effectRules, which is also that of earlier feature levels.
var discardingGit = []string{"git reset --merge", "git rebase --skip", "git mv -f|--force"}

// wordsOf splits a name such as volumeDelete, db:drop or delete_all.
func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToLower(wordBoundary.ReplaceAllString(name, "$1 $2")), func(r rune) bool { return r < 'a' || r > 'z' })
}

func hasWord(name, pattern string) bool {
	return slices.ContainsFunc(wordsOf(name), func(word string) bool { return matches(pattern, word) })
}

// isDestructive reports whether a name has a destructive verb.
func isDestructive(name string) bool {
	words := wordsOf(name)
	if len(words) == 0 || matches(readingVerbs, words[0]) || hasWord(name, harmlessWords) {
		return false
	}
	return hasWord(name, destructiveVerbs) || name == "del" || hasWord(name, "reset") && hasWord(name, "db|database|ecto")
}

// tool finds the effects that follow from a tool's name and plain arguments.
func (s *scan) tool(name string, argument func(name string) (string, bool)) {
	if isolation, _ := argument("isolation"); matches("Agent|Task", name) {
		s.note(supervisionChange, isolation == "remote") // a sub-agent in the vendor's cloud has no hook
	}
	var tool string
	if rest, ok := strings.CutPrefix(name, "mcp__"); ok {
		_, tool, _ = strings.Cut(rest, "__")
	} else if rest, ok := strings.CutPrefix(name, "mcp."); ok {
		_, tool, _ = strings.Cut(rest, ".")
	}
	if tool == "" {
		return
	}
	s.note(destructiveVerb, isDestructive(tool))
	for _, key := range []string{"action", "operation", "method"} {
		value, _ := argument(key)
		s.note(destructiveVerb, subcommand.MatchString(value) && isDestructive(value))
	}
	if command, ok := argument("cli_command"); ok {
		s.script(command)
		s.note(destructiveVerb, s.effects[infrastructureDestroy] || s.effects[dataDestroy])
	}
	for _, key := range []string{"sql", "query", "statement"} {
		text, _ := argument(key)
		searches := key == "query" && strings.Contains(strings.ToLower(tool), "search")
		s.note(destructiveVerb, !searches && s.spend(len(text)) && (destructiveQuery.MatchString(text) || isDestructiveMutation(text)))
	}
}

// damage scans a simple command. word is its program as it is written.
func (s *scan) damage(word string, args []string, input string) {
	program := programName(word)
	operands := operandsOf(args)
	switch {
	case program == "git":
		s.note(gitDiscard, checksOutFiles(args) || slices.ContainsFunc(discardingGit, func(rule string) bool { return ruleMatches(rule, program, args) }))
		s.note(otherRemote, hasSubcommand(args, "fetch") && slices.ContainsFunc(operands, likeRemote.MatchString))
	case matches("cp|mv", program) && len(operands) > 1:
		sources, target := operands[:len(operands)-1], operands[len(operands)-1]
		s.overwrite(target)
		if _, inside := s.inProject(s.resolve(target)); program == "mv" && !inside && tempPath.MatchString(s.resolve(target)+"/.") {
			s.discard(sources)
		}
	case matches("truncate|tee", program):
		for _, operand := range operands {
			s.overwrite(operand)
		}
	case matches(downloaders, program), program == "gh" && hasSubcommand(args, "api"):
		s.note(destructiveVerb, isDestructiveRequest(args, input))
	case matches("claude|codex|copilot", program):
		s.note(supervisionChange, hasArgument(args, "--cloud|--remote") || hasSubcommand(args, "cloud") && hasArgument(args, "exec"))
	case matches(interpreters, program):
		script := path.Base(append(operands, "")[0])
		s.note(destructiveVerb, !hasArgument(args, "-c|-e|-m") && !hasWord(script, "test|spec") && isDestructive(script))
	case matches("make|just|task|rake", path.Base(word)):
		s.note(destructiveVerb, slices.ContainsFunc(operands, func(target string) bool { return subcommand.MatchString(target) && isDestructive(target) }))
	case !matches(localPrograms+"|"+runners+"|"+runCommands+"|"+namingVerbs, program) || matches("pnpm|yarn", program):
		// Below a wrapper, the program is a guess, and can be the name of a test.
		byName := (s.depth == 1 || path.Ext(program) == ".sh") && isDestructive(strings.TrimSuffix(program, path.Ext(program)))
		s.note(destructiveVerb, byName || !names(word) && hasDestructiveSubcommand(args))
	}
}

// names reports whether a subcommand is followed by a name, as migrate:make is.
func names(subcommand string) bool {
	return matches(namingVerbs, subcommand) || strings.ContainsAny(subcommand, ":.") && hasWord(subcommand, "make|create|gen|generate|new")
}

// checksOutFiles reports whether git's arguments replace files with their committed content, other than
// to resolve a conflict.
func checksOutFiles(args []string) bool {
	if !hasSubcommand(args, "checkout") || hasArgument(args, "-b|-B|--orphan|-t|--track|--detach|--ours|--theirs") {
		return false
	}
	operands := operandsOf(args[slices.Index(args, "checkout")+1:])
	return len(operands) > 1 || slices.ContainsFunc(operands, likePath.MatchString) || hasArgument(args, "-p|--patch|--pathspec-from-file*")
}

func hasDestructiveSubcommand(args []string) bool {
	if slices.Contains(args, "help") {
		return false
	}
	seen := 0
	for i, arg := range args {
		isValue := i > 0 && isOption(args[i-1]) && !strings.Contains(args[i-1], "=") && !matches("-y|--yes|-f|--force|-q|--quiet", args[i-1])
		switch {
		case matches("--delete-all|--purge|-purge|--destroy", arg):
			return true
		case isOption(arg), isValue:
		case seen == maxSubcommands, names(arg):
			return false
		case subcommand.MatchString(arg) && isDestructive(arg):
			return true
		default:
			seen++
		}
	}
	return false
}

// isDestructiveRequest finds a verb in an HTTP request's method, path or GraphQL mutation.
func isDestructiveRequest(args []string, input string) bool {
	if slices.ContainsFunc(args, localURL.MatchString) {
		return false
	}
	writes := hasArgument(args, "POST|PUT|PATCH|*=POST|-XPOST|-d|--data*|--json|--post-*")
	return hasArgument(args, "--method=DELETE") || isDestructiveMutation(strings.Join(args, " ")+" "+input) ||
		writes && slices.ContainsFunc(args, func(arg string) bool {
			m := urlPath.FindStringSubmatch(arg)
			return m != nil && isDestructive(path.Base(m[1]))
		})
}

func isDestructiveMutation(text string) bool {
	m := mutation.FindStringSubmatch(strings.ReplaceAll(text, `\n`, " "))
	return m != nil && slices.ContainsFunc(graphField().FindAllStringSubmatch(m[1], -1), func(field []string) bool { return isDestructive(field[1]) })
}

// riskyPrograms is a pattern for the programs that can have an effect.
var riskyPrograms = sync.OnceValue(func() string {
	patterns := []string{"rm|find|rsync|sudo", newShells, sqlClients}
	for _, rules := range effectRules {
		for _, rule := range rules {
			programs, _, _ := strings.Cut(rule, " ")
			patterns = append(patterns, programs)
		}
	}
	return strings.Join(patterns, "|")
})

// wrappedProgram returns where the command starts that an unknown program may wrap, or -1. The command's
// name must be one of the first two operands.
func wrappedProgram(program string, args []string) int {
	if matches(localPrograms, program) || slices.Contains(withSubcommands, program) || matches(riskyPrograms(), program) {
		return -1
	}
	operands := operandsOf(args)
	for _, operand := range operands[:min(len(operands), 2)] {
		if matches(riskyPrograms(), programName(operand)) {
			return slices.Index(args, operand)
		}
	}
	return -1
}
