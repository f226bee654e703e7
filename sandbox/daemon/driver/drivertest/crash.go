package drivertest

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// boot starts an instance that is destroyed with the test, and does not connect to it.
func boot(t testing.TB, d driver.Driver, rootfs driver.Rootfs, limits kind.Resources) *Sandbox {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	name := "test-" + strings.ToLower(rand.Text())
	instance, err := d.Start(ctx, driver.Spec{Name: name, Rootfs: rootfs, Resources: limits.Or(kind.DefaultResources())})
	check(t, err)
	t.Cleanup(func() { check(t, instance.Destroy(context.WithoutCancel(ctx))) })
	return &Sandbox{Name: name, Instance: instance}
}

// testCrashDuringOutput closes the channel while it holds data that the node has not read.
func testCrashDuringOutput(t *testing.T, d driver.Driver, rootfs driver.Rootfs) {
	s := boot(t, d, rootfs, kind.Resources{})
	channel := s.Channel()
	client, err := guest.Connect(t.Context(), struct {
		io.Reader
		io.WriteCloser
	}{io.LimitReader(channel, 1000), channel})
	check(t, err)
	if _, _, err := client.ReadFile(t.Context(), "/bin/busybox", 0); !errors.Is(err, guest.ErrClosed) {
		t.Fatalf("got %v, want %v", err, guest.ErrClosed)
	}
	s.AwaitEnd(t)
}

// CrashWhileBooting checks that an instance ends if the node closes the channel before the first
// process has started, and that an older, connected instance does not. It can take a minute.
func CrashWhileBooting(t *testing.T, d driver.Driver) {
	rootfs := Rootfs(t)
	connected := Start(t, d, rootfs, kind.Resources{})
	s := boot(t, d, rootfs, kind.Resources{})
	check(t, s.Channel().Close())
	s.AwaitEnd(t)
	connected.Expect(t, "echo alive", "alive")
}
