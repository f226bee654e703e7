package creto

import (
	"context"
	"strings"
	"sync"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// ledgerKindWait limits how long signing waits for a node to say whether its ledger is for tests.
	ledgerKindWait = 2 * time.Second
	// ledgerKindPause is the time until the next attempt, if no node has answered.
	ledgerKindPause = time.Minute
)

// ledgerKind remembers whether a cluster has a test ledger, whose clock can be moved.
type ledgerKind struct {
	mu          sync.Mutex
	known, test bool
	retry       time.Time
}

func (k *ledgerKind) set(test bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known, k.test = true, test
}

// hasTestLedger asks a node once. It is false while none has answered, and for a nil client.
func (c *Client) hasTestLedger() bool {
	if c == nil {
		return false
	}
	k := &c.ledgerKind
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.known && !time.Now().Before(k.retry) {
		ctx, cancel := context.WithTimeout(context.Background(), ledgerKindWait)
		defer cancel()
		r, err := cretov1.NewLedgerServiceClient(c).GetTrust(ctx, &cretov1.GetTrustRequest{}) // needs no token
		k.known, k.test, k.retry = err == nil, strings.HasSuffix(r.GetRead().GetTimeQuality(), " TEST"), time.Now().Add(ledgerKindPause)
	}
	return k.test
}
