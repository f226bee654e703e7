package mcpgateway

import (
	"testing"
	"testing/synctest"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

func TestQueuedMessagesAreChargedAndOrdered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, passed := &sessionMemory{memory: newMemory(1)}, make(chan int)
		for i := range 20 {
			m.enqueue(&jsonrpc.Request{Params: make([]byte, 1<<16)}, func() { passed <- i })
		}
		if got := m.requests.Used(); got < 20<<16 {
			t.Errorf("got %d bytes charged for the queue", got)
		}
		for want := range 20 {
			if got := <-passed; got != want {
				t.Errorf("got message %d, want %d", got, want)
			}
		}
		if synctest.Wait(); m.requests.Used() != 0 {
			t.Errorf("%d bytes stay charged", m.requests.Used())
		}
	})
}

func TestOversizedResponsesPassOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := newMemory(1)
		var charges []*responseCharge
		read := func(caller string, size int64) <-chan error {
			c, done := &responseCharge{memory: &sessionMemory{memory: shared, caller: caller}}, make(chan error, 1)
			charges = append(charges, c)
			go func() { done <- c.add(t.Context(), size) }()
			synctest.Wait()
			return done
		}
		first, second, other := read("a", 100<<20), read("a", 100<<20), read("b", 1<<20)
		if len(first) != 1 || len(second) != 0 || len(other) != 1 {
			t.Fatal("want only the second oversized response to wait")
		}
		charges[0].release()
		if err := <-second; err != nil {
			t.Error(err)
		}
		for _, c := range charges {
			c.release()
		}
		if shared.responses.Used() != 0 || len(shared.oversized) != 0 {
			t.Errorf("%d bytes stay charged", shared.responses.Used())
		}
	})
}
