package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// inputs computes digests of everything that can change a test's result:
//
//   - its binary, its user and its environment
//   - the files in its test log
//   - what it may read before that log starts: its package's test data, the files that it declares
//     with lane.Reads, and every common file of the checkout that is not Go source
//   - if it can start programs: bin/creto, the Go source, and the test data of the packages that it links
//
// A file is common unless it is a test, test data or documentation. It reads each file once.
type inputs struct {
	root    string
	start   time.Time
	scratch []string // directories whose contents are not inputs
	graph   *importGraph

	common, private []string            // the checkout's files, from its root
	sourceDigest    string              // of the common Go files
	otherDigest     string              // of the other common files
	listed          map[string][]string // cached results of unlogged
	states          map[string]string   // cached results of state
}

// privateFiles matches the files that few tests can read, besides Go tests, testdata and Markdown.
var privateFiles = []string{"docs", "sdk/*/test", "sdk/*/tests", ".ci", ".github", "test/gate"}

// incidental matches the variables that differ between terminals, or that select the tests. They are
// inputs only if the test log has them.
var incidental = regexp.MustCompile(`^(_|SHLVL|OLDPWD|COLUMNS|LINES|WINDOWID|STY|INVOCATION_ID|` +
	`(TERM|TMUX|SSH|SUDO|XDG_SESSION|MAKE).*|MFLAGS|BASE|CHECKS|DIRS|JOBS|KEEP_GOING|LANES|RACE|RACE_SEED|RUN)$`)

