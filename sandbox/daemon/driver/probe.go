package driver

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

const bootTimeout = time.Minute

var errNotLinux = errors.New("sandboxes need Linux; run the node on a Linux host or in a Linux virtual machine")

// CheckHost checks what every driver needs: Linux, root and creto-sandbox-init, whose path it
// returns as FindStatic does. The error names each problem and its fix.
func CheckHost(init string) (string, error) {
	if runtime.GOOS != "linux" {
		return "", errNotLinux
	}
	var errs []error
	if os.Geteuid() != 0 {
		errs = append(errs, errors.New("sandboxes need root to create mounts and cgroups; run the node as root, for example with sudo"))
	}
	init, err := FindStatic(init, InitName)
	if err != nil {
		errs = append(errs, fmt.Errorf("%w; build %s with `make` and keep it beside creto", err, InitName))
	} else if info, err := os.Stat(init); err == nil && info.Mode()&0o005 != 0o005 {
		errs = append(errs, fmt.Errorf("the sandbox's user cannot run %s; run `chmod a+rx %[1]s`", init))
	}
	return init, errors.Join(errs...)
}

// Boot starts an instance of an empty image, waits for its first process, runs the checks and
// destroys it.
func Boot(ctx context.Context, d Driver, checks ...func(context.Context, Instance, *guest.Client) error) (err error) {
	instance, err := d.Start(ctx, Spec{Name: "probe-" + strings.ToLower(rand.Text()), Resources: kind.DefaultResources()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, instance.Destroy(context.WithoutCancel(ctx))) }()
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	client, err := guest.Connect(ctx, instance.Channel())
	if err == nil {
		for _, check := range checks {
			err = errors.Join(err, check(ctx, instance, client))
		}
		return errors.Join(err, client.Close())
	}
	select {
	case <-instance.Done():
		_, detail := instance.Cause()
		return fmt.Errorf("a test sandbox did not start: %s: %w", detail, err)
	case <-ctx.Done():
		return fmt.Errorf("a test sandbox did not start: %w", err)
	}
}
