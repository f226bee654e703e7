package consensus

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// patience is how long a storage call may take: beyond handOver a leader asks another voter to lead, beyond leader it stops,
// beyond limit any node stops.
type patience struct{ handOver, leader, limit time.Duration }

// overdue watches one storage call. Its timer goes through the stages of patience; nothing runs for a call that is quick.
type overdue struct {
	s  *failstop
	op string
	// mu guards what follows.
	mu    sync.Mutex
	stage int
	timer *time.Timer
	ended bool
}

func (s *failstop) watch(op string) *overdue {
	o := &overdue{s: s, op: op}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.timer = time.AfterFunc(s.patience.handOver, o.next)
	return o
}

// next ends one stage of a call that has not returned.
func (o *overdue) next() {
	p := &o.s.patience
	o.mu.Lock()
	if o.ended {
		o.mu.Unlock()
		return
	}
	stage := o.stage
	o.stage++
	switch stage {
	case 0:
		o.timer.Reset(p.leader - p.handOver)
	case 1:
		o.timer.Reset(p.limit - p.leader)
	}
	o.mu.Unlock()
	switch stage {
	case 0:
		o.s.late(o.op)
	case 1:
		if o.s.leading() {
			o.s.fail(ExitStorage, fmt.Errorf("%s: no answer from storage within %v while leading", o.op, p.leader))
		}
	default:
		o.s.fail(ExitStorage, fmt.Errorf("%s: no answer from storage within %v", o.op, p.limit))
	}
}

func (o *overdue) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ended = true
	o.timer.Stop()
}

// rawLeading is whether the library believes that this node leads. It may be asked while the library's main goroutine
// hangs.
func (n *Node) rawLeading() bool {
	select {
	case <-n.started:
		return n.raft.State() == raft.Leader
	default:
		return false
	}
}

// storageLate is told of a storage call that takes longer than [Config.HandOverTimeout]. A leader whose disk hangs goes on
// to send heartbeats from another goroutine of the library, so that nobody else asks for an election, while the goroutine that
// could transfer the leadership is the one that hangs. So the request to lead is sent from here, to one healthy voter after another,
// until some member has gone on to a later term. It is a request only: an election decides.
func (n *Node) storageLate(op string) {
	n.metrics.late.Inc()
	n.writes.stalled()
	n.log.Warn("storage is late", "op", op, "after", n.cfg.HandOverTimeout.String())
	if !n.rawLeading() || n.superseded() || n.handingOver.Swap(true) {
		return
	}
	defer n.handingOver.Store(false)
	term := n.raft.CurrentTerm()
	for _, to := range n.successors(diskHealthy) {
		n.metrics.handovers.Inc()
		n.log.Warn("asking another node to lead, since storage is late here", "node", to.ID)
		if err := n.askToLead(to); err != nil {
			n.log.Warn("cannot ask it", "node", to.ID, "error", err.Error())
			continue
		}
		if !n.stillLeads(term, 2*n.cfg.Election) {
			return
		}
	}
}

// stillLeads waits until the leadership of term is over, and reports whether it is not within d.
func (n *Node) stillLeads(term uint64, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	ticker := time.NewTicker(max(n.cfg.Heartbeat/10, time.Millisecond))
	defer ticker.Stop()
	for {
		if !n.rawLeading() || n.raft.CurrentTerm() != term || n.trans.progress.newestTerm() > term {
			return false
		}
		select {
		case <-timer.C:
			return true
		case <-n.dead:
			return false
		case <-n.closed:
			return false
		case <-ticker.C:
		}
	}
}

// successors are the other voters whose last reported condition is no worse than worst: the
// healthiest first, and among those the one with the longest log.
func (n *Node) successors(worst condition) []Server {
	p := &n.trans.progress
	var out []Server
	for _, s := range n.servers() {
		if s.Voter && s.ID != n.cfg.NodeID && p.condition(s.ID) <= worst {
			out = append(out, s)
		}
	}
	slices.SortStableFunc(out, func(a, b Server) int {
		return cmp.Or(cmp.Compare(p.condition(a.ID), p.condition(b.ID)), cmp.Compare(p.match(b.ID), p.match(a.ID)))
	})
	return out
}

