package kafka

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// connectErrors keeps the last failure to connect, which the client retries without reporting it.
type connectErrors struct {
	secrets *credentials
	last    atomic.Pointer[string]
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (h *connectErrors) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		h.last.Store(new(fmt.Sprintf("broker %s: %v", net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), h.secrets.hide(err))))
	}
}

// reportStalls warns while records wait and none is acknowledged, until ctx ends.
func (s *Sink) reportStalls(ctx context.Context) {
	const repeatEvery = 6 // intervals
	tick := time.NewTicker(s.stallInterval)
	defer tick.Stop()
	var acknowledged uint64
	var waiting int64
	for stalled := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		acknowledgedBefore, waitingBefore := acknowledged, waiting
		acknowledged, waiting = s.acknowledged.Load(), s.client.BufferedProduceRecords()
		if acknowledged != acknowledgedBefore || waitingBefore == 0 || waiting == 0 {
			if stalled > 0 && acknowledged != acknowledgedBefore {
				s.config.Logf("kafka is acknowledging records again")
			}
			if acknowledged != acknowledgedBefore {
				s.connectErrors.last.Store(nil)
			}
			stalled = 0
			continue
		}
		if stalled++; stalled%repeatEvery == 1 {
			cause := "check the brokers and the topic's in-sync replicas"
			if last := s.connectErrors.last.Load(); last != nil {
				cause = *last
			}
			s.config.Logf("warning: kafka has acknowledged nothing for %v (records waiting: %d), still retrying: %s",
				time.Duration(stalled)*s.stallInterval, waiting, cause)
		}
	}
}
