package githook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// A push under "env -i" or sudo has neither the hook nor the trace, but git still logs the update of its
// remote-tracking ref. The sessions of a user mark the updates that they know, and the rest are found here.

const (
	maxReflog = 16 << 20
	// markLifetime is how long a mark explains an update. It exceeds the longest tool call.
	markLifetime = 24 * time.Hour
	// loggedPrefix starts the name of a trace that is derived from a reflog.
	loggedPrefix = untracedPrefix + "logged-"
)

// A loggedPush is an entry "update by push" in the reflog of a remote-tracking ref.
type loggedPush struct {
	name     string // REMOTE/BRANCH
	old, new string
	email    string    // of the identity that git had, in angle brackets
	time     time.Time // in whole seconds, unless it is the ref's last entry
}

// isLogged reports whether a trace is derived from a reflog.
func (t *Trace) isLogged() bool { return strings.HasPrefix(t.file, loggedPrefix) }

// findCommonDir returns the git directory that a working tree shares with the repository's others, or "".
func findCommonDir(worktree string) string {
	if worktree == "" {
		return ""
	}
	dir := filepath.Join(worktree, ".git")
	if info, err := os.Stat(dir); err != nil || info.IsDir() {
		return dir
	}
	dir = followGitFile(dir, "gitdir: ")
	return followGitFile(filepath.Join(dir, "commondir"), "")
}

// followGitFile returns the path in a file, or else the file's own directory.
func followGitFile(file, prefix string) string {
	text, _ := boundedfile.Read(file, maxReflog) // a submodule has no commondir
	path := strings.TrimPrefix(strings.TrimSpace(string(text)), prefix)
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(file), path)
}

// loggedPushes returns a repository's pushes since a time. It starts no program and reads only the
// directories of refs, unless one has changed.
func loggedPushes(ctx context.Context, commonDir string, since time.Time) (pushes []loggedPush) {
	if commonDir == "" {
		return nil
	}
	if info, err := os.Stat(filepath.Join(commonDir, "reftable", "tables.list")); err == nil && !info.ModTime().Before(since) {
		return askReflogs(ctx, commonDir, since, info.ModTime())
	}
	changed := func(entry fs.DirEntry) bool {
		info, err := entry.Info()
		return err == nil && !info.ModTime().Before(since)
	}
	var walk func(dir string, dirChanged bool)
	walk = func(dir string, dirChanged bool) {
		entries, _ := os.ReadDir(filepath.Join(commonDir, "refs", "remotes", dir)) // there can be no remote
		for _, entry := range entries {
			switch {
			case entry.IsDir():
				walk(dir+entry.Name()+"/", changed(entry))
			case dirChanged && changed(entry):
				pushes = append(pushes, readReflog(commonDir, dir+entry.Name(), since)...)
			}
		}
	}
	walk("", false)
	return pushes
}

// readReflog reads the log of a ref that has changed since a time. Entries have whole seconds, so of those in
// the first second only the last one is known to be new.
func readReflog(commonDir, name string, since time.Time) (pushes []loggedPush) {
	file := filepath.Join(commonDir, "logs", "refs", "remotes", name)
	data, _ := boundedfile.Read(file, maxReflog) // a bare repository has none
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	for i, line := range lines {
		entry, isPush := strings.CutSuffix(line, "\tupdate by push")
		f := strings.Fields(entry) // OLD NEW NAME... SECONDS ZONE
		if !isPush || len(f) < 4 || !objectID.MatchString(f[0]) || !objectID.MatchString(f[1]) {
			continue
		}
		seconds, _ := strconv.ParseInt(f[len(f)-2], 10, 64) // anything else is old
		if seconds > since.Unix() || seconds == since.Unix() && i == len(lines)-1 {
			p := loggedPush{name, f[0], f[1], f[len(f)-3], time.Unix(seconds, 0)}
			if info, err := os.Stat(file); err == nil && i == len(lines)-1 {
				p.refineTime(info.ModTime())
			}
			pushes = append(pushes, p)
		}
	}
	return pushes
}

