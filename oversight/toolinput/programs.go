package toolinput

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// withSubcommands are the commands whose first operand is a subcommand.
var withSubcommands = []string{
	"apt", "apt-get", "bazel", "brew", "bun", "bun run", "bundle", "cargo", "composer", "creto", "deno", "deno task", "docker",
	"docker compose", "dotnet", "gem", "gh", "git", "git remote", "git stash", "git submodule", "git worktree", "go", "go mod", "go tool",
	"helm", "kubectl", "mix", "npm", "npm run", "pip", "pip3", "pnpm", "pnpm run", "podman", "poetry", "ruff", "swift", "systemctl",
	"terraform", "uv", "yarn", "yarn run",
}

// scopeOptions take a value, except for a toolchain of cargo.
var scopeOptions = map[string]string{
	"cargo": "+stable|+beta|+nightly", "helm": "-n|--namespace|--kube-context", "kubectl": "-n|--namespace|--context", "pnpm": "-F|--filter",
}

// buildTools take any number of targets.
var buildTools = []string{"gradle", "gradlew", "just", "make", "mvn", "mvnw", "rake", "task"}

// singleDash are the programs whose long options have one dash.
var singleDash = []string{"find", "go", "gofmt", "terraform"}

// A wrapper runs its operands as a command.
type wrapper struct {
	withValue     string // options that take the next word
	duration      bool   // a duration precedes the command
	addsArguments bool   // the command gets arguments that are not in the text
}

var wrappers = map[string]wrapper{
	"builtin": {}, "bundle exec": {}, "bunx": {}, "busybox": {}, "command": {}, "nohup": {}, "pnpm exec": {}, "poetry run": {}, "setsid": {},
	"doas":    {withValue: "-u -C"},
	"env":     {withValue: "-u -C --unset --chdir"},
	"exec":    {withValue: "-a"},
	"nice":    {withValue: "-n"},
	"npx":     {withValue: "-p --package"},
	"stdbuf":  {withValue: "-i -o -e"},
	"sudo":    {withValue: "-u -g -C -D -h -p -R -T -U --user --group"},
	"time":    {withValue: "-f -o"},
	"timeout": {withValue: "-k -s --kill-after --signal", duration: true},
	"uv run":  {withValue: "-p --python --with --project --directory"},
	"xargs":   {withValue: "-a -d -E -I -L -n -P -s", addsArguments: true},
}

// opaqueOptions make a program run another one, or write a file that is not an operand. A key is a
// program, or a program with its subcommand.
var opaqueOptions = map[string]string{
	"cargo":      "--config -Z",
	"fd":         "-x -X --exec --exec-batch",
	"file":       "-C --compile",
	"find":       "-delete -exec -execdir -fls -fprint -fprint0 -fprintf -ok -okdir",
	"git":        "--exec --ext-diff --output --receive-pack --upload-pack",
	"git add":    "-e -i -p --edit --interactive --patch",
	"git commit": "-c -e -p --edit --interactive --patch --reedit-message",
	"git clone":  "-c -u --config --template",
	"git grep":   "-O --open-files-in-pager",
	"git rebase": "-x",
	"go":         "-exec -fixtool -gccgoflags -ldflags -toolexec -vettool",
	"make":       "-C -E -f -I --directory --eval --file --include-dir --makefile",
	"npm":        "--globalconfig --node-options --script-shell --userconfig",
	"pnpm":       "--config.script-shell --node-options --script-shell",
	"printf":     "-v",
	"rg":         "--hostname-bin --pre",
	"sort":       "-o --compress-program --output",
	"tar":        "-F -I --checkpoint-action --info-script --rsh-command --to-command --use-compress-program",
	"tree":       "-o -R",
}

// synonyms adds a standard option to the flags for each other way to get its effect.
var synonyms = map[string]map[string]string{
	"git branch": {"--delete": "-d -D", "--force": "-f -C -D -M", "--move": "-m -M"},
	"git clean":  {"--force": "-f"},
	"git commit": {"--amend": "", "--no-verify": "-n"},
	"git push":   {"--delete": "-d --mirror --prune", "--force": "-f --force-with-lease --mirror", "--no-verify": ""},
	"git reset":  {"--hard": ""},
	"rm":         {"--force": "-f", "--recursive": "-r -R"},
}

// outputOptions name a file or directory that the program writes, except in the programs of noOutput.
const (
	outputOptions = "-o|--out|--outDir|--outdir|--outFile|--outfile|--out-*|--output|--output-file|--outputFile|--output-dir|--junit*xml|--log-file|" +
		"--basetemp|--target-dir|--cache-dir|--cov-report|--html|-out|-outputdir|-*profile|-trace"
	noOutput = "[|test|echo|find|grep|egrep|rg|ls|ps|set|bash|git|ssh|kubectl|helm|aws|az|mvn|mvnw|unzip"
)

