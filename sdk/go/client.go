package creto

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/backupwait"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Bounds of a client.
const (
	DefaultAttempts       = 12
	DefaultAttemptTimeout = 15 * time.Second // of one attempt of a call that does not wait for anything
	maxMessage            = 8 << 20          // bytes of one answer
	minBackoff            = 50 * time.Millisecond
	maxBackoff            = 2 * time.Second
)

// Options say how to reach a cluster and as whom. Addrs is required, and gRPC addresses also need CA or Source.
type Options struct {
	// Addrs are gRPC addresses, host:port, of any of the nodes. Calls go to one of them and move on to the next when it does
	// not answer. They can instead be URLs of the HTTP API, such as https://creto.example.org. A URL accepts only tokens,
	// and is verified with the system's roots, SSL_CERT_FILE and CA.
	Addrs []string
	// CA is the file with the cluster's trust bundle, PEM. CAPEM is its content, for callers that have it already.
	CA    string
	CAPEM []byte
	// Cert and Key are the files of the caller's SVID: needed for what operators do, not for signed events.
	// These files and CA are read again for each new connection.
	Cert, Key string
	// Source has SVID and bundle instead of the files above, for programs that renew them while they run.
	Source *spiffe.Source
	// Token is the tenant's read token. A caller with neither token nor SVID can see no tenant.
	Token string
	// TokenSource replaces Token, for programs that renew it while they run. It is called for each
	// request, concurrently.
	TokenSource func() string
	// Credentials replace Token and TokenSource. A call fails with their error if they have no token,
	// and a refused call is repeated once if they then have a new one.
	Credentials *Credentials
	// Attempts is how often a call is tried; 0 = DefaultAttempts. The context's deadline ends them in any case.
	Attempts int
	// AttemptTimeout bounds one attempt; 0 = DefaultAttemptTimeout.
	AttemptTimeout time.Duration
	// Now is the clock that certificates are checked with; nil = time.Now.
	Now func() time.Time

	// Scales declares, by meter, how many decimal places the program's amounts and results have. With
	// {"gpu_seconds": 3}, 3600 is 3.6 seconds. Usage and reservations get a *ScaleError unless their meter
	// has the declared scale, which by default is 0. A caller without a token cannot read meters, and must
	// declare each one that is not standard.
	Scales map[string]int
	// SkipScaleCheck is for programs that convert every amount with its meter's definition themselves.
	SkipScaleCheck bool

	// OnBackupPending is called, possibly concurrently, when a change is in force but the cluster's
	// bucket did not store it within seconds. A restore could lose that change. The call succeeds.
	OnBackupPending func()

	// Window fixes the flow control window, in bytes. By default gRPC sizes it with pings, which
	// suits downloads but doubles the packets of small calls.
	Window int32
}

// Client is a connection to a cluster. It is a grpc.ClientConnInterface, so the generated clients work over it, with
// failover and retries: cretov1.NewMeterServiceClient(client). It is safe for concurrent use.
type Client struct {
	conns           []nodeConn
	current         atomic.Uint32
	creds           *Credentials
	attempts        int
	timeout         time.Duration
	scales          *scales
	onBackupPending func() // may be nil
	ledgerKind      ledgerKind
	// recalls has connections of its own for the streams of recalls. They never end, and a connection carries only so many calls at a time.
	recalls *Client

	closing sync.Once
	closed  error
}

// nodeConn is a gRPC connection, or a gRPC-Web connection to a URL.
type nodeConn interface {
	Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error
	Target() string
	Close() error
}

var _ grpc.ClientConnInterface = (*Client)(nil)

// once are the methods that must not be repeated when their answer is lost: they are neither reads nor identified by an id.
var once = map[string]bool{
	cretov1.ClusterService_Join_FullMethodName:               true,
	cretov1.ClusterService_ChangeMember_FullMethodName:       true,
	cretov1.ClusterService_TransferLeadership_FullMethodName: true,
	cretov1.ClusterService_SetClock_FullMethodName:           true,
	cretov1.MaintenanceService_Finalize_FullMethodName:       true,
}

// patient are the methods that hold a call for as long as the request says.
var patient = map[string]bool{
	cretov1.ClusterService_Drain_FullMethodName:           true,
	cretov1.OversightService_AwaitApproval_FullMethodName: true,
	cretov1.SandboxService_AwaitSandbox_FullMethodName:    true,
	cretov1.ClusterService_Join_FullMethodName:            true,
	cretov1.ClusterService_ChangeMember_FullMethodName:    true,
	cretov1.MaintenanceService_Finalize_FullMethodName:    true,
	cretov1.LedgerService_GetProof_FullMethodName:         true,

	cretov1.SandboxSessionService_CreateSandbox_FullMethodName: true,
	cretov1.SandboxSessionService_KillSandbox_FullMethodName:   true,
	cretov1.SandboxProcessService_StartProcess_FullMethodName:  true,
	cretov1.SandboxProcessService_ReadProcess_FullMethodName:   true,
	cretov1.SandboxProcessService_WriteProcess_FullMethodName:  true,
	cretov1.SandboxNodeService_ApproveEgress_FullMethodName:    true,
}

