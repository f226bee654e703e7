// Package accounting records the inference gateway's model calls in the ledger.
//
// [Client.Reserve] holds the maximum cost of a call, and [Client.Settle] replaces the hold with the
// actual cost. The package signs these events in batches, sends each until the ledger has decided
// it, and keeps settlements in a [Spool] meanwhile. It renews the leases of long calls, so that those
// of a dead gateway soon count as unresolved. It knows nothing about requests or prices.
package accounting

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Conn is the part of [creto.Client] that this package uses.
type Conn interface {
	grpc.ClientConnInterface
	Submit(context.Context, *cretov1.SubmitRequest) ([]*creto.Result, error)
}

// Config configures a [Client]. All fields are required.
type Config struct {
	Conn     Conn
	ID       nhi.ID          // the gateway's
	Key      *nhi.PrivateKey // the gateway's
	LedgerID nhi.Digest
	Tenant   nhi.ID
	Spool    *Spool
	// Timeout is how long Reserve waits for the ledger.
	Timeout time.Duration
	Log     *slog.Logger
	// Warn is told why a batch must be sent again.
	Warn func(error)
}

// Client reserves and settles the calls of one gateway process. It sends events only during
// [Client.Run].
type Client struct {
	config   Config
	instance [8]byte // identifies the process
	batcher  *batcher
	traffic  traffic
	running  runningCalls
	adopted  map[uint64]bool // see Adopt
	marker   marker          // of this process

	numbering   sync.Mutex // see spoolSettlement
	settlements uint64     // the last sequence number

	pending   Pending // of all callers
	unsettled atomic.Int64
	freed     chan struct{}

	stopped    chan struct{} // closed when Run's context ends
	background sync.WaitGroup
}

// New returns a client. Call [Client.Recover] and start [Client.Run] before the first reservation.
func New(config Config) *Client {
	c := &Client{config: config, batcher: newBatcher(config), freed: make(chan struct{}), stopped: make(chan struct{})}
	c.running.calls = map[uint64]*runningCall{}
	rand.Read(c.instance[:]) // never fails
	return c
}

// Run sends events until ctx ends. It returns when the client no longer uses Conn or Spool.
func (c *Client) Run(ctx context.Context) {
	for range submitters {
		c.background.Go(func() { c.batcher.run(ctx) })
	}
	c.renewLeases(ctx)
	close(c.stopped)
	c.background.Wait()
}

// Flush sends the queued settlements without waiting for a reservation to share their batch.
func (c *Client) Flush() { c.batcher.flush() }

// Unsettled counts the settlements, spares and abandoned reservations that the ledger has not decided.
func (c *Client) Unsettled() int64 { return c.unsettled.Load() }

// Stalled reports whether events are in flight and the ledger has decided none for d.
func (c *Client) Stalled(d time.Duration) bool { return c.batcher.stalled(d) }

// LastError returns why the last batch must be sent again, or nil if the ledger has decided it.
func (c *Client) LastError() error {
	c.batcher.mu.Lock()
	defer c.batcher.mu.Unlock()
	return c.batcher.lastErr
}

// Caller names the holder of a token in an event.
type Caller struct {
	Token          nhi.Digest
	Agent, Account nhi.ID
	Link           nhi.LinkID
}

// NewCaller returns the caller with the IDs from an RPC's response.
func NewCaller(token, agent, account, link []byte) (c Caller) {
	copy(c.Token[:], token)
	copy(c.Agent[:], agent)
	copy(c.Account[:], account)
	copy(c.Link[:], link)
	return c
}

// newEvent returns an event that the gateway signs for a caller. It has no sequence number: a
// reservation can be withdrawn or die with the process, and an auditor would see a missing record.
func (c *Client) newEvent(by Caller, kind string, body []byte) *nhi.Event {
	ev := &nhi.Event{
		V: 1, LedgerID: c.config.LedgerID, Tenant: c.config.Tenant, Kind: kind, Agent: by.Agent, Link: by.Link, Account: by.Account, Body: body,
		Seq: nhi.Seq{Instance: c.instance}, ClientTime: time.Now().UnixNano(),
	}
	ev.ID = newEventID()
	rand.Read(ev.Nonce[:])
	ev.Gateway = &nhi.Gateway{Token: by.Token, Intent: sha256.Sum256(slices.Concat(ev.Nonce[:], body))}
	return ev
}

// newEventID starts with the time, because IDs that ascend are cheaper for the ledger to store.
func newEventID() (id [16]byte) {
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	rand.Read(id[6:]) // never fails
	return id
}
