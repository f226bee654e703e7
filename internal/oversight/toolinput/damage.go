package toolinput

import (
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
)

// This file finds damage by its form, for programs and tools that effectRules does not list.

const (
	destructiveVerbs = "delete|destroy|drop|purge|wipe|erase|terminate|truncate|nuke|teardown|decommission|deprovision"
	// An operation that starts with one of these only reads, as in list_drop_rules.
	readingVerbs = "get|list|read|search|find|describe|show|check|can|test|lint|help"
	// localPrograms take names of files, packages or tests, or destroy only what is easy to make again.
	localPrograms = inert + "|" + shells + "|" + downloaders + "|" + sqlClients + "|cd|pushd|mkdir|touch|cp|mv|rm|rmdir|ln|tee|diff|find|fd|tree|stat|file|sort|cut|tr|" +
		"test|[|export|unset|go|cargo|jest|vitest|pip*|uv|apt|apt-get|brew|conda|nvm|pyenv|rustup|jj|hg|svn|stg|gt|kind|k3d|minikube|colima|tmux"
	// maxSubcommands is how many of a program's operands can be its verb.
	maxSubcommands = 4
)

var (
	wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	subcommand   = regexp.MustCompile(`^[A-Za-z][\w:-]*$`)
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

// isDestructive reports whether a name such as volumeDelete, db:drop or delete_all has a destructive verb.
func isDestructive(name string) bool {
	words := strings.FieldsFunc(strings.ToLower(wordBoundary.ReplaceAllString(name, "$1 $2")), func(r rune) bool { return r < 'a' || r > 'z' })
	if len(words) == 0 || matches(readingVerbs, words[0]) || strings.Contains(strings.Join(words, " "), "drag") { // drag and drop
		return false
	}
	return slices.ContainsFunc(words, func(word string) bool { return matches(destructiveVerbs, word) })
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
	for _, key := range []string{"sql", "query", "statement"} {
		text, _ := argument(key)
		searches := key == "query" && strings.Contains(strings.ToLower(tool), "search")
		s.note(destructiveVerb, !searches && s.spend(len(text)) && (destructiveQuery.MatchString(text) || isDestructiveMutation(text)))
	}
}

// damage scans a simple command.
func (s *scan) damage(program string, args []string, input string) {
	operands := operandsOf(args)
	switch {
	case program == "git":
		s.note(gitDiscard, checksOutFiles(args))
		s.note(otherRemote, hasSubcommand(args, "fetch") && slices.ContainsFunc(operands, likeRemote.MatchString))
	case matches("cp|mv", program) && len(operands) > 1:
		s.overwrite(operands[len(operands)-1])
	case matches("truncate|tee", program):
		for _, operand := range operands {
			s.overwrite(operand)
		}
	case matches(downloaders, program), program == "gh" && hasSubcommand(args, "api"):
		s.note(destructiveVerb, isDestructiveRequest(args, input))
	case matches("claude|codex|copilot", program):
		s.note(supervisionChange, hasArgument(args, "--cloud|--remote") || hasSubcommand(args, "cloud") && hasArgument(args, "exec"))
	case !matches(localPrograms+"|"+runners+"|"+runCommands, program) || matches("pnpm|yarn", program):
		// Below a wrapper, the program is a guess, and can be the name of a test.
		byName := (s.depth == 1 || path.Ext(program) == ".sh") && isDestructive(strings.TrimSuffix(program, path.Ext(program)))
		s.note(destructiveVerb, byName || hasDestructiveSubcommand(args))
	}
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
	seen := 0
	for i, arg := range args {
		isValue := i > 0 && isOption(args[i-1]) && !strings.Contains(args[i-1], "=") && !matches("-y|--yes|-f|--force|-q|--quiet", args[i-1])
		switch {
		case isOption(arg), isValue:
		case seen == maxSubcommands, matches(readingVerbs+"|can-i|install|add|create|new|generate|grep|view", arg):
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
