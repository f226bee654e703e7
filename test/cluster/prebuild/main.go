// Prebuild caches the binary of the latest release, so that no test compiles it while clusters are
// running. Run it from the repository root.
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
	_, err = cluster.ReleaseBinary(dir, cluster.LatestRelease)
	return err
}