// ErrTokenText means that what was given as a token cannot be one.
var ErrTokenText = errors.New("the token is not one line of printable ASCII")

// Dial prepares connections to a cluster; the first call makes them. It fails only on options that can never work.
func Dial(_ context.Context, o Options) (*Client, error) {
	if len(o.Addrs) == 0 {
		return nil, errors.New("dial: no address")
	}
	if strings.ContainsFunc(o.Token, func(r rune) bool { return r < ' ' || r > '~' }) {
		return nil, fmt.Errorf("dial: %w", ErrTokenText)
	}
	if slices.ContainsFunc(o.Addrs, IsURL) {
		return dialURLs(&o)
	}
	tlsConfig, err := o.credentials()
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	c, err := dialGRPC(&o, tlsConfig)
	if err != nil {
		return nil, err
	}
	if c.recalls, err = dialGRPC(&o, tlsConfig); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// reconnect bounds the pause between connection attempts. With gRPC's default, a client can take two
// minutes to notice that a cluster is back.
var reconnect = grpc.ConnectParams{
	Backoff:           grpcbackoff.Config{BaseDelay: 250 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: maxBackoff},
	MinConnectTimeout: 20 * time.Second,
}

func newClient(o *Options) *Client {
	c := &Client{creds: o.Credentials, attempts: o.Attempts, timeout: o.AttemptTimeout, scales: newScales(o), onBackupPending: o.OnBackupPending}
	switch token := o.Token; {
	case c.creds != nil:
	case o.TokenSource != nil:
		c.creds = funcCredentials(o.TokenSource)
	default:
		c.creds = funcCredentials(func() string { return token })
	}
	if c.attempts <= 0 {
		c.attempts = DefaultAttempts
	}
	if c.timeout <= 0 {
		c.timeout = DefaultAttemptTimeout
	}
	return c
}

func dialGRPC(o *Options, tlsConfig credentials.TransportCredentials) (*Client, error) {
	c := newClient(o)
	var window []grpc.DialOption
	if o.Window > 0 {
		window = []grpc.DialOption{grpc.WithStaticStreamWindowSize(o.Window), grpc.WithStaticConnWindowSize(o.Window)}
	}
	for _, a := range o.Addrs {
		conn, err := grpc.NewClient("passthrough:///"+a, append(window,
			grpc.WithTransportCredentials(tlsConfig),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
			grpc.WithDefaultServiceConfig(streamRetries),
			grpc.WithConnectParams(reconnect),
			outproxy.ExplainCalls(),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 30 * time.Second, Timeout: 5 * time.Second}),
		)...)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("dial %s: %w", a, err), c.Close())
		}
		c.conns = append(c.conns, conn)
	}
	return c, nil
}

func (o *Options) credentials() (credentials.TransportCredentials, error) {
	if o.Source != nil {
		b := o.Source.Bundle()
		if b == nil {
			return nil, spiffe.ErrNoBundle
		}
		return transport(o.Source, b.TrustDomain()), nil
	}
	now := o.Now
	if now == nil {
		now = time.Now
	}
	svid, bundle, err := o.readFiles(now())
	if err != nil {
		return nil, err
	}
	source, err := spiffe.NewSource(now, svid, bundle)
	if err != nil {
		return nil, err
	}
	reload := func() {
		// Files that are missing or half written leave the previous certificates in use.
		if svid, bundle, err := o.readFiles(now()); err == nil {
			_ = source.Set(svid, bundle)
		}
	}
	return reloadingCredentials{transport(source, bundle.TrustDomain()), reload}, nil
}

// readFiles reads the trust bundle, and the SVID if the options name one.
func (o *Options) readFiles(now time.Time) (*spiffe.SVID, *spiffe.Bundle, error) {
	ca := o.CAPEM
	if len(ca) == 0 {
		if o.CA == "" {
			return nil, nil, errors.New("no trust bundle (CA)")
		}
		var err error
		if ca, err = pemfile.Read(o.CA); err != nil {
			return nil, nil, fmt.Errorf("read trust bundle: %w", err)
		}
	}
	domain, err := trustDomain(ca)
	if err != nil {
		return nil, nil, err
	}
	bundle, err := spiffe.ParseBundle(domain, ca)
	if err != nil {
		return nil, nil, fmt.Errorf("read trust bundle: %w", err)
	}
	if o.Cert == "" && o.Key == "" {
		return nil, bundle, nil
	}
	svid, err := spiffe.LoadSVID(spiffe.Files{Cert: o.Cert, Key: o.Key})
	if err != nil {
		return nil, nil, err
	}
	return svid, bundle, svid.CheckExpiry(o.Cert, now)
}

