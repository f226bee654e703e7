package gvisor

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/sandbox/kind"
)

type fakeGroup struct {
	usedMiB, limit atomic.Uint64
	killed         atomic.Bool
}

func (g *fakeGroup) UnreclaimableMemory() uint64 { return g.usedMiB.Load() << 20 }
func (g *fakeGroup) KillForMemory()              { g.killed.Store(true) }

func (g *fakeGroup) RaiseMemoryLimit(bytes uint64) error {
	g.limit.Store(bytes)
	return nil
}

func TestMemoryMonitor(t *testing.T) {
	for name, c := range map[string]struct {
		usage    []uint64 // MiB in each second, with a limit of 512
		silent   bool     // the guest does not answer
		requests int32
		ended    bool
	}{
		"at the limit":       {usage: []uint64{512}},
		"slow release":       {usage: []uint64{700, 650, 600, 550, 100}, requests: 1},
		"second process":     {usage: []uint64{520, 600, 100}, requests: 2},
		"first kill too few": {usage: []uint64{600, 600, 600, 100}, requests: 2},
		"silent guest":       {usage: []uint64{600}, silent: true, requests: 1, ended: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			group, done := new(fakeGroup), make(chan struct{})
			defer near.Close()
			defer close(done)
			go (&memoryMonitor{group: group, limits: kind.DefaultResources(), killer: near, done: done}).run()
			message := []byte{0}
			far.Write(message)
			far.Read(message)
			var requests atomic.Int32
			go func() {
				for _, err := far.Read(message); err == nil; _, err = far.Read(message) {
					if requests.Add(1); !c.silent {
						far.Write(message)
					}
				}
			}()
			for _, used := range c.usage {
				group.usedMiB.Store(used)
				time.Sleep(time.Second)
			}
			time.Sleep(overLimitTimeout)
			if requests.Load() != c.requests || group.killed.Load() != c.ended || group.limit.Load() != 768<<20 {
				t.Errorf("%s: got %d requests, ended %v and a limit of %d MiB, want %d, %v and 768",
					name, requests.Load(), group.killed.Load(), group.limit.Load()>>20, c.requests, c.ended)
			}
		})
	}
}
