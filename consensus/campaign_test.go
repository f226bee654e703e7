package consensus

import (
	"testing"
	"time"
)

func TestCampaign(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, func(cfg *Config) { cfg.Heartbeat, cfg.Election, cfg.LeaderLease = time.Hour, time.Hour, time.Hour })
		defer c.stopAll()
		b := c.members["b"].node
		b.Campaign()
		time.Sleep(time.Second)
		if !b.Leading() {
			t.Fatal("it does not lead a second after it has asked to")
		}
		term := b.State().Term
		for _, m := range c.members {
			m.node.Campaign()
		}
		time.Sleep(time.Second)
		if got := b.State().Term; got != term || !b.Leading() {
			t.Errorf("after campaigns of nodes that know a leader: got term %d, want the leader of term %d still", got, term)
		}
	})
}