// reloadingCredentials reads the certificate files before each handshake, so a long-running client
// survives renewals and a CA replacement.
type reloadingCredentials struct {
	credentials.TransportCredentials
	reload func()
}

func (c reloadingCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c.reload()
	return c.TransportCredentials.ClientHandshake(ctx, authority, conn)
}

func (c reloadingCredentials) Clone() credentials.TransportCredentials {
	return reloadingCredentials{c.TransportCredentials.Clone(), c.reload}
}

// transport authenticates servers as nodes of the trust domain, by the bundle of the moment, and presents an SVID if there is
// one.
func transport(source *spiffe.Source, domain string) credentials.TransportCredentials {
	nodes := spiffe.AllowRoles(domain, spiffe.RoleNode)
	if source.SVID() == nil {
		return credentials.NewTLS(spiffe.AnonymousClientTLS(source, nodes))
	}
	return credentials.NewTLS(spiffe.ClientTLS(source, nodes))
}

// trustDomain returns the trust domain that a bundle's first certificate speaks for.
func trustDomain(bundle []byte) (string, error) {
	block, _ := pem.Decode(bundle)
	if block == nil || block.Type != "CERTIFICATE" {
		return "", errors.New("read trust bundle: not a PEM certificate")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", fmt.Errorf("read trust bundle: %w", err)
	}
	if len(cert.URIs) != 1 || cert.URIs[0].Scheme != "spiffe" {
		return "", errors.New("read trust bundle: not the certificate of a SPIFFE trust domain")
	}
	return cert.URIs[0].Host, nil
}

// Close closes the connections.
func (c *Client) Close() error {
	c.closing.Do(func() {
		var errs []error
		for _, conn := range c.conns {
			errs = append(errs, conn.Close())
		}
		if c.recalls != nil {
			errs = append(errs, c.recalls.Close())
		}
		c.closed = errors.Join(errs...)
	})
	return c.closed
}

// Target returns the address that calls go to now.
func (c *Client) Target() string {
	_, conn := c.pick()
	return conn.Target()
}

func (c *Client) pick() (uint32, nodeConn) {
	i := c.current.Load()
	return i, c.conns[int(i)%len(c.conns)]
}

// moveOn lets later calls go to the next address, unless another call has already moved on from this one.
func (c *Client) moveOn(from uint32) { c.current.CompareAndSwap(from, from+1) }

func withToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
}

// tokenRefused reports whether an error can mean an invalid token. Nodes answer "not found" so that
// a caller without access cannot probe for tenants.
func tokenRefused(err error) bool {
	st := status.Convert(err)
	return st.Code() == codes.Unauthenticated || st.Code() == codes.NotFound && st.Message() == "not found"
}

// Invoke makes one call and tries it again while that can help. It implements grpc.ClientConnInterface.
func (c *Client) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	token, err := c.creds.Token(ctx)
	if err != nil {
		return err
	}
	err = c.invoke(withToken(ctx, token), method, args, reply, opts)
	if token == "" || !tokenRefused(err) {
		return err
	}
	fresh, freshErr := c.creds.get(ctx, token)
	if freshErr != nil {
		return freshErr
	}
	if fresh == token {
		return err
	}
	return c.invoke(withToken(ctx, fresh), method, args, reply, opts)
}

func (c *Client) invoke(ctx context.Context, method string, args, reply any, opts []grpc.CallOption) error {
	attempts := c.attempts
	if once[method] {
		attempts = 1
	}
	var trailer metadata.MD
	if c.onBackupPending != nil {
		opts = append([]grpc.CallOption{grpc.Trailer(&trailer)}, opts...)
	}
	var why error // what the attempts so far say best
	for n := 1; ; n++ {
		i, conn := c.pick()
		err := c.attempt(ctx, conn, method, args, reply, opts)
		if err == nil {
			if backupwait.IsPending(trailer) {
				c.onBackupPending()
			}
			return nil
		}
		if telling(err) >= telling(why) {
			why = err
		}
		delay, again := retryable(ctx, err)
		if !again || n >= attempts {
			return why
		}
		if code := status.Code(err); code != codes.ResourceExhausted {
			c.moveOn(i)
		}
		if wait(ctx, max(delay, backoff(n))) != nil {
			return why
		}
	}
}

