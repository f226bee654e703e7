package arch

import (
	_ "embed"
	"slices"
	"strings"
)

// publicPackages lists the packages that other modules can import, one per line. A release freezes
// their API, so add one only if users need it.
//
//go:embed public.txt
var publicPackages string

// checkPublic checks a package that is not a command and has declarations outside its tests.
func (c *checker) checkPublic(pkg string) {
	if slices.Contains(strings.Split(pkg, "/"), "internal") || slices.Contains(strings.Fields(publicPackages), pkg) {
		return
	}
	if within(pkg, "test") {
		c.add(pkg, "is a new test harness that other modules can import: move it to test/internal")
		return
	}
	c.add(pkg, "is a new package that other modules can import: move it to an internal directory, or add it to test/arch/public.txt if users need it")
}
