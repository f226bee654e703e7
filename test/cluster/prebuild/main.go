// Prebuild caches the binaries of the releases that tests run, so that no test compiles one while
// clusters are running. Run it from the repository root.
package main

import (
	"fmt"
	"os"

	"github.com/creto-systems/creto/test/cluster"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "prebuild:", err)
		os.Exit(1)
	}
}

func run() error {
	dir, err := os.MkdirTemp("", "creto-prebuild-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, release := range []string{cluster.LatestRelease, cluster.Level2Release} {
		if _, err := cluster.ReleaseBinary(dir, release); err != nil {
			return err
		}
	}
	return nil
}
