//go:build !linux

package enforce

// bootID is known only on Linux. Elsewhere a crashed holder's leases close at their marks.
func bootID() []byte { return nil }

func (*spentFile) mapFile(string, int) bool { return false }
