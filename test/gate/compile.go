package main

import (
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"strconv"
)

// compile builds the test binaries in dir and returns their paths. A package that does not
// compile has no file at its path, so its tests fail and the others still run.
func (r *runner) compile(dir string, targets []target) (map[target]string, error) {
	// One "go test -c" builds many packages, provided that their base names differ.
	type group struct {
		module string
		race   bool
		round  int
	}
	groups := map[group][]target{}
	seen := map[string]int{}
	for _, t := range targets {
		base := path.Base(t.dir)
		g := group{t.module, t.race, seen[base]}
		groups[g] = append(groups[g], t)
		seen[base]++
	}

	binaries := map[target]string{}
	for g, members := range groups {
		out := filepath.Join(dir, strconv.Itoa(g.round)) + string(filepath.Separator)
		args := []string{"test", "-c", "-vet=off", "-ldflags=-w", "-o", out}
		if g.race {
			args = append(args, "-race", "-tags="+raceTags)
		}
		for _, t := range members {
			rel, err := filepath.Rel(t.module, t.dir)
			if err != nil {
				return nil, err
			}
			args = append(args, "./"+filepath.ToSlash(rel))
			binaries[t] = out + path.Base(t.dir) + ".test"
		}
		cmd := r.goCommand(g.module, args...)
		if g.race {
			cmd.Env = append(cmd.Env, "CGO_ENABLED=1")
		}
		if err := cmd.Run(); err != nil {
			fmt.Fprintln(r.log, "compile tests:", err)
		}
	}
	return binaries, nil
}

func (r *runner) goCommand(dir string, args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, r.log, r.log
	// Collecting less garbage makes the compiler and linker about a tenth faster.
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOGC=400")
	return cmd
}
