package daemon

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"path"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	startTimeout   = time.Minute // creto-sandbox-init waits no longer for the node
	destroyTimeout = 30 * time.Second
	// causeWait is how long an instance may take to end after it has closed its channel.
	causeWait = 2 * time.Second
)

// An instance is a running sandbox with a connection to its first process. It serves one session.
type instance struct {
	driver.Instance
	guest *guest.Client
	name  string
	nonce string // hexadecimal
	class kind.Class
	lost  chan struct{} // closed when the instance has ended or its channel has closed
}

// startInstance starts an instance of a prepared template.
func (n *Node) startInstance(ctx context.Context, t *template, class kind.Class, limits kind.Resources) (*instance, error) {
	d, err := n.backends.atLeast(class)
	if err != nil {
		return nil, err
	}
	var nonce [16]byte
	rand.Read(nonce[:])
	in := &instance{nonce: hex.EncodeToString(nonce[:]), class: d.Class(), lost: make(chan struct{})}
	in.name = "sbx-" + in.nonce[:20]
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if in.Instance, err = d.Start(ctx, driver.Spec{Name: in.name, Rootfs: t.image.Rootfs, Resources: limits, ReadOnly: !t.body.Writable}); err != nil {
		return nil, fmt.Errorf("start an instance: %w", err)
	}
	if in.guest, err = guest.Connect(ctx, in.Channel()); err == nil {
		err = in.enterWorkDir(ctx, t.image.Rootfs.WorkDir)
	}
	if err != nil {
		if ctx.Err() == nil {
			_, detail := in.cause()
			err = fmt.Errorf("%w: %s", err, detail)
		}
		n.destroy(ctx, in)
		return nil, fmt.Errorf("start an instance: %w", err)
	}
	go func() {
		select {
		case <-in.Done():
		case <-in.guest.Done():
		}
		close(in.lost)
		n.notify()
	}()
	return in, nil
}

// enterWorkDir makes the image's working directory the default, unless writing to a relative path
// would then fail. Many images name "/" only because they have no preference.
func (in *instance) enterWorkDir(ctx context.Context, dir string) error {
	if dir = path.Join("/", dir); dir == "/" {
		return nil
	}
	return in.guest.ChdirIfWritable(ctx, dir)
}

// cause says why a lost instance ended.
func (in *instance) cause() (kind.End, string) {
	select {
	case <-in.Done():
		return in.Cause()
	case <-time.After(causeWait):
		return kind.EndCrashed, "the sandbox closed its channel to the node"
	}
}

// destroy removes an instance, even if ctx has ended.
func (n *Node) destroy(ctx context.Context, in *instance) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), destroyTimeout)
	defer cancel()
	if err := in.Destroy(ctx); err != nil {
		n.Log.Error("instance not removed; the next start of the node removes it", "instance", in.name, "err", err)
	}
	if in.guest != nil {
		in.guest.Close()
	}
}