// refineTime takes the time from the file that has the entry, unless that has changed again.
func (p *loggedPush) refineTime(written time.Time) {
	if written.Sub(p.time).Abs() < 2*time.Second {
		p.time = written
	}
}

// askReflogs is readReflog for all remote-tracking refs of a repository that stores them in a reftable, which
// last changed at written.
func askReflogs(ctx context.Context, commonDir string, since, written time.Time) (pushes []loggedPush) {
	r, gitDir := repository{ctx, commonDir}, "--git-dir="+commonDir
	log, _ := r.git(gitDir, "log", "--walk-reflogs", "--remotes", "--no-show-signature", "--date=unix", "--format=%gD %H <%ge> %gs")
	entries := map[string]int{} // the newest comes first
	for line := range strings.Lines(log) {
		f := strings.SplitN(strings.TrimSpace(line), " ", 4) // REF@{SECONDS} NEW EMAIL MESSAGE
		ref, date, _ := strings.Cut(f[0], "@{")
		name := strings.TrimPrefix(ref, "refs/remotes/")
		entries[name]++
		seconds, _ := strconv.ParseInt(strings.TrimSuffix(date, "}"), 10, 64) // anything else is old
		if len(f) < 4 || f[3] != "update by push" || seconds < since.Unix() || seconds == since.Unix() && entries[name] > 1 {
			continue
		}
		old, _ := r.git(gitDir, "rev-parse", "--verify", "--quiet", fmt.Sprintf("refs/remotes/%s@{%d}", name, entries[name]))
		p := loggedPush{name, cmp.Or(old, strings.Repeat("0", len(f[1]))), f[1], f[2], time.Unix(seconds, 0)}
		if entries[name] == 1 {
			p.refineTime(written)
		}
		pushes = append(pushes, p)
	}
	slices.Reverse(pushes)
	return pushes
}

func sharedMarksDir(stateDir string) string { return filepath.Join(stateDir, "git-pushes") }

// markFiles returns the marks of an update for all sessions, and for this one. Git's hook can write only
// the second from within a client's sandbox.
func (s Session) markFiles(stateDir string, p loggedPush) []string {
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(p.name+" "+p.old+" "+p.new)))
	return []string{filepath.Join(sharedMarksDir(stateDir), digest), s.path("pushes", digest)}
}

// mark ignores errors. At worst, a push is recorded as not observed.
func (s Session) mark(stateDir string, p loggedPush) {
	for _, file := range s.markFiles(stateDir, p) {
		_ = os.WriteFile(file, []byte("\n"), 0o600)
	}
}

func (s Session) isMarked(stateDir string, p loggedPush) bool {
	return slices.ContainsFunc(s.markFiles(stateDir, p), func(file string) bool {
		info, err := os.Stat(file)
		return err == nil && time.Since(info.ModTime()) < markLifetime
	})
}

// MarkUpdates keeps FindLoggedPushes, in any session, from finding a push that the hook has let through
// in dir. The reflog will have the old commit of the last fetch, which can also be one that runs meanwhile.
func (s Session) MarkUpdates(ctx context.Context, stateDir, dir string, p *Push) {
	for _, u := range p.Updates {
		if branch, ok := strings.CutPrefix(u.Ref, "refs/heads/"); ok {
			name := p.Remote + "/" + branch
			fetched := cmp.Or(repository{ctx, dir}.objectID("refs/remotes/"+name), strings.Repeat("0", len(u.New)))
			s.mark(stateDir, loggedPush{name: name, old: fetched, new: u.New})
			s.mark(stateDir, loggedPush{name: name, old: u.Old, new: u.New})
		}
	}
}

// MarkUpdates does the same for a push that only the trace shows.
func (t *Trace) MarkUpdates(ctx context.Context, stateDir string) {
	if t.Seen || t.localHost && !t.remoteHost {
		return
	}
	for _, p := range t.loggedUpdates(ctx) {
		t.session.mark(stateDir, p)
	}
}

