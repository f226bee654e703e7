package daemon

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
)

// Limits of the variables that a client sets for a whole sandbox.
const (
	maxVariables     = 256
	maxVariableBytes = 1 << 20
)

// variables holds a client's environment variables for all commands of a sandbox. They may be
// secret, so they are never logged, stored or quoted in errors.
type variables struct {
	mu     sync.Mutex
	values map[string]string
}

// add sets all of the variables, or none.
func (v *variables) add(values map[string]string) error {
	if err := checkVariables(values); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	merged := make(map[string]string)
	maps.Copy(merged, v.values)
	maps.Copy(merged, values)
	total, longest := 0, 0
	for _, pair := range envPairs(merged) {
		total, longest = total+len(pair), max(longest, len(pair))
	}
	if len(merged) > maxVariables || total > maxVariableBytes || longest >= guest.MaxArgument {
		return status.Errorf(codes.InvalidArgument, "a sandbox can have %d environment variables, each below %d KiB and %d MiB in total; put large values in a file",
			maxVariables, guest.MaxArgument>>10, maxVariableBytes>>20)
	}
	v.values = merged
	return nil
}

func (v *variables) pairs() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return envPairs(v.values)
}

func envPairs(values map[string]string) (pairs []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		pairs = append(pairs, name+"="+values[name])
	}
	return pairs
}

var errNUL = status.Error(codes.InvalidArgument, "arguments and environment variables must not contain a NUL byte")

func hasNUL(s string) bool { return strings.Contains(s, "\x00") }

func checkVariables(values map[string]string) error {
	for name, value := range values {
		if name == "" || strings.Contains(name, "=") {
			return status.Error(codes.InvalidArgument, `the name of an environment variable must not be empty or contain "="`)
		}
		if hasNUL(name) || hasNUL(value) {
			return errNUL
		}
	}
	return nil
}
