// Package toolinput describes the input of a coding agent's tool to policies, as context.parsed: the
// programs that a shell command runs, their options, and the files that a call writes.
//
// Cedar cannot iterate, so each fact is a set that a rule compares with a list. The package reads only
// the input and its origin. It cannot see what a script, an alias or a configuration file does.
package toolinput

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/origin"
)

// maxEntries limits each set.
const maxEntries = 4096

type set map[string]bool

// facts are what is known about one call.
type facts struct {
	opaque     bool // the call can do more than the sets say
	unreadable bool // the input has a syntax error or exceeds a limit, so the sets mean nothing

	programs, commands, flags set
	names, writes, writeNames set

	inProjectRoot bool   // a path matched projectRoot, so ".." may lead to protected files
	root          string // where the call may go with its first command, if that matches changeToRoot
	scan          *scan
}

func newFacts() *facts {
	return &facts{programs: set{}, commands: set{}, flags: set{}, names: set{}, writes: set{}, writeNames: set{}, scan: newScan()}
}

// A Description is the content of context.parsed.
type Description struct {
	// Understood is true if the sets list everything that the input itself does.
	Understood bool
	// Sets has the sorted entries of each of [SetNames]. It is nil if the input has a syntax error or
	// exceeds a limit. A policy then cannot read the sets.
	Sets map[string][]string
	// Effects are the sorted kinds of risk that the input appears to have. A policy can always read them.
	Effects []string
	// Origin has the members that say where the call runs. It is nil below level.CallOrigins.
	Origin map[string]string
}

// SetNames returns the members of context.parsed other than understood, effects and the origin.
func SetNames() []string { return slices.Sorted(maps.Keys(newFacts().sets())) }

func (f *facts) sets() map[string]set {
	return map[string]set{"programs": f.programs, "commands": f.commands, "flags": f.flags, "names": f.names, "writes": f.writes, "write_names": f.writeNames}
}

// Describe describes the input of a tool.* or mcp.* action.
func Describe(req *authz.Request) Description {
	arguments := cmp.Or(req.Arguments, new(authz.Arguments))
	active := cmp.Or(arguments.Level, level.Supported)
	var d Description
	var from origin.Origin
	if active >= level.CallOrigins {
		from = origin.Decode(arguments.References)
		d.Origin = from.Fields()
	}
	f := describe(strings.TrimPrefix(req.Action, "tool."), active, from, func(name string) (string, bool) {
		v, _ := req.Lookup(name)
		s, ok := v.(string)
		return s, ok
	}, origin.DecodeLinks(arguments.References)...)
	d.Effects = slices.Sorted(maps.Keys(f.scan.effects))
	if f.unreadable {
		return d
	}
	d.Understood = !f.opaque
	d.Sets = make(map[string][]string)
	for name, s := range f.sets() {
		d.Sets[name] = slices.AppendSeq(make([]string, 0, len(s)), maps.Keys(s))
		slices.Sort(d.Sets[name])
	}
	return d
}

// Parse returns context.parsed for a tool.* action. It has the type of oversight.Config.ParseTool.
func Parse(req *authz.Request) (authz.Value, bool) {
	parsed, _ := ParseWithout(req, nil)
	return parsed, true
}

// ParseWithout is Parse without some entries of the commands. It has the type of
// oversight.Config.ParseToolWithout.
func ParseWithout(req *authz.Request, commands []string) (parsed authz.Value, removed []string) {
	d := Describe(req)
	for _, c := range commands {
		if i, ok := slices.BinarySearch(d.Sets["commands"], c); ok {
			d.Sets["commands"], removed = slices.Delete(d.Sets["commands"], i, i+1), append(removed, c)
		}
	}
	members := map[string]authz.Value{"understood": authz.Bool(d.Understood), "effects": stringSet(d.Effects)}
	for _, name := range SetNames() {
		members[name] = authz.Unreadable()
	}
	for name, entries := range d.Sets {
		members[name] = stringSet(entries)
	}
	for name, value := range d.Origin {
		members[name] = authz.String(value)
	}
	return authz.Record(members), removed
}

func stringSet(entries []string) authz.Value {
	values := make([]authz.Value, len(entries))
	for i, entry := range entries {
		values[i] = authz.String(entry)
	}
	return authz.Set(values...)
}

