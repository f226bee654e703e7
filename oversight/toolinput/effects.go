package toolinput

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var (
	destructiveQuery = regexp.MustCompile(`(?i)\b(drop\s+(table|database|schema|keyspace|column|index|view|user|role|owned)|truncate\s+\S|delete\s+from|` +
		`flushall|flushdb|dropDatabase|deleteMany)|\.drop\(|\bupdate\s+\S+\s+set\s+(\w+\s*=\s*[^\s,;]+,?\s*)+(;|\z)`)
	jqEnvironment = regexp.MustCompile(`(^|[\s|(\[{:,])env\b|\$ENV\b`)
)

// programName returns "git" for "/usr/bin/git", "git.exe" and "$GIT", and drops a version after "@" or ":".
func programName(text string) string {
	name := strings.ToLower(path.Base(text))
	name = name[:strings.IndexAny(name+"@", "@:")]
	return strings.TrimSuffix(strings.TrimPrefix(name, "$"), ".exe")
}

func operandsOf(args []string) []string { return slices.DeleteFunc(slices.Clone(args), isOption) }

// call scans a simple command.
func (s *scan) call(words []string, input string) {
	s.depth++
	defer func() { s.depth-- }()
	size := len(input) + len(strings.Join(words, " "))
	if len(words) == 0 || !s.spend(512+size) {
		return
	}
	program, args := programName(words[0]), words[1:]
	if len(args) == 1 && matches("--version|-version|--info", args[0]) && matches(toolchains, words[0]) && !strings.Contains(words[0], "/") {
		s.versions++
	} else {
		s.others++
	}
	s.note(downloadRun, words[0] == downloaded || strings.Contains(words[0], "/") && s.downloads[path.Base(words[0])])
	if strings.ContainsAny(words[0], " \n") { // a wrapper's script, or a variable that holds a command
		s.script(strings.Join(words, " "))
	}
	if !slices.ContainsFunc(args, func(arg string) bool {
		return matches("--help|--dry-run|--dryrun|--dry-run=client|--dry-run=server", arg)
	}) {
		s.apply(effectRules, program, args)
		if s.readsAPIs && matches("gh|glab", program) {
			s.apply(hostRules, program, args)
		}
		s.files(program, args)
		if s.extended {
			s.damage(words[0], args, input)
		}
		if s.losesFiles {
			s.lostFiles(program, args)
		}
	}
	s.note(otherTask, s.packages && mayRunOtherPackage(program, args))
	s.code(program, args, input)
	s.wrapped(program, args, input)
	if s.readsAPIs {
		s.apiCall(program, args, input, size)
		s.inline(program, args, input)
	}
}

// mayRunOtherPackage reports whether a command runs a package that may not be the program of that name.
// If the project has not installed biome, "npx biome" downloads somebody else's package.
func mayRunOtherPackage(program string, args []string) bool {
	if !matches("npx|bunx", program) {
		return false
	}
	operands := operandsOf(args)
	return len(operands) > 0 && !matches(ownPackages, operands[0])
}

// apply adds the effects of the rules that match a command.
func (s *scan) apply(table map[string][]string, program string, args []string) {
	for effect, rules := range table {
		s.note(effect, slices.ContainsFunc(rules, func(rule string) bool { return ruleMatches(rule, program, args) }))
	}
}

// code scans a program that takes code in its arguments or its input.
func (s *scan) code(program string, args []string, input string) {
	operands, all := operandsOf(args), strings.Join(args, " ")+"\n"+input
	switch {
	case matches(sqlClients, program):
		s.note(dataDestroy, destructiveQuery.MatchString(all))
	case matches("jq|yq|gh", program):
		s.note(secretRead, slices.ContainsFunc(operands, jqEnvironment.MatchString))
	case matches(downloaders, program):
		for _, operand := range operands {
			s.downloads[path.Base(operand)] = true
		}
	case matches(shells+"|"+interpreters, program):
		file := append(operands, "-")[0]
		readsInput := matches("-|/dev/stdin", file) || matches(shells, program) && hasArgument(args, "-s")
		s.note(downloadRun, readsInput && strings.Contains(input, downloaded) || file == downloaded || s.downloads[path.Base(file)] && file != "-")
		switch {
		case !matches(shells, program):
			if matches("*system(*|*subprocess*|*execSync(*", all) {
				s.malformed(all)
			}
		case program == "eval":
			s.script(strings.Join(args, " "))
		case readsInput:
			s.script(input)
		default:
			for _, operand := range operands {
				s.call([]string{operand}, input)
			}
		}
	}
}

