package cmdenv

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// Progress is a bar on stderr for work that takes more than two seconds, and only where somebody watches: on a terminal.
type Progress struct {
	env   *Env
	what  string
	unit  string
	begun time.Time

	mu    sync.Mutex
	last  time.Time
	shown bool
}

// Progress returns a bar, or one that shows nothing where stderr is no terminal.
func (env *Env) Progress(what, unit string) *Progress {
	p := &Progress{env: env, what: what, unit: unit, begun: time.Now()}
	if !IsTerminal(env.Err) || env.Getenv("TERM") == "dumb" {
		p.env = nil
	}
	return p
}

func (p *Progress) Set(done, total uint64) {
	if p == nil || p.env == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.begun) < 2*time.Second || now.Sub(p.last) < 100*time.Millisecond {
		return
	}
	p.last, p.shown = now, true
	if total == 0 {
		fmt.Fprintf(p.env.Err, "\r\x1b[K%s  %d %s", p.what, done, p.unit)
		return
	}
	const width = 30
	fill := int(min(done, total) * width / total)
	fmt.Fprintf(p.env.Err, "\r\x1b[K%s  [%s%s] %d/%d %s", p.what, strings.Repeat("=", fill), strings.Repeat(" ", width-fill), done, total, p.unit)
}

// Done takes the bar away.
func (p *Progress) Done() {
	if p == nil || p.env == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shown {
		fmt.Fprint(p.env.Err, "\r\x1b[K")
	}
}
