// Package hookgc lets `creto hook` end before its first garbage collection. It is a package without
// dependencies so that it is initialized before those that fill the heap.
package hookgc

import (
	"os"
	"runtime/debug"
)

func init() {
	if len(os.Args) > 1 && os.Args[1] == "hook" {
		debug.SetGCPercent(400) // the first collection is at 16 MB
	}
}
