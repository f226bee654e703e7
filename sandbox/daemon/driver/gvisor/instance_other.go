//go:build !linux

package gvisor

import (
	"context"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
)

func (*gvisor) Start(context.Context, driver.Spec) (driver.Instance, error) {
	_, err := driver.CheckHost("") // says that Linux is required
	return nil, err
}