func describe(tool string, active uint32, from origin.Origin, argument func(name string) (string, bool), links ...origin.Link) *facts {
	f := factsAt(active, from)
	if f.scan.losesFiles {
		f.scan.links = links
	}
	if active >= level.CallOrigins {
		f.scan.tool(tool, argument)
	}
	switch tool {
	case "Edit", "MultiEdit", "Write", "NotebookEdit":
		f.paths(f.write, argument, "file_path", "notebook_path")
		f.opaque = len(f.writes) == 0
		if p, ok := argument("file_path"); ok && tool == "Write" && (matches(databaseFiles, p) || f.scan.leavesByLink(p)) {
			f.scan.overwrite(p)
		}
	case "Read", "Glob", "Grep", "LS", "view_image":
		f.paths(f.mention, argument, "file_path", "path", "glob")
		if dir, ok := argument("path"); ok && tool == "Grep" {
			f.scan.search(dir)
		}
	case "apply_patch":
		patch, _ := argument("command")
		f.patch(patch)
	default:
		command, ok := argument("command")
		if f.opaque = !ok || tool == "PowerShell"; ok {
			f.script(command, 0)
			f.scan.script(command)
		}
	}
	f.scan.finish(f)
	if f.scan.readsAPIs && f.scan.effects[exceedsLimit] { // a costly request must not hide the commands after it
		maps.Copy(f.scan.effects, describe(tool, level.V7, from, argument).scan.effects)
	}
	if f.root != "" && !f.opaque {
		command, _ := argument("command")
		f.checkRoot(command, factsAt(active, from))
	}
	return f
}

// factsAt returns the empty facts of a call from an origin, at a feature level.
func factsAt(active uint32, from origin.Origin) *facts {
	f := newFacts()
	f.scan.copilot = active >= level.CopilotFiles
	f.scan.readsAPIs = active >= level.APICalls
	f.scan.properties = active >= level.RepositoryProperties
	f.scan.packages = active >= level.PackageRunners
	f.scan.losesFiles = active >= level.LostFiles
	if active >= level.CallOrigins {
		f.scan.startAt(from)
	}
	return f
}

func (f *facts) paths(record func(string), argument func(string) (string, bool), names ...string) {
	for _, name := range names {
		if p, ok := argument(name); ok {
			record(p)
		}
	}
}

// patch records the files of a patch in the format of Codex's apply_patch.
func (f *facts) patch(text string) {
	for name, deleted := range patchedFiles(text) {
		if f.write(name); deleted {
			f.scan.remove([]string{name}, false)
		}
	}
	f.opaque = len(f.writes) == 0
}

// patchedFiles yields the files of a patch, and whether it deletes each.
func patchedFiles(text string) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		for line := range strings.Lines(text) {
			for _, header := range []string{"*** Add File:", "*** Update File:", "*** Delete File:", "*** Move to:"} {
				if name, ok := strings.CutPrefix(strings.TrimSpace(line), header); ok && !yield(strings.TrimSpace(name), header == "*** Delete File:") {
					return
				}
			}
		}
	}
}

func (f *facts) add(s set, entry string) {
	if len(s) == maxEntries && !s[entry] {
		f.unreadable = true
		return
	}
	s[entry] = true
}

// mention records text that may be a path.
func (f *facts) mention(p string) {
	f.addNames(f.names, p)
	f.scan.read(p)
}

// changeDirectory records a change of directory. Later writes are relative to it, also those of later calls.
func (f *facts) changeDirectory(dir string) {
	f.mention(dir)
	dir = path.Clean(dir)
	f.opaque = f.opaque || dir == "/" // "etc" would then mean "/etc"
	f.addNames(f.writeNames, projectRoot.ReplaceAllString(dir, "$1$2"))
	if f.inProjectRoot = f.inProjectRoot || projectRoot.MatchString(dir); f.inProjectRoot && f.writeNames[".."] {
		f.opaque = true
	}
}

// projectRoot matches the protected directories that hold projects: Claude Code's worktrees, and /usr/src.
var projectRoot = regexp.MustCompile(`(^|/)\.claude/worktrees/|^/usr(/src/)`)

func (f *facts) write(p string) {
	f.add(f.writes, path.Clean(p))
	f.scan.write(p)
	f.changeDirectory(p)
}

// addNames adds the elements of a path, in lower case because some file systems ignore case. A
// directory that is, or may be, directly below the root is also added with its slash, as "/etc".
func (f *facts) addNames(s set, p string) {
	p = path.Clean(strings.ToLower(strings.ReplaceAll(p, `\`, "/")))
	previous := "."
	for name := range strings.SplitSeq(p, "/") {
		if name != "" {
			f.add(s, name)
		}
		if name != ".." && (previous == "" || previous == "..") {
			f.add(s, "/"+name)
		}
		previous = name
	}
}
