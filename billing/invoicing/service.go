package invoicing

import (
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Client is a connection to the ledger's public API. [creto.Client] implements it.
type Client interface {
	grpc.ClientConnInterface
	EachAccepted(ctx context.Context, tenant nhi.ID, kind string, from, to uint64, fn func(leaf *verify.Leaf, payload []byte) error) error
}

// Log is the export of one period, with payloads and a proof that no event is missing.
type Log interface {
	Header() *verify.CompletenessHeader
	// Verify passes each leaf to visit and returns an error unless the proof is valid.
	// It is called more than once.
	Verify(ctx context.Context, visit func(leaf *verify.Leaf, payload []byte) error) (*verify.Report, error)
}

// IndexedLog is a Log that can list the sources of its usage without being read, and that has
// access to the leaves before its period.
type IndexedLog interface {
	Log
	// Sources returns at least the sources that concern the draft. If carry is not nil, they
	// include the sources of the earlier leaves that it reads.
	Sources(ctx context.Context, draft *invoice.Draft, carry *invoice.Carry) (*invoice.Sources, error)
	// ReadHistory adds the leaves that change recurring meters, from the start of the whole log.
	ReadHistory(ctx context.Context, terms *invoice.Terms, carry *invoice.Carry) error
}

// Source is an invoice with the log and price book to compute it from.
type Source struct {
	Invoice *invoice.Invoice
	Log     Log
	Book    *price.Book
	Books   []*price.Book // the others in its terms, unless the evidence or the cluster has them
	// Trust is the trust file that verifies an exported Log. It shows where restores have ended the log, and can be nil.
	Trust *verify.Trust
}

// Config holds the dependencies of a Service.
type Config struct {
	// Call runs fn with a client. Logs are never read inside fn, so Call may set a short deadline.
	// If Call is nil, the service works offline and reports ledger checks as NotChecked.
	Call func(ctx context.Context, fn func(context.Context, Client) error) error
	// Warn receives problems that do not stop an operation. It may be nil.
	Warn func(*Error)
}

// Service drafts, checks and rerates invoices. It has no state and never writes to the ledger.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg} }

// Connected returns a Service that uses one client and reports no warnings.
func Connected(cl Client) *Service {
	return New(Config{Call: func(ctx context.Context, fn func(context.Context, Client) error) error { return fn(ctx, cl) }})
}

func (s *Service) offline() bool { return s.cfg.Call == nil }

func (s *Service) call(ctx context.Context, fn func(context.Context, Client) error) error {
	if s.offline() {
		return newError(Offline, "a customer's billing terms require a connection to the cluster")
	}
	return s.cfg.Call(ctx, fn)
}

func (s *Service) warn(code Code, format string, args ...any) {
	if s.cfg.Warn != nil {
		s.cfg.Warn(newError(code, format, args...))
	}
}
