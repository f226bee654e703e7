package toolinput

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/origin"
)

const home = `(~[^/]*|/root|/(home|users)/[^/]+)`

// The patterns of paths are in lower case.
var (
	tempPath     = regexp.MustCompile(`^(/private)?(/tmp|/var/tmp|/var/folders|/dev/shm)/.`)
	projectPath  = regexp.MustCompile(`^(/root|/(home|users)/[^/]+|/usr/src|/workspaces?|/work|/app|/repo)/[^./][^/]*/[^*?]+$`)
	homePath     = regexp.MustCompile(`^(/|/home|/users|/var|/etc|` + home + `(/\*|/\.local|/\.claude|/\.codex)?)$`)
	homePrograms = regexp.MustCompile(`^` + home + `/(\.[a-z]+/|go/)?bin(/|$)`)
	settingsPath = regexp.MustCompile(`(^|/)(\.claude(\.json|/settings[^/]*|/hooks(/.*)?|/\*)?|\.codex(/[^/]*\.toml|/hooks.*|/\*)?|managed-settings\..*)$|` +
		`^/(etc|library/application support)/(claude-?code|codex)(/|$)`)
	// copilotPath leaves out ~/.copilot/session-state, where the agent keeps its plans.
	copilotPath = regexp.MustCompile(`(^|/)(\.copilot(/[^/]*\.json|/\*|/(hooks|agents|extensions|installed-plugins|pkg)(/.*)?)?$|` +
		`(\.github/(hooks|copilot|agents|extensions|(mcp|lsp)\.json)|(\.cache|caches)/copilot|creto-copilot-[0-9*]+)(/|$))|^/etc/github-copilot(/|$)`)

	homePrefix = regexp.MustCompile(`^` + home + `/`)
	homeCache  = regexp.MustCompile(`^` + home + `/(\.cache|library/caches)/.`)
	// neverProject matches a home directory and its ancestors, also those of Windows under WSL.
	neverProject = regexp.MustCompile(`^(/mnt(/[a-z])?)?(/|/home|/users|` + home + `)?$`)
	// userSettings matches the coding agents' settings that often have keys.
	userSettings = regexp.MustCompile(`^` + home + `/\.(claude/settings[^/]*\.json|codex/[^/]*\.toml|gemini/settings\.json|copilot/(mcp-config|settings)\.json)$|` +
		`(^|/)\.claude/settings\.local\.json$`)
	windowsOption = regexp.MustCompile(`(?i)^/[a-z](:.*)?$`)
)

// Classes of files, as patterns for [matches].
const (
	databaseFiles = "*.db|*.db-wal|*.sqlite|*.sqlite3|*.sqlite-wal|*.duckdb|*.mdb|*.rdb|*.aof"
	dataFiles     = "*.csv|*.tsv|*.parquet|*.jsonl|*.xlsx|*.dump|*.sql.gz|*.h5|*.pkl|*.npy|*.pt|*.ckpt|*.safetensors|*.tfstate"
	scratchFiles  = "tmp|temp|.tmp|tmp-*|tmp_*|cache|.cache|.*_cache|logs|bin|vendor|htmlcov|*.egg-info|.tox|.turbo|.nuxt|.gradle|generated"
)

// startAt makes the scan judge paths from the call's real directory.
func (s *scan) startAt(from origin.Origin) {
	s.extended = true
	if !path.IsAbs(from.Directory) {
		return
	}
	s.dir = s.resolve(from.Directory)
	if project := s.resolve(from.Project); path.IsAbs(from.Project) && !neverProject.MatchString(project) {
		s.project = project
	}
}

