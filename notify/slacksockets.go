package notify

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// socketPoll is how often Run checks leadership.
	socketPoll = 250 * time.Millisecond
	// scanPause times the duration of a scan of all tenants passes before the next one.
	scanPause = 100
)

// socketSet is the leader's Socket Mode state. Its zero value is ready.
type socketSet struct {
	mu       sync.Mutex
	links    map[credential]*link
	channels map[slackApp][]socketChannel // slices are replaced, never changed
}

// socketChannel is a channel in Socket Mode with the link of its own token.
type socketChannel struct {
	*endpoint
	row  outbox.Channel
	link *link
}

// Run keeps one Socket Mode connection per Slack app while the node leads. When ctx ends, it cancels
// the clicks in progress and waits until their users are told.
func (s *Service) Run(ctx context.Context) error {
	var links sync.WaitGroup
	defer s.clicks.abort()
	defer links.Wait()
	links.Go(func() { s.reportLinks(ctx) })
	var scanned uint64 // the Raft index of the last scan
	var nextScan time.Time
	for sleepUnless(ctx, socketPoll, nil) {
		if !s.cfg.Leading() {
			s.setSocketChannels(ctx, nil, &links)
			scanned, nextScan = 0, time.Time{}
			continue
		}
		if start := time.Now(); start.After(nextScan) {
			found, index, err := s.scanSocketChannels(ctx, scanned)
			if err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrNoLedger) {
				s.cfg.Logger.Warn("cannot read the Slack channels", "err", err)
			} else if err == nil && index != scanned {
				s.setSocketChannels(ctx, found, &links)
				scanned = index
			}
			nextScan = start.Add(min(scanPause*time.Since(start), socketTimeout))
		}
	}
	return ctx.Err()
}

// Drain refuses new clicks and waits for those in progress. Call it while the node can still commit.
func (s *Service) Drain(ctx context.Context) { s.clicks.drain(ctx) }

// scanSocketChannels returns all tenants' channels in Socket Mode, unless the state is still at the
// Raft index last.
func (s *Service) scanSocketChannels(ctx context.Context, last uint64) (found []socketChannel, index uint64, err error) {
	snap, err := s.cfg.Log.Read()
	if err != nil {
		return nil, 0, err
	}
	defer snap.Close()
	if snap.Index() == last {
		return nil, last, nil
	}
	tenants, err := snap.Tenants(0, math.MaxInt)
	if err != nil {
		return nil, 0, err
	}
	for _, t := range tenants {
		names, err := slackChannelNames(snap, t)
		if len(names) > 0 {
			err = s.cfg.Approvals.Read(ctx, t.ID, cretov1.Consistency_CONSISTENCY_STALE, func(state *approvalapi.State) error {
				for _, name := range names {
					if e := slackEndpoint(state, name); e != nil && e.Settings.SocketMode {
						row, _ := outbox.GetChannel(state.View, name)
						found = append(found, socketChannel{endpoint: e, row: row})
					}
				}
				return nil
			})
		}
		if err != nil && ctx.Err() == nil { // one unreadable tenant must not disconnect the others
			s.cfg.Logger.Warn("cannot read the Slack channels", "tenant", t.ID, "err", err)
		}
	}
	return found, snap.Index(), ctx.Err()
}

func slackChannelNames(snap *ledger.Snapshot, t ledger.Tenant) (names []string, err error) {
	if closed, err := snap.Closed(t.Slot); closed || err != nil {
		return nil, err
	}
	v, err := snap.View(t)
	if err != nil {
		return nil, err
	}
	err = ledger.Guard(func() error {
		for _, c := range outbox.Channels(v) {
			if c.Type == channel.Slack {
				names = append(names, c.Name)
			}
		}
		return nil
	})
	return names, err
}

// setSocketChannels starts a link for each new credential, and stops those that no channel uses.
func (s *Service) setSocketChannels(ctx context.Context, found []socketChannel, running *sync.WaitGroup) {
	set := &s.sockets
	set.mu.Lock()
	defer set.mu.Unlock()
	links, channels := make(map[credential]*link), make(map[slackApp][]socketChannel)
	slots := make(map[slackApp]chan struct{})
	for cred, l := range set.links {
		slots[cred.app] = l.slot
	}
	for _, c := range found {
		cred := c.credential()
		if slots[cred.app] == nil {
			slots[cred.app] = make(chan struct{}, 1)
		}
		if links[cred] == nil {
			links[cred] = set.links[cred]
		}
		if links[cred] == nil {
			ctx, stop := context.WithCancel(ctx)
			l := &link{
				credential: cred, slot: slots[cred.app], wake: make(chan struct{}, 1), checked: make(chan struct{}), stop: stop, stopped: ctx.Done(),
			}
			links[cred] = l
			running.Go(func() { s.runLink(ctx, l) })
		}
		c.link = links[cred]
		channels[cred.app] = append(channels[cred.app], c)
	}
	for cred, l := range set.links {
		if links[cred] == nil {
			l.stop()
		}
	}
	set.links, set.channels = links, channels
}

func (set *socketSet) channelsOf(app slackApp) []socketChannel {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.channels[app]
}

// linkOf returns nil until a scan has found the channel.
func (set *socketSet) linkOf(tenant nhi.ID, name string, cred credential) *link {
	for _, c := range set.channelsOf(cred.app) {
		if c.tenant == tenant && c.name == name && c.link.credential == cred {
			return c.link
		}
	}
	return nil
}

// testSocket checks that a channel's token opens a connection now, and that its link works. A
// failure is never a rate limit of the channel, since messages do not use the socket.
func (s *Service) testSocket(ctx context.Context, e *endpoint) error {
	cred := e.credential()
	probe, err := s.openSocket(ctx, cred)
	if err != nil {
		return errors.New(cred.describe(err))
	}
	probe.close()
	ctx, cancel := context.WithTimeout(ctx, stableAfter+socketTimeout/2)
	defer cancel()
	problem := cred.describe(errors.New("the leader has not connected yet; test again"))
	for woken := false; ; {
		if l := s.sockets.linkOf(e.tenant, e.name, cred); l != nil {
			switch checked, _, current := l.status(); {
			case checked && current == "":
				return nil
			case checked:
				if problem = current; !woken {
					woken = true
					select {
					case l.wake <- struct{}{}:
					default:
					}
				}
			}
		}
		if !sleepUnless(ctx, socketPoll/5, nil) {
			return errors.New(problem)
		}
	}
}
