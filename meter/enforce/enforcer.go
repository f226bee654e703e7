package enforce

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
)

// Defaults and bounds.
const (
	DefaultTTL     = kind.DefaultLeaseTTL
	DefaultMaxHold = time.Hour

	maxPools    = 1 << 17   // accounts and meters
	maxSlots    = 1 << 12   // sets of dimensions of each
	maxWaiters  = 1 << 16   // calls that wait for one budget
	maxVerdicts = 128 << 10 // decisions that are remembered
	maxPaths    = 16 << 10  // accounts whose place in the tree is remembered
	maxEvents   = 256       // of one request,
	maxBodies   = 16 << 10  // and the bytes of their bodies: with their addenda and all else, they fit under one signature
	markSteps   = 8         // in how many steps a lease's mark rises
	firstUnits  = 16        // a first lease has room for so many spends like the one that wants it
	denialTime  = 250 * time.Millisecond
	tickTime    = 100 * time.Millisecond
	lookEvery   = 5 // ticks
	grace       = 5 * time.Second
	awayTime    = 3 * time.Second // without anybody to reach: longer than it takes to elect another leader
	tryTime     = 6 * time.Second // for one attempt to have a request decided
	// Clocks run at slightly different rates, and an answer takes time to be acted upon: a lease ends this much earlier here.
	clockError  = 1000 // a part of its length
	clockMargin = 50 * time.Millisecond
)

// Event is one thing that an enforcer says to the ledger, to be signed.
type Event struct {
	Kind    string `cbor:"1,keyasint"`
	Account nhi.ID `cbor:"2,keyasint"`
	Body    []byte `cbor:"3,keyasint"`
}

// Result is the ledger's final word on an event.
type Result struct {
	Outcome verify.OutcomeCode
	Detail  []byte // by kind
	Time    int64  // stamp of its leaf, ns of consensus time
}

// Ledger is the ledger as an enforcer needs it.
type Ledger interface {
	// Sign puts events into one signed request. It is called from several goroutines.
	Sign(events []Event) (request []byte, err error)
	// Send has the events of a request decided, in their order and once, however often it is sent. An error says nothing about what
	// became of them; it wraps ErrAway if nobody could be reached who decides.
	Send(ctx context.Context, request []byte) ([]Result, error)
}

// Meters knows the definitions of meters. An error wraps ErrAway if a definition cannot be read.
type Meters interface {
	// CheckMeter is asked by Budget. Nothing is spent of a meter for which it returns an error.
	CheckMeter(meter string) error
	// ParseAmount returns the integer that the ledger stores for an amount such as 1500 or 90s.
	ParseAmount(meter, text string) (uint64, error)
	// FormatAmount is the reverse of ParseAmount.
	FormatAmount(meter string, n uint64) string
}

// Config says what an enforcer works with. Ledger is required.
type Config struct {
	Ledger Ledger
	// Authorities tells what the agent may do, for Allow; without them only quotas are decided here.
	Authorities Authorities
	// Recalls tells which leases the ledger wants back; without them each is spent from until its time is over.
	Recalls Recalls
	// Meters knows the meters' scales; without them every meter counts whole units.
	Meters Meters
	// Owner names who signs, and on which ledger: a journal is good for no other.
	Owner string
	// Journal is the file that says, after a crash, how much was spent at least and at most. Without one a crash leaves the rest of the leases
	// burned until the quota's owner writes it off.
	Journal string
	// Spool is how many bytes of reports may wait in the journal for the ledger. Default DefaultSpool.
	Spool int64
	// TTL is how long leases last: so long does an enforcer go on without the ledger, and so long at most after its authority
	// has gone. Default DefaultTTL.
	TTL time.Duration
	// MaxHold is how long something may be held after its lease has ended; then it counts as spent. Default DefaultMaxHold.
	MaxHold time.Duration
	// Logger hears of what the enforcer cannot tell a caller; default: nobody.
	Logger *slog.Logger
}

// Enforcer holds leases and spends them. It is safe for concurrent use; what needs the ledger waits until Run runs.
type Enforcer struct {
	cfg    Config
	start  time.Time
	asleep func() int64 // for how long the machine has slept since it booted, ns
	booted int64        // what that was at the start
	slept  atomic.Int64 // and how much more it is now, as far as is known

	mu    sync.RWMutex
	pools map[poolKey]*pool // guarded by mu

	todo  queue[*pool]  // that the loop is to look after
	rise  queue[*pool]  // whose lease's mark is to rise
	notes queue[*note]  // that are to be kept
	ended chan struct{} // closed when Run has returned

	lost     atomic.Int64          // since when the ledger cannot be reached; 0 = it can, as far as is known
	judge    atomic.Pointer[judge] // authority in force, as far as is known
	news     news
	backlog  backlog
	held     holdings
	verdicts *authz.Cache[*verdict]
	paths    *authz.Cache[[]nhi.ID]

	// Of the loop alone.
	plans     plans // of when to look after pools that nobody asks for
	journal   *journal
	recovered bool     // what an earlier run left is settled
	pending   *request // signed, and not answered yet
	rest      []job    // that did not fit into it
}

