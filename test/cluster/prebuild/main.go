// Prebuild compiles the releases in test/compat into the build cache, so that the upgrade tests
// only link them while other clusters are running. Run it from the repository root.
package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/test/cluster"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "prebuild:", err)
		os.Exit(1)
	}
}

func run() error {
	archives, err := filepath.Glob("test/compat/testdata/*/source.tar.gz")
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "creto-prebuild-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, archive := range archives {
		if _, err := cluster.ReleaseBinary(dir, filepath.Base(filepath.Dir(archive))); err != nil {
			return err
		}
	}
	return nil
}