// outputs records the values of outputOptions as writes.
func (f *facts) outputs(c command, args []word) {
	for i, w := range args {
		option, value, joined := strings.Cut(w.text, "=")
		if !joined && i+1 < len(args) {
			value = args[i+1].text
		}
		if c.program == "ruff" && len(w.text) > 2 && strings.HasPrefix(w.text, "-o") {
			option, value = "-o", strings.TrimPrefix(w.text[2:], "=")
		}
		if matches(outputOptions, option) && option != "--profile" && !matches(noOutput, c.program) && value != "" && value != "/dev/null" {
			f.write(value[strings.IndexByte(value, ':')+1:]) // --cov-report=xml:FILE
		}
	}
}

// effects records what a program does with its operands, and returns a command that it runs.
func (f *facts) effects(c command, args []word, depth int) (wrapped []word) {
	operands := slices.DeleteFunc(slices.Clone(args), word.isOption)
	switch c.program {
	case "cd", "pushd":
		for _, w := range operands {
			f.opaque = f.opaque || w.glob
			f.changeDirectory(w.text)
		}
	case "chmod", "chown", "cp", "install", "ln", "mkdir", "mv", "rm", "rmdir", "tee", "touch", "truncate":
		for _, w := range args {
			// An option with a slash, a dot or a value may name a file.
			if f.opaque = f.opaque || w.isOption() && strings.ContainsAny(w.text, "/.="); !w.isOption() {
				f.writeWord(w)
			}
		}
	case "uniq": // a second operand is its output
		f.opaque = f.opaque || len(operands) > 1 || slices.ContainsFunc(args, func(w word) bool { return w.glob || w.text == "--" })
	case "git": // without a message, it starts an editor
		f.opaque = f.opaque || c.key == "git commit" && !slices.ContainsFunc(args, func(w word) bool {
			return slices.ContainsFunc(splitOptions(c, w), func(o string) bool { return slices.Contains(messageOptions, o) })
		})
	case "sed":
		f.sed(args)
	case "[", "printf", "test": // the shell evaluates an array subscript in a variable's name, and %n assigns one
		f.opaque = f.opaque || slices.ContainsFunc(args, func(w word) bool { return w.glob || evaluated.MatchString(w.text) })
	case "find":
		if i := slices.IndexFunc(args, func(w word) bool { return strings.HasPrefix(w.text, "-exec") || strings.HasPrefix(w.text, "-ok") }); i >= 0 {
			return args[i+1:]
		}
	case "eval", "watch":
		f.opaque = true
		texts := make([]string, len(args))
		for i, w := range args {
			texts[i] = w.text
		}
		f.script(strings.Join(texts, " "), depth+1)
	case "ash", "bash", "dash", "ksh", "sh", "zsh":
		f.opaque = true
		i := slices.IndexFunc(args, func(w word) bool { return slices.Contains(splitOptions(c, w), "-c") })
		if j := slices.IndexFunc(args[i+1:], func(w word) bool { return !w.isOption() }); i >= 0 && j >= 0 {
			f.script(args[i+1+j].text, depth+1)
		}
	case ".", "alias", "awk", "enable", "gawk", "hash", "mapfile", "read", "readarray", "set", "shopt", "source", "su", "trap", "unset":
		f.opaque = true // these run text as code, or change what later commands mean
	}
	return nil
}

var messageOptions = []string{"-C", "-F", "-m", "--file", "--fixup", "--message", "--no-edit"}

var evaluated = regexp.MustCompile("(?s)\\[.*[$`=]|%[^a-zA-Z%]*[hjlLtz]*n")

// The scripts of sed that only print or substitute. Others can write files and run commands.
var (
	sedAddress    = `([0-9]+|\$|/[^/\\\[\n]*/)`
	sedRange      = sedAddress + `(,(` + sedAddress + `|\+[0-9]+))?`
	sedPrint      = regexp.MustCompile(`^` + sedRange + `[pdq](; ?` + sedRange + `[pdq])*$`)
	sedSubstitute = regexp.MustCompile(`^(` + sedRange + `)?s(/([^/\\\n]|\\[^\n])*){2}/[gIp0-9]*$`)
)

func (f *facts) sed(args []word) {
	inPlace, operands := false, []word(nil)
	for _, w := range args {
		switch {
		case !w.isOption():
			operands = append(operands, w)
			f.opaque = f.opaque || w.mayBecomeOption()
		case w.text == "-i":
			inPlace = true
		case w.text != "-n" && w.text != "-E" && w.text != "-r" && (w.text != "-e" || len(operands) > 0):
			f.opaque = true
		}
	}
	if len(operands) == 0 {
		return
	}
	script := operands[0]
	f.opaque = f.opaque || script.glob || !sedPrint.MatchString(script.text) && !sedSubstitute.MatchString(script.text)
	if inPlace {
		for _, w := range operands[1:] {
			f.writeWord(w)
		}
	}
}
