package guest

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A node can send its request and die before the guest starts.
func TestHelloCountsWhenTheNodeHasReadTheReply(t *testing.T) {
	for name, alive := range map[string]bool{"dead": false, "alive": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				defer near.Close()
				orphaned := make(chan struct{}, 1)
				srv := &server{orphaned: time.AfterFunc(helloTimeout, func() { orphaned <- struct{}{} })}
				go srv.serve(&stream{Conn: far})
				node := &stream{Conn: near}
				if err := node.send(appendMessage(nil, request{Op: opHello})); err != nil {
					t.Fatal(err)
				}
				var r reply
				if err := node.receive(&r, maxMessage); err != nil || r.Version != protocolVersion {
					t.Fatalf("got %+v, %v, want version %d", r, err, protocolVersion)
				}
				if alive {
					node.Close()
				}
				time.Sleep(2 * helloTimeout)
				if got := len(orphaned) > 0; got == alive {
					t.Errorf("got orphaned = %v, want %v", got, !alive)
				}
			})
		})
	}
}
