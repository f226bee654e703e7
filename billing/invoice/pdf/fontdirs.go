package pdf

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// systemFontDirs returns the directories where the platform installs fonts. Some may not exist.
func systemFontDirs() []string {
	var dirs []string
	add := func(base string, sub ...string) {
		if filepath.IsAbs(base) {
			dirs = append(dirs, filepath.Join(base, filepath.Join(sub...)))
		}
	}
	home, _ := os.UserHomeDir()
	switch runtime.GOOS {
	case "windows":
		add(os.Getenv("SystemRoot"), "Fonts")
		add(os.Getenv("LocalAppData"), "Microsoft", "Windows", "Fonts")
	case "darwin":
		add(home, "Library", "Fonts")
		add("/Library/Fonts")
		add("/System/Library/Fonts")
	default:
		add(cmp.Or(os.Getenv("XDG_DATA_HOME"), filepath.Join(home, ".local", "share")), "fonts")
		add(home, ".fonts")
		for _, dir := range filepath.SplitList(os.Getenv("XDG_DATA_DIRS") + ":/usr/local/share:/usr/share") {
			add(dir, "fonts")
		}
	}
	return dirs
}

// findFonts lists the font files below dirs, best first. It skips what it cannot read.
func findFonts(dirs []string) []string {
	var files []string
	for _, dir := range dirs {
		// The trailing separator makes WalkDir follow a directory that is a symbolic link.
		_ = filepath.WalkDir(dir+string(filepath.Separator), func(path string, _ fs.DirEntry, err error) error {
			name := strings.ToLower(filepath.Base(path))
			// Last Resort fonts map every character to a placeholder.
			if err != nil || strings.HasPrefix(name, "lastresort") ||
				!slices.Contains([]string{".ttf", ".otf", ".ttc", ".otc"}, filepath.Ext(name)) {
				return nil
			}
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
				files = append(files, path)
			}
			return nil
		})
	}
	slices.SortFunc(files, func(a, b string) int { return cmp.Or(fontRank(a)-fontRank(b), strings.Compare(a, b)) })
	return slices.Compact(files)
}

// preferredFonts are prefixes of the file names of sans-serif fonts with wide coverage.
var preferredFonts = []string{"notosans-", "dejavusans.", "notosanscjk", "notosans", "segoeui.", "arial.", "arial unicode"}

// unusualStyles mark the file names of fonts that suit body text less well.
var unusualStyles = []string{"bold", "black", "medium", "light", "thin", "italic", "oblique", "condensed", "mono"}

// fontRank orders fonts by file name, so that choosing one does not require opening all.
func fontRank(path string) int {
	name := strings.ToLower(filepath.Base(path))
	rank := slices.IndexFunc(preferredFonts, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	if rank < 0 {
		rank = len(preferredFonts)
	}
	if slices.ContainsFunc(unusualStyles, func(style string) bool { return strings.Contains(name, style) }) {
		rank += len(preferredFonts) + 1
	}
	return rank
}
