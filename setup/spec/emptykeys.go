package spec

import (
	"errors"
	"slices"
	"strings"
)

// copiedSections go into the nodes' own files, where "" can be a real value.
var copiedSections = []string{"node.", "providers[", "mcp_servers["}

// checkEmptyKeys refuses every key without a value. That is usually an unfinished edit, and would
// count as a removed key, which can end a budget, a safeguard or the backups.
func (f *File) checkEmptyKeys() error {
	var errs []error
	for _, key := range f.doc.EmptyPaths() {
		isCopied := slices.ContainsFunc(copiedSections, func(section string) bool { return strings.HasPrefix(key, section) })
		if !isCopied || f.doc.IsNull(key) {
			errs = append(errs, f.ErrorAt(key, "give this key a value, or remove it"))
		}
	}
	return errors.Join(errs...)
}
