package delivery

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/lane"
)

// The flags of a run.
const (
	noDelivery  = "no delivery"
	waits       = "--wait"
	pullRequest = "--pull-request"
)

// A sequence is one run. It uses real git, without a sandbox.
type sequence struct {
	flag, fault string
	lfs         bool
	steps       []step
	ending      string
	savedAfter  int // the number of steps before a periodic save; 0 means none
	exposure
}

func generate(seed uint64) sequence {
	random := rand.New(rand.NewPCG(seed, 100))
	var names []string
	for _, a := range actions {
		names = append(names, slices.Repeat([]string{a.name}, a.weight)...)
	}
	q := sequence{flag: []string{noDelivery, waits, pullRequest, pullRequest, pullRequest}[seed%5], fault: faults[seed%uint64(len(faults))]}
	q.lfs = q.fault == noLFS || random.IntN(8) == 0
	for range 2 + random.IntN(8) {
		q.steps = append(q.steps, step{names[random.IntN(len(names))], random.IntN(12)})
	}
	q.exposure = generateExposure(seed)
	return q
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A world is a host, a colleague's clone, and the directory that stands for the sandbox.
type world struct {
	ctx             context.Context
	host            *modelHost
	home, colleague string
	lfs             bool
	sources         []string // the private repositories that the program has read
}

const fillHost = `git init -q --bare -b main app.git; git init -q --bare -b main lib.git
git init -q -b main first; git -C first commit -qm First --allow-empty; git -C first push -q ../lib.git main
git clone -q app.git colleague; cd colleague; git submodule -q add $URL/lib.git
echo base >settings
if $LFS; then echo '*.bin filter=lfs diff=lfs merge=lfs -text' >.gitattributes; fi
git add .; git commit -qm First; git push -q origin main
git checkout -qb colleague; echo x >unfinished; git add .; git commit -qm Unfinished --date=2020-01-01; git push -q origin colleague; git checkout -q main`

func (w *world) command(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	cmd.Env = append(githost.Env(), "HOME="+w.home, "URL="+w.host.URL, fmt.Sprint("LFS=", w.lfs))
	return cmd
}

func (w *world) try(dir, text string) bool {
	return w.command(w.ctx, dir, "sh", "-ec", text).Run() == nil
}

func (w *world) sh(dir, text string) string {
	out, err := w.command(w.ctx, dir, "sh", "-ec", text).Output()
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %s", text, e.Stderr)
	}
	return strings.TrimSpace(string(must(out, err)))
}

// Exec and the methods after it implement Sandbox and Actions.
func (w *world) Exec(ctx context.Context, c guest.Command) (int, error) {
	cmd := w.command(ctx, c.Dir, c.Args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, c.Env...), c.Stdout, c.Stderr
	return exitCode(cmd.Run())
}

func (*world) Exists(_ context.Context, path string) (bool, error) {
	_, err := os.Lstat(path)
	return err == nil, nil
}

func (*world) Download(_ context.Context, path string, w io.Writer) error {
	content, err := os.ReadFile(path)
	if err == nil {
		_, err = w.Write(content)
	}
	return err
}

func exitCode(err error) (int, error) {
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		return e.ExitCode(), nil
	}
	return 0, err
}

func (*world) HasFiles(_ context.Context, path string) bool {
	files, _ := os.ReadDir(path)
	return len(files) > 0
}

func (*world) Remove(_ context.Context, path string) error { return os.Remove(path) }

func (w *world) Forge() (*forge.Client, error) {
	token := func(context.Context) ([]byte, error) { return []byte("token"), nil }
	return forge.New(forge.GitHub, must(url.Parse("https://github.com/acme/app.git")), w.host, "git-token", token)
}

func (w *world) PrivateSources(context.Context) []string { return w.sources }

func (*world) EndModelCalls() {}

func (*world) EndAbandoned() {}

func (*world) Authorize(context.Context, toolcheck.Call) (*toolcheck.Execution, error) {
	return new(toolcheck.Execution), nil
}

func (*world) Report(context.Context, *toolcheck.Execution, bool) error { return nil }

// A finding is a promise that a run has broken.
type finding struct{ promise, text string }

