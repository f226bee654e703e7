package ports

import (
	"net"
	"strconv"
	"testing"
)

// TestPortsAreNeverSharedWhileClaimed: many clusters at one time, and no port is given twice.
func TestPortsAreNeverSharedWhileClaimed(t *testing.T) {
	seen := make(map[string]bool)
	for range 10 {
		var p Pool
		defer p.Close()
		for range 80 { // more than one block
			a, err := p.Take()
			if err != nil {
				t.Fatal(err)
			}
			if seen[a] {
				t.Fatalf("%s is given twice", a)
			}
			seen[a] = true
			if _, port, err := net.SplitHostPort(a); err != nil || port < strconv.Itoa(firstPort) || port > strconv.Itoa(lastPort) {
				t.Fatalf("got %s, want a port from %d to %d, which no connection takes", a, firstPort, lastPort)
			}
		}
	}
}