// loggedUpdates returns each ref's last entry from while the push ran, because the trace names no refs.
func (t *Trace) loggedUpdates(ctx context.Context) (updates []loggedPush) {
	if !filepath.IsAbs(t.Dir) {
		return nil
	}
	const tick = 10 * time.Millisecond // by which the time of a file can lag
	for _, p := range loggedPushes(ctx, findCommonDir(t.Dir), t.Started.Add(-tick)) {
		if !p.time.After(t.lastWrite) && strings.HasPrefix(p.name, t.Remote()) {
			updates = append(slices.DeleteFunc(updates, func(earlier loggedPush) bool { return earlier.name == p.name }), p)
		}
	}
	return updates
}

// FindLoggedPushes looks for pushes since the start of a shell command that no session knows, in the session's
// projects and in the repositories of dirs. It reports whether it found any push to a host. Each of them can be
// destructive, because the ref can have moved since the last fetch.
//
// It leaves a trace for EndedPushes of each one that is known to be destructive, unless nothing suggests that the
// command made it: the owner's push from another terminal has no session's variables either.
func (s Session) FindLoggedPushes(ctx context.Context, stateDir, command string, since time.Time, dirs ...string) (found bool, failures error) {
	var searched []string
	for _, dir := range append(dirs, s.projects()...) {
		root := origin.FindCheckout(dir).Root
		commonDir := findCommonDir(root)
		if slices.Contains(searched, commonDir) {
			continue
		}
		searched = append(searched, commonDir)
		for _, p := range loggedPushes(ctx, commonDir, since) {
			if s.isMarked(stateDir, p) {
				continue
			}
			r := repository{ctx, root}
			toHost, err := s.traceLoggedPush(r, p, clearsVariables(command, dirs) || r.isOtherIdentity(p.email))
			if found, failures = found || toHost, errors.Join(failures, err); err == nil {
				s.mark(stateDir, p)
			}
		}
	}
	return found, failures
}

// isOtherIdentity reports whether an address differs from the owner's, as it does if git ran without their home
// directory.
func (r repository) isOtherIdentity(email string) bool {
	owner, known := r.git("var", "GIT_COMMITTER_IDENT")
	return known && !strings.Contains(owner, email)
}

// traceLoggedPush writes the trace of the command that makes a push, if the push is the agent's and destructive.
func (s Session) traceLoggedPush(r repository, logged loggedPush, byAgent bool) (toHost bool, _ error) {
	names, _ := r.git("remote")
	p, ref := new(Push), ""
	for _, name := range strings.Fields(names) {
		if branch, ok := strings.CutPrefix(logged.name, name+"/"); ok && len(name) > len(p.Remote) {
			p.Remote, ref = name, "refs/heads/"+branch
		}
	}
	urls, ok := r.git("remote", "get-url", "--push", "--all", "--", p.Remote)
	if !ok {
		return true, nil // nothing tells where it went
	}
	if !s.hasHost(r, urls) {
		return false, nil
	}
	if r.describe(p, []runspec.Update{{Ref: ref, Old: logged.old, New: logged.new}}); !byAgent || !p.Destructive() {
		return true, nil
	}
	text := "dir " + r.dir + "\narg " + strings.Join(p.words(), "\narg ") + "\n"
	name := fmt.Sprintf("%s%x", loggedPrefix, sha256.Sum256([]byte(text)))
	if err := maybe.WriteFile(s.path(name), []byte(text), 0o600); err != nil {
		return true, err
	}
	_ = os.Chtimes(s.path(name), time.Time{}, logged.time) // like a real trace, it ends with its push
	return true, os.Rename(s.path(name), s.path("trace", name))
}

// hasHost reports whether any line is the URL of a real host.
func (s Session) hasHost(r repository, urls string) bool {
	return slices.ContainsFunc(strings.Split(urls, "\n"), func(url string) bool { return !isLocal(url) && !s.IsTestServer(r.ctx, r.dir, url) })
}