// play runs a sequence, and returns the first broken promise. It adds what it exercised to seen.
func play(t *testing.T, q sequence, seen map[string]int) (found *finding) {
	defer func() {
		if e := recover(); e != nil {
			found = &finding{"error", fmt.Sprint(e)}
		}
	}()
	root := must(os.MkdirTemp("", "delivery"))
	defer os.RemoveAll(root)
	w := &world{ctx: t.Context(), host: newModelHost(root), home: filepath.Join(root, "home"), colleague: filepath.Join(root, "colleague"), lfs: q.lfs}
	defer w.host.Close()
	w.host.visibility, w.host.refusesApprovals = q.visibility, true
	w.sh(root, "mkdir home; "+fillHost)
	s := &script{world: w, dir: filepath.Join(w.home, "work"), own: "main", pending: map[string][]version{}}
	w.sh(w.home, "git clone -q --recurse-submodules $URL/app.git work; if $LFS; then cd work; git lfs install --local; fi")

	alive, end := context.WithTimeout(t.Context(), time.Minute)
	defer end()
	run := New(alive, Config{Claim: 7, Sandbox: w, Actions: w})
	run.Cloned(Clone{URL: w.host.URL + "/app.git", Dir: s.dir})
	w.host.watch(run)
	node := newModelNode(s, run)
	if q.flag != noDelivery {
		s.own = await(func() (*cretov1.BeginRunResponse, error) {
			return run.Begin(&cretov1.BeginRunRequest{Deliver: true, PullRequest: q.flag == pullRequest, Command: secretCommand, Facts: secretFacts})
		}).GetBranch()
		w.sh(s.dir, "git checkout -q --no-track -b "+s.own)
	}
	o := outcome{script: s, sequence: q, seen: seen}
	if q.ending == denial {
		node.denyPush()
	}
	for i, x := range q.steps {
		for _, a := range actions {
			if a.name == x.action && a.do(s, x.n) {
				seen[a.name]++
			}
		}
		if i+1 == q.savedAfter {
			node.save()
			o.promised = s.versions()
		}
	}
	o.makeMistake()
	o.onOwnBranch = strings.Fields(w.sh(s.dir, "git diff --name-only origin/main..."+s.own))
	o.onColleagues = w.try(s.dir, "test -f unfinished")
	w.host.fail(q.fault)
	node.end(&o, &cretov1.FinishRunRequest{Answer: secretAnswer, Facts: secretFacts})
	w.host.fail(healthy)
	seen[q.flag]++
	seen[q.ending]++
	seen[q.fault]++
	return o.check()
}

func await[T interface{ GetDone() bool }](call func() (T, error)) T {
	for {
		if resp := must(call()); resp.GetDone() {
			return resp
		}
	}
}

// An outcome is what the caller and the host have after a run.
type outcome struct {
	*script
	sequence
	seen          map[string]int
	onOwnBranch   []string // the files that the script has committed there
	needsApproval bool     // its mistake is in a commit or a tracked file
	onColleagues  bool     // the script has ended on top of the colleague's branch
	response      *cretov1.FinishRunResponse
	saved         string    // the directory with the bundles
	promised      []version // those that must outlast the run
}

func (o *outcome) check() *finding {
	if lost := o.lostVersions(); len(lost) > 0 {
		return &finding{"no work is lost", fmt.Sprint(lost, " are neither on the host nor saved")}
	}
	if found := o.checkPrivacy(); found != nil {
		return found
	}
	if o.ending != succeeds && len(o.host.pulls) > 0 {
		return &finding{"only finished work is proposed", fmt.Sprint("there is a pull request for ", o.host.pulls)}
	}
	if o.flag == noDelivery || o.ending != succeeds {
		return nil
	}
	app, problems := filepath.Join(o.host.root, "app.git"), strings.Join(o.response.GetUndelivered(), "; ")
	branch := o.response.GetBranch()
	if len(o.host.pulls) > 0 {
		branch = o.host.pulls[0]
		o.seen["pull request"]++
	}
	var files []string
	if branch != "" {
		files = strings.Fields(o.sh(app, "git diff --name-only main..."+branch))
	}
	foreign := slices.DeleteFunc(slices.Clone(files), func(name string) bool { return strings.HasPrefix(name, "work") || name == "settings" })
	missing := slices.DeleteFunc(slices.Clone(o.onOwnBranch), func(name string) bool { return slices.Contains(files, name) })
	refused := o.fault == pushRule || o.fault == outage || o.fault == noLFS || o.needsApproval
	switch {
	case len(o.host.pulls) > 0 && len(foreign) > 0:
		return &finding{"the pull request has no other change", fmt.Sprint("it changes ", foreign)}
	case problems == "" && (len(missing) > 0 || o.flag == pullRequest && len(files) > 0 && len(o.host.pulls) != 1):
		return &finding{"exit code 0 means delivered", fmt.Sprintf("%v are missing, with the pull requests %v", missing, o.host.pulls)}
	case problems != "" && !refused && !o.nested && !o.onColleagues && !strings.Contains(problems, "own branch has no commits"):
		return &finding{"a short fault delays delivery", problems}
	case o.fault == pushRule && !o.needsApproval && len(missing) > 0 && !strings.Contains(problems, ruleText):
		return &finding{"an error has the host's reason", problems}
	case problems != "":
		o.seen["undelivered"]++
	}
	return nil
}