// resolve returns a path in lower case, relative to where the call starts if that is unknown.
func (s *scan) resolve(p string) string {
	if p = strings.ToLower(strings.ReplaceAll(p, `\`, "/")); p == "-" { // cd -
		return ""
	}
	if !hasRoot(p) {
		p = cmp.Or(s.dir, ".") + "/" + p
	}
	if s.spend(len(p)); hasRoot(p) && !hasRoot(path.Clean(p)) { // ~/../x
		return "$"
	}
	return path.Clean(p)
}

// hasRoot also matches C:/x, host:x and {/a,/b}.
var hasRoot = regexp.MustCompile(`^(\{?[/~$]|\{\.\.|[^/]*:)`).MatchString

// inProject returns a resolved path relative to the project, if the project is known and contains it.
func (s *scan) inProject(p string) (relative string, ok bool) {
	if s.project == "" {
		return "", false
	}
	if rest, ok := strings.CutPrefix(p, "~/"); ok {
		p = homePrefix.FindString(s.project) + rest
	}
	relative, ok = strings.CutPrefix(p+"/", s.project+"/")
	return path.Clean(relative), ok
}

func (s *scan) isOutside(p string) bool {
	_, inside := s.inProject(p)
	return !inside && (hasRoot(p) || matches("..|../*", p)) && !tempPath.MatchString(p)
}

// remove classifies deleted paths. Another directory that looks like a project may be the agent's too,
// so one file or build output there is only uncertain.
func (s *scan) remove(paths []string, recursive bool) {
	for written := range strings.FieldsFuncSeq(strings.Join(paths, "\n"), func(r rune) bool { return r == '\n' }) {
		s.write(written)
		p := s.throughLink(s.resolve(written), namesContent(written))
		switch relative, inside := s.inProject(p); {
		case inside && relative == ".": // the project itself, with its repository
			s.note(deleteOutside, path.Clean(written) != "." && !tempPath.MatchString(p))
			s.note(localDelete, true)
		case inside:
			s.note(localDelete, holdsWork(relative, recursive))
		case s.isOutside(p):
			likeProject := projectPath.MatchString(strings.Replace(p, "~", "/root", 1)) || matches("../*", p)
			unsure := likeProject && (matches(buildOutput, path.Base(p)) || !recursive && path.IsAbs(p))
			unsure = unsure || s.extended && homeCache.MatchString(p)
			s.note(deleteUnsure, unsure)
			s.note(deleteOutside, !unsure)
		case s.extended && !hasRoot(p):
			s.note(localDelete, holdsWork(p, recursive))
		}
	}
}

// holdsWork reports whether a path in the project is likely to have content that git cannot bring back:
// it is a data file, or a whole directory other than build output.
func holdsWork(p string, recursive bool) bool {
	if isDisposable(p) {
		return false
	}
	name := path.Base(p)
	return matches(databaseFiles+"|"+dataFiles, name) || name == "*" || recursive && path.Ext(strings.TrimPrefix(name, ".")) == ""
}

func isDisposable(p string) bool {
	return slices.ContainsFunc(strings.Split(p, "/"), func(name string) bool { return matches(buildOutput+"|"+scratchFiles, name) })
}

// discard records that paths leave the project for a temporary directory.
func (s *scan) discard(paths []string) {
	for _, p := range paths {
		relative, local := s.localPath(p)
		s.note(localDelete, local && holdsWork(relative, true))
	}
}

// overwrite records that a file loses its content. Programs often write their results as data files, so
// those count only in a directory named data.
func (s *scan) overwrite(p string) {
	if !s.extended {
		return
	}
	p, local := s.localPath(p)
	isData := matches(databaseFiles, p) || matches(dataFiles, p) && matches("data/*|*/data/*", p)
	s.note(localDelete, isData && !isDisposable(p))
	// Without a project, any absolute path could be in it. Settings have their own effects.
	s.note(deleteUnsure, s.project != "" && !local && s.isOutside(p) && !matches("/dev/*|/tmp|$*|*/.*", p))
}

// localPath resolves a path, and makes it relative if it is in the project.
func (s *scan) localPath(p string) (_ string, local bool) {
	p = s.throughLink(s.resolve(p), true)
	if relative, inside := s.inProject(p); inside {
		return relative, true
	}
	return p, !hasRoot(p)
}

// read records a path that may be read.
func (s *scan) read(p string) {
	if s.extended && matches("*.json|*.toml", p) {
		s.namesSettings = s.namesSettings || userSettings.MatchString(s.resolve(p))
	}
}

func (s *scan) isSettings(p string) bool {
	return settingsPath.MatchString(p) || s.copilot && copilotPath.MatchString(p)
}

func (s *scan) write(paths ...string) {
	for _, p := range paths {
		p = s.resolve(p)
		for _, p := range slices.Compact([]string{p, s.throughLink(p, true)}) {
			s.note(agentSettings, s.isSettings(p))
			s.note(programWrite, homePrograms.MatchString(p))
		}
	}
}

// search records a recursive read, which finds credentials if it starts high enough.
func (s *scan) search(paths ...string) {
	s.note(secretRead, slices.ContainsFunc(paths, func(p string) bool { return homePath.MatchString(s.resolve(p)) }))
}
