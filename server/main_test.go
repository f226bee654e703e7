package server

import (
	"testing"

	"go.uber.org/goleak"
)

// TestMain lets the library keep a waiter for what it never answers when it shuts down (consensus, await).
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/hashicorp/raft.(*deferError).Error"))
}
