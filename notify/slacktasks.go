package notify

import (
	"context"
	"sync"
)

// maxTasks bounds the running tasks of one source, so that no tenant or app can starve another.
const maxTasks = 256

// taskGroup runs work that outlives the call that started it. Its zero value is ready.
type taskGroup struct {
	mu      sync.Mutex
	running map[*task]bool
	counts  map[string]int // by source
	closed  bool
}

type task struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// start runs fn with a context that only abort ends. It returns false if the group is closed or
// the source has too many tasks.
func (g *taskGroup) start(ctx context.Context, source string, fn func(context.Context)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || g.counts[source] >= maxTasks {
		return false
	}
	if g.running == nil {
		g.running, g.counts = make(map[*task]bool), make(map[string]int)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	t := &task{cancel, make(chan struct{})}
	g.running[t] = true
	g.counts[source]++
	go func() {
		defer close(t.done)
		defer cancel()
		fn(ctx)
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.running, t)
		if g.counts[source]--; g.counts[source] == 0 {
			delete(g.counts, source)
		}
	}()
	return true
}

// close refuses new tasks and returns the running ones.
func (g *taskGroup) close() (tasks []*task) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for t := range g.running {
		tasks = append(tasks, t)
	}
	return tasks
}

// drain refuses new tasks, and waits until the running ones or ctx end.
func (g *taskGroup) drain(ctx context.Context) {
	for _, t := range g.close() {
		select {
		case <-t.done:
		case <-ctx.Done():
		}
	}
}

// abort refuses new tasks, cancels the running ones and waits for them.
func (g *taskGroup) abort() {
	tasks := g.close()
	for _, t := range tasks {
		t.cancel()
	}
	for _, t := range tasks {
		<-t.done
	}
}