// telling orders errors by how much they say about why there is no answer: that time ran out, that a node could not be
// reached, and what a node said. Only nodes give details.
func telling(err error) int {
	st := status.Convert(err)
	switch {
	case err == nil:
		return 0
	case len(st.Details()) > 0, !Unavailable(err):
		return 3
	case st.Code() == codes.DeadlineExceeded:
		return 1
	}
	return 2
}

func (c *Client) attempt(ctx context.Context, conn nodeConn, method string, args, reply any, opts []grpc.CallOption) error {
	if patient[method] {
		return conn.Invoke(ctx, method, args, reply, opts...)
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return conn.Invoke(ctx, method, args, reply, opts...)
}

// streamRetries has gRPC open a stream of answers again that fails before its first one, as it does while a leader is elected.
const streamRetries = `{"methodConfig": [{
	"name": [
		{"service": "creto.v1.EventService", "method": "TailEvents"},
		{"service": "creto.v1.LedgerService", "method": "Export"},
		{"service": "creto.v1.InvoiceService", "method": "DraftInvoices"},
		{"service": "creto.v1.InvoiceService", "method": "StreamEvidence"},
		{"service": "creto.v1.MaintenanceService", "method": "Backup"}
	],
	"retryPolicy": {"maxAttempts": 5, "initialBackoff": "0.3s", "maxBackoff": "3s", "backoffMultiplier": 2, "retryableStatusCodes": ["UNAVAILABLE"]}
}]}`

// NewStream opens a stream on the current node, or on the next one that can be reached. A stream that breaks later is the
// caller's to open again. It implements grpc.ClientConnInterface.
func (c *Client) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	token, err := c.creds.Token(ctx)
	if err != nil {
		return nil, err
	}
	ctx = withToken(ctx, token)
	for n := 1; ; n++ {
		i, conn := c.pick()
		direct, ok := conn.(*grpc.ClientConn)
		if !ok && desc.ClientStreams {
			return nil, status.Errorf(codes.Unimplemented, "%s needs a gRPC address instead of a URL", method)
		} else if !ok {
			return &urlStream{client: c, ctx: ctx, method: method}, nil
		}
		s, err := direct.NewStream(ctx, desc, method, opts...)
		if err == nil {
			return s, nil
		}
		err = outproxy.Explain(direct, err)
		delay, again := retryable(ctx, err)
		if !again || n >= c.attempts {
			return nil, err
		}
		c.moveOn(i)
		if wait(ctx, max(delay, backoff(n))) != nil {
			return nil, err
		}
	}
}

// retryable says whether the same bytes may succeed later, and how long the server asks to wait.
func retryable(ctx context.Context, err error) (delay time.Duration, again bool) {
	if ctx.Err() != nil {
		return 0, false
	}
	st, ok := status.FromError(err)
	if !ok {
		return 0, false
	}
	told := false
	for _, d := range st.Details() {
		if r, ok := d.(*errdetails.RetryInfo); ok {
			delay, told = r.GetRetryDelay().AsDuration(), true
		}
	}
	switch st.Code() {
	case codes.Unavailable:
		return delay, true
	case codes.DeadlineExceeded: // of the attempt: ctx itself has not ended
		return delay, true
	case codes.ResourceExhausted: // push-back; without a delay it is a bound that stays
		return delay, told && reasonOf(st) != ErrNoCapacity // the server has already waited for capacity
	}
	return 0, false
}

// backoff grows exponentially and is spread over its upper half, so that clients do not come back all at once.
func backoff(n int) time.Duration {
	d := min(minBackoff<<min(n-1, 10), maxBackoff)
	return d/2 + rand.N(d/2) //nolint:gosec // spread, not a secret
}

func wait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// Submit commits envelopes of one tenant (zero: the system log) and returns one result for each payload, in order. It
// tries again, with the same bytes, until every payload has an answer that will not change; events whose authority changed
// while they were decided are sent again with their envelopes, where those that were already sequenced answer as duplicates.
func (c *Client) Submit(ctx context.Context, r *cretov1.SubmitRequest) ([]*Result, error) {
	rpc := cretov1.NewEventServiceClient(c)
	var out []*Result
	for n := 1; ; n++ {
		resp, err := rpc.Submit(ctx, r)
		if err != nil {
			return nil, err
		}
		if out, err = results(r, resp); err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(out, func(r *Result) bool { return r.State == StateStale }) {
			return out, nil
		}
		if n >= c.attempts {
			return out, nil
		}
		if err := wait(ctx, backoff(n)); err != nil {
			return out, err
		}
	}
}
