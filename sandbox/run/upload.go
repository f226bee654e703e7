package run

import (
	"bytes"
	"cmp"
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
	paths := append(added, splitAtNUL(changed)...)
	blobs, err := r.blobIDs(ctx, s, paths)
	if err != nil {
		return explainGit(err, "hash the uploaded files")
	}
	return s.Upload(ctx, runspec.UploadsFile, strings.NewReader(runspec.ListUploads(paths, blobs)), 0o644)
}

// blobIDs returns the IDs that some files would have in a commit. It stores no objects.
func (r *run) blobIDs(ctx context.Context, s *creto.Sandbox, paths []string) ([]string, error) {
	env := map[string]string{"GIT_INDEX_FILE": runspec.UploadsFile + "-index"}
	maps.Copy(env, r.Command.Env)
	var ids bytes.Buffer
	for _, c := range []creto.Command{
		{Args: []string{"git", "update-index", "--add", "--remove", "--info-only", "-z", "--stdin"}, Stdin: strings.NewReader(strings.Join(paths, "\x00") + "\x00")},
		{Args: []string{"git", "ls-files", "--stage", "-z"}, Stdout: &ids},
	} {
		c.Env, c.Stderr = env, r.GitOutput
		if code, err := s.Exec(ctx, c); err != nil || code != 0 {
			return nil, cmp.Or[error](err, gitFailure(code))
		}
	}
	var blobs []string
	for _, entry := range splitAtNUL(ids.String()) {
		if fields := strings.Fields(entry); len(fields) > 1 { // the mode comes first
			blobs = append(blobs, fields[1])
		}
	}
	return blobs, nil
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