// readInputs lists the checkout in the current directory.
func readInputs(out, goCache string) (*inputs, error) {
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	in := &inputs{root: root, start: time.Now(), listed: map[string][]string{}, states: map[string]string{}}
	time.Sleep(fileClockTick) // an edit from now on has a time after start
	// The packages in dist are built from the checkout, and only if a test that needs them runs.
	in.scratch = []string{os.TempDir(), "/tmp", "/var/tmp", "/dev", "/proc", "/run", "/sys", goCache, out, filepath.Join(root, "dist")}
	tree := os.DirFS(".")
	if in.graph, err = readImports(tree); err != nil {
		return nil, err
	}
	makefile, _ := os.ReadFile("Makefile") // without one, no file is pinned by it
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		output := slices.Contains([]string{".git", "bin", "demo-out", "dist"}, name)
		switch {
		case err != nil:
			return err
		case d.IsDir() && (output || d.Name() == "node_modules" || d.Name() == "__pycache__"):
			return fs.SkipDir
		case d.IsDir() || output:
		case isPrivate(name) && !pinsSoftware(name, string(makefile)):
			in.private = append(in.private, name)
		default:
			in.common = append(in.common, name)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, name := range in.private {
		in.state(filepath.Join(root, name)) // before a test can delete it
	}
	source, other := sha256.New(), sha256.New()
	for _, name := range in.common {
		sum := other
		if path.Ext(name) == ".go" {
			sum = source
		}
		fmt.Fprintln(sum, name, in.state(filepath.Join(root, name)))
	}
	in.sourceDigest = fmt.Sprintf("%x", source.Sum(nil))
	in.otherDigest = fmt.Sprintf("%x", other.Sum(nil))
	return in, nil
}

func isPrivate(file string) bool {
	return strings.HasSuffix(file, "_test.go") || path.Ext(file) == ".md" ||
		strings.Contains(file, "/testdata/") || matchAny(file, privateFiles)
}

// pinsSoftware reports whether a file decides what make installs for the tests.
func pinsSoftware(file, makefile string) bool {
	lockFiles := []string{"go.mod", "go.sum", "package.json", "package-lock.json"}
	return slices.Contains(lockFiles, path.Base(file)) || strings.Contains(file, "/testdata/") && strings.Contains(makefile, file)
}

// transient reports whether a path is in a scratch directory. The checkout may be inside one.
func (in *inputs) transient(name string) bool {
	return slices.ContainsFunc(in.scratch, func(dir string) bool {
		inCheckout := within(name, in.root) && within(in.root, dir)
		return within(name, dir) && !inCheckout
	})
}

func within(name, dir string) bool {
	return dir != "" && strings.HasPrefix(filepath.Clean(name)+string(filepath.Separator), filepath.Clean(dir)+string(filepath.Separator))
}

func startsPrograms(t test, used usage) bool { return lanes[t.lane].binary || used.StartsPrograms }

// digest returns a hash of the state of a test's inputs. env has the variables that the gate adds.
func (in *inputs) digest(t test, binary string, env []string, used usage) (string, error) {
	if !strings.HasPrefix(in.state(binary), "file ") {
		return "", fmt.Errorf("cannot read %s", binary)
	}
	sum := sha256.New()
	fmt.Fprintln(sum, t.key(), in.state(binary), os.Geteuid(), in.otherDigest)

	values := map[string]string{}
	for _, entry := range slices.Concat(os.Environ(), env) {
		name, value, _ := strings.Cut(entry, "=")
		if !incidental.MatchString(name) || slices.Contains(used.Variables, name) {
			values[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(sum, "%s=%q\n", name, values[name])
	}

	for _, name := range in.files(t, used) {
		fmt.Fprintln(sum, name, in.state(name))
	}
	for _, name := range used.Examined {
		if state := in.state(name); strings.HasPrefix(state, "directory ") {
			fmt.Fprintln(sum, name, "directory") // the test did not list it
		} else {
			fmt.Fprintln(sum, name, state)
		}
	}
	if startsPrograms(t, used) {
		fmt.Fprintln(sum, in.sourceDigest)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

// files returns the paths that a test opened or may have read, except the common ones.
func (in *inputs) files(t test, used usage) []string {
	files := slices.Concat(used.Opened, in.unlogged(t, startsPrograms(t, used)))
	if lanes[t.lane].binary {
		files = append(files, filepath.Join(in.root, "bin", "creto"))
	}
	if t.subtest == "" {
		return files
	}
	// The scripts of one process are independent of each other.
	return slices.DeleteFunc(files, func(name string) bool {
		sameDirectory := filepath.Dir(name) == filepath.Join(in.root, path.Dir(t.file))
		isScript := sameDirectory && path.Ext(t.file) == ".txt" && filepath.Ext(name) == ".txt"
		return isScript && filepath.Base(name) != path.Base(t.file)
	})
}

// unlogged returns the private files that a test may read outside its test log: before the log
// starts, or through other programs.
func (in *inputs) unlogged(t test, programs bool) []string {
	key := fmt.Sprint(t.dir, " ", t.file, " ", programs)
	if files, ok := in.listed[key]; ok {
		return files
	}
	packages := map[string]bool{t.dir: true}
	if programs {
		packages = in.graph.linkedByTests(t.dir)
	}
	var files []string
	for _, name := range in.private {
		owner, _, isData := strings.Cut(name, "/testdata/")
		if name == t.file || isData && packages[owner] || matchAny(name, t.inputs) {
			files = append(files, filepath.Join(in.root, name))
		}
	}
	in.listed[key] = files
	return files
}

// fileClockTick is more than a file's modification time can lag behind time.Now.
const fileClockTick = 20 * time.Millisecond

// edited reports whether an input of a process changed after the tests started. The process may
// then have read other contents than its digest describes.
func (in *inputs) edited(b batch, used usage) bool {
	names := map[string]bool{}
	for _, t := range b {
		for _, name := range in.files(t, used) {
			names[name] = true
		}
	}
	for _, name := range in.common {
		if startsPrograms(b[0], used) || path.Ext(name) != ".go" {
			names[name] = true
		}
	}
	for name := range names {
		info, err := os.Stat(name)
		if err == nil && info.ModTime().After(in.start) {
			return true
		}
	}
	return false
}

// state describes a file by its contents, and a directory by its entries.
func (in *inputs) state(name string) string {
	if _, ok := in.states[name]; !ok {
		state, err := readState(name)
		if err != nil {
			state = "error " + err.Error()
		}
		in.states[name] = state
	}
	return in.states[name]
}

func readState(name string) (string, error) {
	info, err := os.Stat(name)
	if err != nil {
		return "", err
	}
	if !info.IsDir() && !info.Mode().IsRegular() {
		return "special", nil // opening a pipe would block
	}
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if info.IsDir() {
		entries, err := f.Readdirnames(0)
		slices.Sort(entries)
		return fmt.Sprintf("directory %x", sha256.Sum256(fmt.Appendf(nil, "%q", entries))), err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return fmt.Sprintf("file %x %t", sum.Sum(nil), info.Mode()&0o100 != 0), err
}