type poolKey struct {
	account nhi.ID
	meter   string
}

// New returns an enforcer, which begins with Run.
func New(c Config) (*Enforcer, error) {
	if c.Ledger == nil {
		return nil, errors.New("make enforcer: no ledger")
	}
	if c.TTL == 0 {
		c.TTL = DefaultTTL
	}
	if c.TTL < time.Second || c.TTL > kind.MaxLeaseTTL {
		return nil, errors.New("make enforcer: lease duration must be between 1s and 24h")
	}
	if c.MaxHold == 0 {
		c.MaxHold = DefaultMaxHold
	}
	if c.Spool == 0 {
		c.Spool = DefaultSpool
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Enforcer{
		cfg: c, verdicts: authz.NewCache[*verdict](maxVerdicts), paths: authz.NewCache[[]nhi.ID](maxPaths),
		start: time.Now(), asleep: suspended, booted: suspended(), pools: make(map[poolKey]*pool),
		todo: newQueue[*pool](), rise: newQueue[*pool](), notes: newQueue[*note](), ended: make(chan struct{}),
		held: holdings{byID: make(map[uint64]opening), early: make(map[uint64]kind.RecallReason), added: make(chan struct{}, 1), stopped: newQueue[opening]()},
	}, nil
}

// ParseAmount is [Meters.ParseAmount].
func (e *Enforcer) ParseAmount(meter, text string) (uint64, error) {
	if e.cfg.Meters == nil {
		return strconv.ParseUint(text, 10, 63)
	}
	return e.cfg.Meters.ParseAmount(meter, text)
}

// Budget returns what can be spent of a meter at an account. Dimensions (provider, model, …) are recorded with what is spent; keep one
// Budget for each set of them. The first spend asks for a lease.
func (e *Enforcer) Budget(account nhi.ID, meter string, dims ...kind.Dim) *Budget {
	if meters := e.cfg.Meters; meters != nil {
		if err := meters.CheckMeter(meter); err != nil {
			return &Budget{pool: &pool{e: e, account: account, meter: meter}, slot: noSlot, err: err}
		}
	}
	key := poolKey{account, meter}
	e.mu.RLock()
	p := e.pools[key]
	e.mu.RUnlock()
	if p == nil {
		e.mu.Lock()
		if p = e.pools[key]; p == nil {
			p = &pool{e: e, account: account, meter: meter, dims: [][]kind.Dim{nil}}
			if len(e.pools) >= maxPools {
				e.mu.Unlock()
				return &Budget{pool: p, slot: noSlot, err: ErrTooMany}
			}
			e.pools[key] = p
		}
		e.mu.Unlock()
	}
	if len(dims) == 0 {
		return &Budget{pool: p}
	}
	dims = slices.Clone(dims)
	slices.SortFunc(dims, func(a, b kind.Dim) int { return strings.Compare(a.Name, b.Name) })
	slot, err := p.slotOf(dims)
	return &Budget{pool: p, slot: slot, err: err}
}

// now reads a clock that nobody sets: ns since the enforcer was made, time in which the machine was suspended included, as far as the enforcer has
// noticed it (within tickTime).
func (e *Enforcer) now() int64 { return int64(time.Since(e.start)) + e.slept.Load() }

// away says whether the ledger could not be reached for longer than a change of leaders takes. One that answers is not away, whatever it says.
func (e *Enforcer) away(now int64) bool {
	lost := e.lost.Load()
	return lost != 0 && now-lost > int64(awayTime)
}

func (e *Enforcer) queue(p *pool) { e.todo.add(p) }

// raise asks for a higher mark of the lease that a pool spends from.
func (e *Enforcer) raise(p *pool) {
	if p.raising.CompareAndSwap(false, true) {
		e.rise.add(p)
	}
}

// queue hands things from those who spend to a goroutine that looks after them.
type queue[T comparable] struct {
	*sync.Mutex
	list *[]T
	wake chan struct{}
}

func newQueue[T comparable]() queue[T] {
	return queue[T]{new(sync.Mutex), new([]T), make(chan struct{}, 1)}
}

func (q queue[T]) add(x T) {
	q.Lock()
	*q.list = append(*q.list, x)
	q.Unlock()
	q.signal()
}

func (q queue[T]) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q queue[T]) take() []T {
	q.Lock()
	defer q.Unlock()
	list := *q.list
	*q.list = nil
	return list
}

// remove says whether something was still there, and is not any more.
func (q queue[T]) remove(x T) bool {
	q.Lock()
	defer q.Unlock()
	i := slices.Index(*q.list, x)
	if i >= 0 {
		*q.list = slices.Delete(*q.list, i, i+1)
	}
	return i >= 0
}
