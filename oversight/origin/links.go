package origin

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"
)

// Link is a symbolic link in a project whose target is outside it. Both paths are absolute.
type Link struct{ Path, Target string }

const (
	linkPrefix    = "link:"
	linkSeparator = " -> "
	maxLinks      = 8 // of one call
)

// LinkReferences returns memory references for the links through which some paths leave a project.
func LinkReferences(project string, paths []string) (references []string) {
	for _, p := range paths {
		link, found := findLink(project, p)
		if !found {
			continue
		}
		reference := strings.ToValidUTF8(linkPrefix+link.Path+linkSeparator+link.Target, string(utf8.RuneError))
		if len(reference) > maxReference { // an unknown target counts as outside
			reference = strings.ToValidUTF8(linkPrefix+link.Path+linkSeparator+"$", string(utf8.RuneError))
		}
		if len(reference) <= maxReference && len(references) < maxLinks && !slices.Contains(references, reference) {
			references = append(references, reference)
		}
	}
	return references
}

// findLink returns the first element of a path that is a link out of the project.
func findLink(project, path string) (_ Link, found bool) {
	rest, inside := strings.CutPrefix(filepath.Clean(path), project+string(filepath.Separator))
	if project == "" || !inside {
		return Link{}, false
	}
	path = project
	for name := range strings.SplitSeq(rest, string(filepath.Separator)) {
		path = filepath.Join(path, name)
		info, err := os.Lstat(path)
		if err != nil {
			break
		}
		if info.Mode()&os.ModeSymlink == 0 {
			continue
		}
		target, err := filepath.EvalSymlinks(path)
		root, rootErr := filepath.EvalSymlinks(project)
		if err != nil || rootErr != nil {
			break
		}
		if relative, err := filepath.Rel(root, target); err != nil || !filepath.IsLocal(relative) {
			return Link{path, target}, true
		}
	}
	return Link{}, false
}

// DecodeLinks returns the links in the addendum that has a request's memory references.
func DecodeLinks(addendum []byte) (links []Link) {
	var references []string
	if !bytes.Contains(addendum, []byte(linkPrefix)) || json.Unmarshal(addendum, &references) != nil {
		return nil
	}
	for _, r := range references {
		if rest, isLink := strings.CutPrefix(r, linkPrefix); isLink {
			if path, target, ok := strings.Cut(rest, linkSeparator); ok {
				links = append(links, Link{path, target})
			}
		}
	}
	return links
}
