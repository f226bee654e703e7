package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// usage is what a test process used, according to the log that Go's -test.testlogfile writes.
// Paths are absolute. The log does not show what other processes read.
type usage struct {
	Variables      []string
	Opened         []string
	Examined       []string // with os.Stat
	StartsPrograms bool
}

// readUsage parses the test log of a process that started in a package's directory.
func (in *inputs) readUsage(testLog, dir string) (usage, error) {
	data, err := os.ReadFile(testLog)
	if err != nil {
		return usage{}, err
	}
	entries, ok := strings.CutPrefix(string(data), "# test log\n")
	if !ok {
		return usage{}, errors.New("the test log has no header")
	}

	var used usage
	names := map[string]map[string]bool{"getenv": {}, "open": {}, "stat": {}}
	dir = filepath.Join(in.root, dir)
	for line := range strings.Lines(entries) {
		operation, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if operation != "getenv" && !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		switch {
		case operation == "chdir":
			dir = name
		case names[operation] == nil:
			return usage{}, errors.New("the test log has an unknown operation: " + operation)
		default:
			names[operation][name] = true
		}
	}
	// The log shows the start of a program as an opened file. That file may be gone by now, but
	// package exec also searches the PATH, and opens the null device for unconnected streams.
	used.StartsPrograms = names["getenv"]["PATH"] || names["open"][os.DevNull]
	for name := range names["open"] {
		used.StartsPrograms = used.StartsPrograms || isExecutable(name)
	}
	used.Variables = slices.Sorted(maps.Keys(names["getenv"]))
	used.Opened = slices.DeleteFunc(slices.Sorted(maps.Keys(names["open"])), in.transient)
	used.Examined = slices.DeleteFunc(slices.Sorted(maps.Keys(names["stat"])), in.transient)
	return used, nil
}

func isExecutable(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}
