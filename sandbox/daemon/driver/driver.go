// Package driver defines how a sandbox node starts and stops isolated instances.
//
// An instance has no network interface except loopback. Its first process is creto-sandbox-init,
// and one byte stream to that process carries commands, files and egress.
package driver

import (
	"context"
	"io"
	"time"

	"github.com/creto-systems/creto/sandbox/kind"
)

// Rootfs is a prepared image. It is shared by instances and never written to.
type Rootfs struct {
	Dir     string   // absolute
	Env     []string // the image's environment, as NAME=VALUE
	WorkDir string   // the image's working directory; may be empty
	// HostDirs are host directories that are mounted read-only at the same path. Only the
	// development image has any.
	HostDirs []string
}

// Spec describes an instance. It contains nothing about an agent, so that instances can be pooled.
type Spec struct {
	Name      string // unique on the host: [a-z0-9-]{1,64}
	Rootfs    Rootfs
	Resources kind.Resources
	ReadOnly  bool // the image gets no writable layer
}

// Driver starts instances of one isolation class. It is safe for concurrent use.
type Driver interface {
	Class() kind.Class
	// Probe boots an instance and waits for its first process. The error says what the host lacks.
	Probe(ctx context.Context) error
	// Start starts an instance, which outlives ctx.
	Start(ctx context.Context, spec Spec) (Instance, error)
	// Sweep destroys what an earlier process of this node left behind.
	Sweep(ctx context.Context) error
}

// Instance is one running sandbox. It is safe for concurrent use.
type Instance interface {
	// Channel returns the stream to the first process. What it delivers is untrusted.
	Channel() io.ReadWriteCloser
	// Runtime describes the isolation for the receipt.
	Runtime() kind.Runtime
	// Usage returns the host's counters. After the instance has ended, it returns the last values.
	Usage() Usage
	// Done is closed when the instance has ended, for any reason.
	Done() <-chan struct{}
	// Cause says why the instance ended by itself: kind.EndMemory or kind.EndCrashed, and a detail.
	Cause() (kind.End, string)
	// Destroy kills the instance and removes everything that it used. It can be repeated.
	Destroy(ctx context.Context) error
}

// Usage is what an instance uses, including its kernel.
type Usage struct {
	CPU    time.Duration // since it started
	Memory uint64        // bytes in use now
}
