package admission

import "sync"

// Drain counts the clients' calls under way and refuses new ones once it has begun.
type Drain struct {
	begun chan struct{}

	mu    sync.Mutex
	on    bool          // guarded by mu
	calls int           // guarded by mu
	idle  chan struct{} // guarded by mu; closed when calls gets to 0 while on; nil before
}

// NewDrain returns one that has not begun.
func NewDrain() *Drain { return &Drain{begun: make(chan struct{})} }

// Enter lets a call in, whose end is to be called once.
func (d *Drain) Enter() (end func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.on {
		return nil, errDraining
	}
	d.calls++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.calls--; d.calls == 0 && d.on {
			close(d.idle)
		}
	}, nil
}

// Begin refuses calls from now on and returns a channel that is closed when none is under way.
func (d *Drain) Begin() (idle <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.on {
		d.on, d.idle = true, make(chan struct{})
		close(d.begun)
		if d.calls == 0 {
			close(d.idle)
		}
	}
	return d.idle
}

// Begun returns a channel that is closed when it begins: streams end then.
func (d *Drain) Begun() <-chan struct{} { return d.begun }

// On says whether it has begun.
func (d *Drain) On() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.on
}
