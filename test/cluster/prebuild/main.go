// Prebuild caches the binary of the latest release, so that no test compiles it while clusters are
// running. Run it from the repository root.
package main

import (
	"flag"
	"fmt"
	"os"

	"github.com/creto-systems/creto/test/cluster"
)

func main() {
	all := flag.Bool("all", false, "also build the older releases, which the long lane runs")
	flag.Parse()
	releases := []string{cluster.LatestRelease}
	if *all {
		releases = append(releases, cluster.Level6Release, cluster.Level5Release, cluster.Level4Release,
			cluster.Level3Release, cluster.Level2Release, cluster.Level1Release)
	}
	if err := run(releases); err != nil {
		fmt.Fprintln(os.Stderr, "prebuild:", err)
		os.Exit(1)
	}
}

func run(releases []string) error {
	dir, err := os.MkdirTemp("", "creto-prebuild-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, release := range releases {
		if _, err := cluster.ReleaseBinary(dir, release); err != nil {
			return err
		}
	}
	return nil
}
