package run

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

// uploadDir copies the directory of --upload. With --repo, the clone keeps its own history.
func (r *run) uploadDir(ctx context.Context, s *creto.Sandbox) error {
	if len(r.NotUploaded) > 0 {
		r.infof("creto: the upload leaves out what git ignores: %s", nameSome(slices.Sorted(maps.Keys(r.NotUploaded))))
	}
	exclude := func(name string) bool { return r.NotUploaded[name] || r.Repo != "" && path.Base(name) == ".git" }
	if err := s.UploadDir(ctx, r.Upload, r.Options.Dir, creto.UploadDirOptions{Skipped: r.Skipped, Exclude: exclude}); err != nil {
		return fmt.Errorf("upload %s: %w", r.Upload, err)
	}
	if r.Repo == "" {
		return nil
	}
	return r.markUploads(ctx, s)
}

// markUploads keeps the uploaded files out of commits, and lists them for the node's check of each push.
func (r *run) markUploads(ctx context.Context, s *creto.Sandbox) error {
	changed, err := r.git(ctx, s, "git", "diff", "--name-only", "-z", "--no-renames", "--ignore-submodules=untracked")
	if err != nil {
		return explainGit(err, "compare the upload with the clone")
	}
	if changed != "" && r.Delivers() { // the agent's changes to them could not be told from the upload's
		return setupError(fmt.Errorf("--upload changes tracked files, which the run would publish: %s", nameSome(splitAtNUL(changed))),
			"push those changes to a branch and pass it as --base, or upload only new files")
	}
	others, err := r.git(ctx, s, "git", "ls-files", "--others", "--exclude-standard", "-z")
	if err != nil {
		return explainGit(err, "list the uploaded files")
	}
	added := splitAtNUL(others)
	if changed == "" && len(added) == 0 {
		return nil
	}
	if err := s.Upload(ctx, ".git/info/exclude", strings.NewReader(excludePatterns(added)), 0o644); err != nil {
		return err
	}
	return s.Upload(ctx, runspec.UploadsFile, strings.NewReader(runspec.ListUploads(append(added, splitAtNUL(changed)...))), 0o644)
}

// excludePatterns returns the lines of a gitignore file that match these paths.
func excludePatterns(paths []string) string {
	escape := strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `, "\n", "?", "\r", "?")
	var lines strings.Builder
	for _, path := range paths {
		lines.WriteString("/" + escape.Replace(path) + "\n")
	}
	return lines.String()
}

func splitAtNUL(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == 0 })
}

func nameSome(paths []string) string {
	const maxShown = 5
	text := strings.Join(paths[:min(len(paths), maxShown)], ", ")
	if len(paths) > maxShown {
		text += fmt.Sprintf(" and %d more", len(paths)-maxShown)
	}
	return text
}
