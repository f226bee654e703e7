package main

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
)

// compile builds the test binaries and returns their paths. They stay after the run, because the
// go command caches no linked binary but leaves one alone that is up to date. A package that does
// not compile has no file at its path.
func (r *runner) compile(tests []test) (map[target]string, error) {
	// One "go test -c" builds many packages, provided that their base names differ.
	type group struct {
		module string
		race   bool
		round  int
	}
	var groups []group
	members := map[group][]target{}
	binaries := map[target]string{}
	outDir := func(g group) string {
		return filepath.Join(r.out, "binaries", fmt.Sprintf("%d-race-%t", g.round, g.race)) + string(filepath.Separator)
	}
	for _, t := range tests {
		if binaries[t.target] != "" {
			continue
		}
		g := group{t.module, t.race, r.round(t.target)}
		if members[g] == nil {
			groups = append(groups, g)
		}
		members[g] = append(members[g], t.target)
		binaries[t.target] = outDir(g) + path.Base(t.dir) + ".test"
	}

	done := 0
	for _, g := range groups {
		for targets := range slices.Chunk(members[g], 40) {
			fmt.Fprintf(r.log, "== compile test binaries %d to %d of %d\n", done+1, done+len(targets), len(binaries))
			done += len(targets)
			if r.build(outDir(g), targets) == nil {
				continue
			}
			// A failed build leaves the previous binary in place, and that must not run.
			for _, t := range targets {
				if err := os.RemoveAll(binaries[t]); err != nil {
					return nil, err
				}
			}
			fmt.Fprintln(r.log, "compile tests:", r.build(outDir(g), targets))
		}
	}
	return binaries, nil
}

// build compiles test binaries of one module and build into a directory.
func (r *runner) build(out string, targets []target) error {
	module, race := targets[0].module, targets[0].race
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", out}
	if race {
		args = append(args, "-race", "-tags="+raceTags)
		for _, pattern := range withoutRace {
			args = append(args, "-gcflags="+pattern+"=-race=false -dwarf=false")
		}
	}
	for _, t := range targets {
		rel, err := filepath.Rel(module, t.dir)
		if err != nil {
			return err
		}
		args = append(args, "./"+filepath.ToSlash(rel))
	}
	cmd := r.goCommand(module, args...)
	if race {
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1", raceExperiment)
	}
	return cmd.Run()
}

// round numbers the packages that have the same base name, in the same way for every selection.
func (r *runner) round(t target) int {
	earlier := map[string]bool{}
	for _, other := range r.all {
		if other.dir < t.dir && path.Base(other.dir) == path.Base(t.dir) {
			earlier[other.dir] = true
		}
	}
	return len(earlier)
}

// withoutBinary separates the tests of packages that did not compile, grouped by binary.
func withoutBinary(tests []test, binaries map[target]string) (compiled []test, broken []batch) {
	for _, t := range tests {
		if _, err := os.Stat(binaries[t.target]); err == nil {
			compiled = append(compiled, t)
		} else if i := slices.IndexFunc(broken, func(b batch) bool { return b[0].target == t.target }); i >= 0 {
			broken[i] = append(broken[i], t)
		} else {
			broken = append(broken, batch{t})
		}
	}
	return compiled, broken
}

// removeCrashed deletes the binaries of the packages in which a test did not finish, so that the next
// run links them again. The go command takes a truncated binary to be up to date.
func removeCrashed(results []result, binaries map[target]string) {
	for t, binary := range binaries {
		if slices.ContainsFunc(results, func(res result) bool { return res.dir == t.dir && res.reason == unfinished }) {
			_ = os.Remove(binary) // the run has failed in any case
		}
	}
}

func (r *runner) goCommand(dir string, args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, r.log, r.log
	// Collecting less garbage makes the compiler and linker about a tenth faster.
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOGC=400")
	return cmd
}