// maxProgress bounds the members whose progress is kept; beyond it, it is forgotten.
const maxProgress = 64

// progress is what the answers of other members have shown.
type progress struct {
	// mu guards what follows.
	mu      sync.Mutex
	matched map[string]uint64
	// last is the last entry in the member's log by its own word; behind are those that need what this log has no more.
	last map[string]uint64
	// Each with its last entry then: one that has another since has taken over state, or gets entries again.
	behind map[string]uint64
	// taking has the members that were behind, until they have caught up.
	taking map[string]bool
	heard  map[string]time.Time
	term   uint64
	// conditions are those in each member's last answer.
	conditions map[string]condition
	// resumed is where members were last said to go on, and how often in a row.
	resumed map[string]resumption
}

type resumption struct {
	index uint64
	times int
}

// stuckAfter is how often a member may be said to go on behind one entry without going on.
const stuckAfter = 3

// stuck notes that replication to a member is to go on behind an entry, and says whether it was said stuckAfter times before, while nothing behind that
// entry has got there: the library would go on like this for ever.
func (p *progress) stuck(id string, index uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.resumed[id]
	if r.index != index {
		r = resumption{index: index}
	}
	r.times++
	if p.resumed == nil || len(p.resumed) >= maxProgress {
		p.resumed = make(map[string]resumption)
	}
	if r.times > stuckAfter {
		delete(p.resumed, id)
		return true
	}
	p.resumed[id] = r
	return false
}

// lastOf is the last entry in a member's log, as it has said.
func (p *progress) lastOf(id string) (uint64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, ok := p.last[id]
	return i, ok
}

func (p *progress) setBehind(id string, behind bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !behind {
		delete(p.behind, id)
		return
	}
	if p.behind == nil || len(p.behind) >= maxProgress {
		p.behind = make(map[string]uint64)
	}
	p.behind[id] = p.last[id]
	if p.taking == nil || len(p.taking) >= maxProgress {
		p.taking = make(map[string]bool)
	}
	p.taking[id] = true
}

// takerSilence is how long the log is kept for a member that does not respond. One that has received state checks all of it before it
// starts again.
const takerSilence = 12 * time.Hour

// catchingUp says whether a member was found behind and has not reached the entry at begin since. The first entries that it takes
// are not enough: after a long transfer, it needs a long time for the rest.
func (p *progress) catchingUp(id string, begin uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, behind := p.behind[id]; !behind && begin > 0 && p.matched[id] >= begin {
		delete(p.taking, id)
	}
	return p.taking[id] && time.Since(p.heard[id]) < takerSilence
}

func (p *progress) peer(id string) Peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, behind := p.behind[id]
	return Peer{
		ID: id, LastIndex: p.last[id], Contact: p.heard[id], NeedsState: behind && at == p.last[id],
		Impairment: p.conditions[id].impairment(),
	}
}

func (p *progress) condition(id string) condition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conditions[id]
}

func (p *progress) see(id string, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.term = max(p.term, resp.Term)
	if p.last == nil || len(p.last) >= maxProgress {
		p.last = make(map[string]uint64)
	}
	p.last[id] = resp.LastLog
	if p.heard == nil || len(p.heard) >= maxProgress {
		p.heard = make(map[string]time.Time)
	}
	p.heard[id] = time.Now()
	if p.conditions == nil || len(p.conditions) >= maxProgress {
		p.conditions = make(map[string]condition)
	}
	p.conditions[id] = decodeCondition(resp.Addr)
	if !resp.Success || args.PrevLogEntry == 0 && len(args.Entries) == 0 {
		return
	}
	if p.matched == nil || len(p.matched) >= maxProgress {
		p.matched = make(map[string]uint64)
	}
	p.matched[id] = args.PrevLogEntry + uint64(len(args.Entries))
	if r, ok := p.resumed[id]; ok && p.matched[id] > r.index {
		delete(p.resumed, id)
	}
	delete(p.behind, id)
}

// match is the last entry that a member is known to share with this node.
func (p *progress) match(id string) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.matched[id]
}

// newestTerm is the highest term seen in an answer.
func (p *progress) newestTerm() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.term
}
