//go:build !linux

package sandboxtest

import (
	"errors"
	"os/exec"
)

func isolate() error           { return errors.New("sandboxes need Linux") }
func stopWithParent(*exec.Cmd) {}
