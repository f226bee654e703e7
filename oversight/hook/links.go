package hook

import (
	"os"
	"slices"

	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// readingTools change no file.
var readingTools = []string{"Read", "Glob", "Grep", "LS", "view_image"}

// links returns references for the symbolic links through which a call's paths leave its project. The
// policy cannot see them otherwise.
func (h *Hook) links(e *event, from origin.Origin) []string {
	if h.remote || from.Project == "" || slices.Contains(readingTools, e.Tool) {
		return nil
	}
	home, _ := os.UserHomeDir() // without one, "~" leads to no link
	paths := toolinput.NamedPaths(e.Tool, e.Input)
	for i, p := range paths {
		paths[i] = absolute(p, from.Directory, home)
	}
	return origin.LinkReferences(from.Project, paths)
}
