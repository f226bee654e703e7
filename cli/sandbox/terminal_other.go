//go:build !unix

package sandbox

import "os"

// notifyResize does nothing, because the platform has no signal for it.
func notifyResize(chan<- os.Signal) {}