// lostVersions fetches each bundle as a user would, into a clone of the repository that it continues.
func (o *outcome) lostVersions() (lost []version) {
	const restore = `git init -q --bare restored; cd restored
git fetch -q ../app.git 'refs/*:refs/app/*'; git fetch -q ../lib.git 'refs/*:refs/lib/*'
for file in "$0"/*.bundle; do test ! -e "$file" || git fetch -q "$file" "refs/saved/*:refs/remotes/$(basename "$file")/*"; done
git rev-list --objects --all`
	objects := o.sh(o.host.root, strings.ReplaceAll(restore, "$0", o.saved))
	if files, _ := os.ReadDir(o.saved); len(files) > 0 {
		o.seen["bundle"]++
	}
	for _, v := range o.promised {
		content, stored := string(v), true
		if strings.HasSuffix(content, ".bin") {
			id := fmt.Sprintf("%x", sha256.Sum256([]byte(v)))
			file, _ := os.ReadFile(filepath.Join(o.saved, "lfs/objects", id[:2], id[2:4], id))
			stored = string(o.host.objects[id]) == content || string(file) == content
			content = fmt.Sprintf("version https://git-lfs.github.com/spec/v1\noid sha256:%s\nsize %d\n", id, len(v))
		}
		if !stored || !strings.Contains(objects, fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(content), content)))) {
			lost = append(lost, v)
		}
	}
	return lost
}

// shrink removes steps for as long as the same promise stays broken.
func shrink(t *testing.T, q sequence, found *finding) (sequence, *finding) {
	for i := len(q.steps) - 1; i >= 0; i-- {
		fewer := q
		fewer.steps = slices.Delete(slices.Clone(q.steps), i, i+1)
		if again := play(t, fewer, map[string]int{}); again != nil && again.promise == found.promise {
			q, found = fewer, again
		}
	}
	return q, found
}

// TestDeliveryFollowsTheModel runs fixed seeds. CRETO_DELIVERY_FOR=20m runs new ones for that long.
func TestDeliveryFollowsTheModel(t *testing.T) {
	lane.Volume(t)
	lane.Program(t, "git-lfs")
	stallTime, retryTime, firstPause = 2*time.Second, time.Second, 20*time.Millisecond
	first, more := uint64(1), func(seed uint64) bool { return seed <= 27 }
	if text := os.Getenv("CRETO_DELIVERY_FOR"); text != "" {
		end := time.Now().Add(must(time.ParseDuration(text)))
		first, more = uint64(time.Now().UnixNano()), func(uint64) bool { return time.Now().Before(end) }
	}
	seen, seed := map[string]int{}, first
	for _, q := range []sequence{ // new seeds have found these
		{flag: pullRequest, fault: healthy, steps: []step{{"look at a colleague's branch", 0}, {"rebase on main", 0}}},
		{flag: noDelivery, fault: healthy, steps: []step{{"commit", 1}, {"push", 6}, {"rebase on main", 5}}},
		{flag: waits, fault: healthy, steps: []step{{"commit", 2}, {"push", 4}, {"reset", 9}, {"commit", 9}}},
	} {
		if found := play(t, q, seen); found != nil {
			t.Errorf("%+v breaks the promise that %s: %s", q, found.promise, found.text)
		}
	}
	for ; more(seed); seed++ {
		for _, q := range []sequence{generate(seed), withEnding(generate(seed), seed)} {
			if found := play(t, q, seen); found != nil {
				q, found := shrink(t, q, found)
				t.Fatalf("seed %d breaks the promise that %s: %s\n%+v", seed, found.promise, found.text, q)
			}
		}
	}
	t.Logf("%d sequences from seed %d exercised %v", 2*(seed-first), first, seen)
	wanted := append([]string{noDelivery, waits, pullRequest, "pull request", "undelivered", "bundle"}, slices.Concat(faults, visibilities, slices.Collect(maps.Keys(mistakes)))...)
	wanted = append(wanted, endings...)
	for _, a := range actions {
		wanted = append(wanted, a.name)
	}
	for _, name := range wanted {
		if seen[name] == 0 {
			t.Errorf("no sequence had %q", name)
		}
	}
}
