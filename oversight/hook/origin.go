package hook

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/toolinput"
)

var (
	runsGit = regexp.MustCompile(`\b(git|gh|glab)\b`)
	// onlyPushes matches a command that does the same in every directory of a working tree.
	onlyPushes = regexp.MustCompile(`^git push( [\w:=+@-][\w:=+@./-]*)*$`)
)

// locate returns where a call runs, and what of that a repeat must share to use the call's approval.
// That is what the approver relies on: the repository, the branch of a command that runs git, and the
// directory of any command but a push.
func (h *Hook) locate(ctx context.Context, e *event) (from origin.Origin, place string) {
	client := descriptors[h.Client]
	from = origin.Origin{Client: string(h.Client), Version: cmp.Or(h.Version, client.version(h, e))}
	if !filepath.IsAbs(e.Dir) {
		return from, ""
	}
	from.Directory = filepath.Clean(e.Dir)
	if h.remote {
		from.Project = from.Directory
		return from, ""
	}
	home, _ := os.UserHomeDir() // without one, only the policy's own patterns exclude it
	from.Project = findProject(from.Directory, cmp.Or(h.getenv(client.projectVariable), h.StartDir), home)

	command := e.command()
	target, known := toolinput.TargetOf(command)
	if !known {
		return from, from.Directory
	}
	checkout := origin.FindCheckout(absolute(target.Dir, from.Directory, home))
	if target.Pushes {
		from.Repository = checkout.PushRepository(ctx, target.Remote)
	} else {
		from.Repository = checkout.Repository()
	}
	if !target.SwitchesBranch {
		from.Branch = checkout.Branch()
	}
	place = cmp.Or(from.Repository, checkout.Root, from.Directory)
	if runsGit.MatchString(command) {
		place += " " + from.Branch
	}
	if command != "" && !onlyPushes.MatchString(command) {
		place += " " + from.Directory
	}
	return from, place
}

// findProject returns the working tree that contains a call's directory, or else the directory in which
// its session started. A home directory and its ancestors are never a project.
func findProject(dir, startDir, home string) string {
	if !filepath.IsAbs(startDir) {
		startDir = dir
	}
	candidates := []string{origin.FindCheckout(startDir).Root, filepath.Clean(startDir)}
	for _, root := range append(candidates, origin.FindCheckout(dir).Root) {
		if root != "" && contains(root, dir) && !contains(root, home) {
			return root
		}
	}
	for _, root := range candidates { // the call has left the project
		if root != "" && !contains(root, home) {
			return root
		}
	}
	return ""
}

func contains(parent, dir string) bool {
	return strings.HasPrefix(dir+"/", strings.TrimSuffix(parent, "/")+"/")
}

// absolute resolves a directory as the shell does.
func absolute(dir, current, home string) string {
	if rest, ok := strings.CutPrefix(dir+"/", "~/"); ok {
		return filepath.Join(home, rest)
	}
	if filepath.IsAbs(dir) {
		return filepath.Clean(dir)
	}
	return filepath.Join(current, dir)
}
