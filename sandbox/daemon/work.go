package daemon

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/savedwork"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// maxSaveInterval is how much work a crash can lose. A node with a short lease saves more often.
	maxSaveInterval = 2 * time.Minute
	// saveTime limits one save. It is also how long an ended run can keep its instance.
	saveTime = time.Duration(kind.MaxSaveTime)
	// drainSaveTime is how long a stopping node saves. With drainTimeout, it is below the minute that
	// systemd and Kubernetes allow.
	drainSaveTime = 40 * time.Second
	// watchWait is how long one call of WatchRun waits for its result.
	watchWait = 2 * time.Second
)

// runWork saves the work of a run on the servers: at intervals, and when the run ends.
type runWork struct {
	*session
	starting sync.Once
	watching chan struct{} // closed when workspace or watchErr is set
	watchErr error
	ended    chan struct{} // closed after the last save
	unsaved  atomic.Bool   // the last save has failed

	saving    sync.Mutex // held during a save; guards the rest
	workspace *savedwork.Workspace
	sequence  uint64
	lacking   bool // a server lacks the latest save
}

func newRunWork(s *session) *runWork {
	return &runWork{session: s, watching: make(chan struct{}), ended: make(chan struct{})}
}

// watch starts saving a directory. Repeat it until it is done.
func (w *runWork) watch(dir string) (done bool, _ error) {
	w.starting.Do(func() {
		go func() {
			w.start(path.Clean(dir))
			for w.watchErr == nil && ctxtime.Sleep(w.alive, min(2*w.node.Config.Lease, maxSaveInterval)) == nil {
				if err := w.save(w.alive, false); err != nil && w.alive.Err() == nil {
					w.log.Warn("work not saved", "err", logged(err))
				}
			}
		}()
	})
	select {
	case <-w.watching:
		return true, w.watchErr
	case <-time.After(watchWait):
		return false, nil
	}
}

func (w *runWork) start(dir string) {
	defer close(w.watching)
	w.saving.Lock()
	defer w.saving.Unlock()
	workspace, err := savedwork.Watch(w.alive, savedwork.Config{
		Sandbox: workSandbox{w.instance.guest, w.env}, Dir: dir, Scratch: guest.Home, Cloned: path.Clean(w.delivery.Dir()) == dir,
	})
	if err != nil {
		w.watchErr = fmt.Errorf("the run's work could not be saved: %w", err)
		return
	}
	w.workspace = workspace
}

func (w *runWork) save(ctx context.Context, final bool) error {
	w.saving.Lock()
	defer w.saving.Unlock()
	if w.workspace == nil { // the program has not started
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, saveTime)
	defer cancel()
	o := w.delivery.SaveOptions()
	o.Always = final || w.lacking
	o.Open = func() savedwork.Upload {
		w.sequence++
		return w.newUpload(ctx, final)
	}
	return w.workspace.Save(ctx, o)
}

// saveAtEnd stops the program of an ended run, and saves its work. The run has no network any more, so
// whatever it makes git do stays in the sandbox.
func (w *runWork) saveAtEnd() {
	defer close(w.ended)
	if !isClosed(w.ready) {
		return
	}
	end := w.ending()
	w.end(end.reason, end.detail) // another caller of end may still be cutting the network
	ctx, cancel := context.WithTimeout(w.node.saving, saveTime)
	defer cancel()
	defer w.observe()
	for _, p := range w.processes.started() {
		if _, ended, _ := p.out.progress(); !ended {
			_ = p.guest.Signal(ctx, sigkill) // fails only if the instance is lost
		}
	}
	err := w.save(ctx, true)
	for isTransient(err) && ctxtime.Sleep(ctx, time.Second) == nil {
		err = w.save(ctx, true)
	}
	if err != nil {
		w.unsaved.Store(true)
		w.log.Warn("last work not saved", "err", logged(err))
	}
}

// isTransient reports whether no server could be reached.
func isTransient(err error) bool {
	e, ok := errors.AsType[uploadError](err)
	return ok && creto.Unavailable(e.error)
}

// logged keeps the names of a sandbox's files, and what its git prints, out of the node's log.
func logged(err error) error {
	if _, ok := errors.AsType[uploadError](err); ok || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return err
	}
	return errors.New("the sandbox could not be read")
}
