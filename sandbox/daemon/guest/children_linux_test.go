package guest

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/test/lane"
)

// Threads beyond ReservedThreads would count against the commands' process limit. The runtime
// creates extra ones when it competes for the CPU, so the test starts many processes at once.
func TestInitStaysWithinReservedThreads(t *testing.T) {
	lane.Volume(t)
	const childEnv = "CRETO_TEST_GUEST_INIT"
	if os.Getenv(childEnv) != "" {
		newChildren(true, 0)
		tasks, err := os.ReadDir("/proc/self/task")
		if n := len(tasks); err != nil || n < ReservedThreads-4 || n > ReservedThreads {
			t.Fatalf("got %d threads, %v, want %d to %d", n, err, ReservedThreads-4, ReservedThreads)
		}
		return
	}
	var group errgroup.Group
	group.SetLimit(6)
	for range 200 {
		group.Go(func() error {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
			cmd.Env = append(os.Environ(), childEnv+"=1", "GOMAXPROCS=1") // as in creto-sandbox-init
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Logf("%s", out)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
}
