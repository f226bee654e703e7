// Package gitignore finds the files of a directory that git ignores. It asks git, so the user's global
// patterns count, and a tracked file is never ignored.
package gitignore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Find returns the ignored files and directories below dir, as relative paths with slashes. Outside
// a repository, and in a directory that is itself ignored, it applies the .gitignore files inside dir.
// It needs git only if dir has such a file or a repository.
func Find(ctx context.Context, dir string) (map[string]bool, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	ignored := map[string]bool{}
	noGit := addIgnored(ctx, ignored, dir, "")
	if noGit != nil && !errors.Is(noGit, exec.ErrNotFound) {
		return nil, noGit
	}
	err = filepath.WalkDir(dir, func(file string, entry fs.DirEntry, err error) error {
		name, _ := filepath.Rel(dir, file) // it is below dir
		switch name = filepath.ToSlash(name); {
		case err != nil:
			return err
		case noGit != nil && (entry.Name() == ".git" || entry.Name() == ".gitignore"):
			return fmt.Errorf("cannot tell which files %s ignores: %w", file, noGit)
		case !entry.IsDir() || name == ".":
			return nil
		case ignored[name] || entry.Name() == ".git":
			return filepath.SkipDir
		}
		if _, err := os.Lstat(filepath.Join(file, ".git")); err != nil {
			return nil
		}
		return addIgnored(ctx, ignored, file, name) // git does not look into a submodule or a nested repository
	})
	return ignored, err
}

// addIgnored adds what one repository ignores in dir, below a prefix.
func addIgnored(ctx context.Context, ignored map[string]bool, dir, prefix string) error {
	list := []string{"ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"}
	_, err := git(ctx, dir, "check-ignore", "--quiet", ".")
	exit, _ := errors.AsType[*exec.ExitError](err)
	switch isInRepository := exit != nil && exit.ExitCode() == 1; {
	case isInRepository:
	case err == nil || strings.Contains(err.Error(), "not a git repository"):
		empty, err := os.MkdirTemp("", "creto-ignore")
		if err != nil {
			return err
		}
		defer os.RemoveAll(empty)
		if _, err := git(ctx, empty, "init", "--quiet", "--bare", "--template="); err != nil {
			return err
		}
		list = append([]string{"--git-dir", empty, "--work-tree", "."}, list...)
	default:
		return err
	}
	names, err := git(ctx, dir, list...)
	for name := range strings.SplitSeq(names, "\x00") {
		if name != "" {
			ignored[path.Join(prefix, name)] = true
		}
	}
	return err
}

func git(ctx context.Context, dir string, args ...string) (string, error) {
	// The directory can be a run's download, whose configuration must not start a program.
	cmd := exec.CommandContext(ctx, "git", append([]string{"-c", "core.fsmonitor=false"}, args...)...)
	selectsRepository := func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == "GIT_DIR" || name == "GIT_WORK_TREE" || name == "GIT_INDEX_FILE" // as in a hook
	}
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(slices.DeleteFunc(os.Environ(), selectsRepository), "LC_ALL=C")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git in %s: %w %s", dir, err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return string(out), nil
}
