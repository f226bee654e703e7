package daemon

import "time"

// A notifier wakes everyone who waits for a change. Its owner's mutex guards it.
type notifier struct{ c chan struct{} }

// next returns a channel that the next notify closes.
func (n *notifier) next() <-chan struct{} {
	if n.c == nil {
		n.c = make(chan struct{})
	}
	return n.c
}

func (n *notifier) notify() {
	if n.c != nil {
		close(n.c)
		n.c = nil
	}
}

// A backoff doubles the pause between retries.
type backoff struct{ min, max, last time.Duration }

func (b *backoff) next() time.Duration {
	b.last = min(max(2*b.last, b.min), b.max)
	return b.last
}

func (b *backoff) reset() { b.last = 0 }

// serverBackoff is for calls to servers.
func serverBackoff() backoff { return backoff{min: 100 * time.Millisecond, max: 2 * time.Second} }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