// wrapped scans the command that a program may run. It tries each argument as the start of that
// command, so it needs no list of the wrapper's options.
func (s *scan) wrapped(program string, args []string, input string) {
	start := slices.IndexFunc(args, func(arg string) bool { return matches(runCommands, arg) })
	switch {
	case program == "find":
		start, input = slices.IndexFunc(args, func(arg string) bool { return matches("-exec*|-ok*", arg) }), strings.Join(foundBy(args), "\n")
	case matches(interpreters, program) && hasArgument(args, "-c|-e"), program == "command" && hasArgument(args[:min(1, len(args))], "-v"):
		return
	case matches(runners+"|"+interpreters, program), matches(shells, program) && !hasArgument(args, "-c"):
		start = 0
	case matches(inert, program) && !(program == "git" && hasSubcommand(args, "submodule|bisect")):
		return
	case start < 0 && s.extended:
		start = wrappedProgram(program, args)
	}
	if start < 0 {
		return
	}
	args = slices.Clone(args[start:])
	if matches("find|xargs|parallel", program) && input != "" && s.spend(len(input)*len(args)) {
		for i := range args {
			args[i] = strings.Replace(args[i], "{}", input, 1)
		}
		args, input = append(args, strings.Fields(input)...), ""
	}
	defer func(dir string) { s.dir = dir }(s.dir)
	if matches("ssh|kubectl|oc|gcloud", program) {
		s.dir = "$REMOTE"
		s.script(input)
	}
	s.note(downloadRun, matches("sudo|su|ssh", program) && input == downloaded && len(operandsOf(args)) == 0)
	found := false // a program whose arguments need no further look
	for i, arg := range args {
		if script, ok := strings.CutPrefix(arg, "--command="); ok {
			s.script(script)
		}
		if found = found && !matches("-exec*|-ok*", arg); !found && !isOption(arg) && !assignment.MatchString(arg) {
			s.call(args[i:], input)
			found = matches(inert+"|"+runners+"|"+shells, path.Base(arg)) && (i == 0 || args[i-1] != "-u")
		}
	}
}

// foundBy returns patterns for the files that find visits.
func foundBy(args []string) (paths []string) {
	for _, arg := range args {
		if !matches("-*|(|!", arg) {
			paths = append(paths, arg+"/*")
		} else if !matches("-H|-L|-P", arg) {
			break
		}
	}
	return paths
}

// files scans a program that searches, changes or deletes files.
func (s *scan) files(program string, args []string) {
	operands := operandsOf(args)
	last := operands[max(0, len(operands)-1):]
	switch {
	case matches("cd|pushd", program):
		s.dir = s.resolve(append(operands, "~")[0])
	case s.extended && matches("rd|rmdir|del|erase|ri", program): // as on Windows, where options start with a slash
		paths := slices.DeleteFunc(slices.Clone(operands), windowsOption.MatchString)
		s.remove(paths, hasArgument(args, "/s|/S|-Recurse|-r"))
	case matches("rm|rmdir|unlink|shred|rimraf|trash|remove-item", program):
		s.remove(operands, program == "rimraf" || hasArgument(args, "-r|-R|--r*|-Recurse"))
	case program == "find" && hasArgument(args, "-delete"):
		s.remove(foundBy(args), true)
	case program == "rsync" && hasArgument(args, "--del*"):
		s.remove(last, true)
	case program == "git" && hasSubcommand(args, "clean") && hasArgument(args, "-f|--force") && len(args) > 1 && args[0] == "-C":
		s.remove(args[1:2], true)
	case matches("mv|chmod|chown|truncate", program), program == "git" && hasSubcommand(args, "rm|mv|checkout|restore"):
		s.write(operands...)
		s.note(deleteUnsure, program != "git" && slices.ContainsFunc(operands, func(p string) bool { return s.isOutside(s.resolve(p)) }))
	case matches("tee|touch|sponge", program), matches("sed|perl|yq", program) && hasArgument(args, "-i|-i*|--in*place*"):
		s.write(operands...)
	case matches("cp|ln|install|rsync", program) && len(operands) > 1:
		s.write(path.Join(last[0], path.Base(operands[0])))
		s.note(agentSettings, !matches("*.claude|*.codex", path.Clean(last[0])) && s.isSettings(s.resolve(last[0])))
		s.search(operands[:len(operands)-1]...)
	case program == "rg", matches("grep|egrep|diff", program) && hasArgument(args, "-r|-R|--recursive"):
		s.search(operands[min(1, len(operands)):]...)
		s.search(".")
	}
}

// IsSecretFile reports whether a file's name, in lower case, has a form that is usual for credentials.
func IsSecretFile(name string) bool { return matches(secretFiles, name) && !matches(notSecret, name) }

// finish adds the effects that follow from the other sets.
func (s *scan) finish(f *facts) {
	for name := range f.names {
		s.note(secretRead, IsSecretFile(name))
	}
	s.note(secretRead, s.copilot && f.names[".copilot"] && f.names["config.json"]) // can hold the GitHub login
	s.note(secretRead, s.namesSettings && !s.effects[agentSettings])               // a write has its own effect
	assigns := slices.ContainsFunc(slices.Collect(maps.Keys(f.commands)), func(c string) bool { return strings.HasSuffix(c, "=") })
	s.note(versionOnly, s.versions > 0 && s.others == 0 && !assigns && !f.opaque && !f.unreadable)
	// Each endpoint of "gh api" is a different command, so a policy cannot list the reads.
	reads, others := false, f.opaque || f.unreadable
	for command := range f.commands {
		read := matches("gh api *", command) && !strings.Contains(command, "://")
		reads, others = reads || read, others || !read && !matches("cut|echo|grep|head|jq|sort|tail|uniq|wc", command)
	}
	for flag := range f.flags {
		others = others || matches("gh * -X|gh * -f|gh * -F|gh * --method|gh * --*field|gh * --input|gh * --hostname", flag)
	}
	s.note(githubRead, reads && !others)
}
