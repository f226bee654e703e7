package cmdenv

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/backupwait"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// dial connects to the cluster that the settings name.
func (env *Env) dial(ctx context.Context) (*creto.Client, error) {
	if _, _, err := env.Settings.Session(ctx); err != nil { // a workload learns the addresses from it
		return nil, err
	}
	return env.DialNodes(ctx, env.Settings.Addrs, creto.DefaultAttempts)
}

// DialNodes is dial for nodes in another order, with calls that are tried so often.
func (env *Env) DialNodes(ctx context.Context, addrs []string, attempts int) (*creto.Client, error) {
	s := &env.Settings
	if len(addrs) == 0 {
		missing := errNoAddress
		if s.Tenant.IsZero() {
			missing = errNoCluster
		}
		return nil, exit.UsageError(missing, "pass --addr HOST:PORT or --ready FILE, or set CRETO_ADDR")
	}
	if s.CA == "" && !creto.IsURL(addrs[0]) {
		return nil, exit.UsageError(errors.New("no trust bundle"), "pass the cluster's CA certificate with --ca FILE or CRETO_CA")
	}
	o := creto.Options{Addrs: addrs, CA: s.CA, Cert: s.Cert, Key: s.key, Attempts: attempts, SkipScaleCheck: true}
	o.OnBackupPending = func() { env.backupWarning.Do(func() { env.Infof("warning: %s", backupwait.Warning) }) }
	if err := env.Settings.authenticate(ctx, &o); err != nil {
		return nil, err
	}
	c, err := creto.Dial(ctx, o)
	if errors.Is(err, creto.ErrTokenText) {
		return nil, exit.UsageError(creto.ErrTokenText, "--token-file and CRETO_TOKEN take a token from `creto token create`, not a key or certificate")
	}
	if err != nil {
		return nil, exit.LocalError(err)
	}
	env.connected.Store(true)
	return c, nil
}

// authenticate sets a connection's token. A short-lived one is refreshed, and a token file is read
// again, for as long as the connection is used.
func (s *Settings) authenticate(ctx context.Context, o *creto.Options) error {
	source, first, err := s.Session(ctx)
	if err != nil {
		return err
	}
	if source != nil {
		ctx = context.WithoutCancel(ctx) // the connection can outlive it
		holder := s.shortLived.hold(first)
		o.TokenSource = func() string { return holder.Token(ctx) }
		return nil
	}
	if o.Token, err = s.readToken(); o.Token != "" && s.usesTokenFile() && isRegularFile(s.tokenFile) {
		o.Credentials = creto.FileCredentials(s.tokenFile)
	}
	return err
}

// isRegularFile reports whether a file can be read more than once, unlike a pipe.
func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func (s *Settings) usesTokenFile() bool {
	return s.tokenFile != "" && (s.token == "" || s.From["token_file"] == "--token-file")
}

func (s *Settings) readToken() (string, error) {
	if !s.usesTokenFile() {
		return s.token, nil
	}
	b, err := textfile.Read(s.tokenFile, 4096)
	if err != nil {
		return "", exit.LocalError(fmt.Errorf("read token: %w", err))
	}
	return strings.TrimSpace(string(b)), nil
}

// HasAgentToken reports whether the connection's token can act for an agent. An unreadable token
// file counts as one, so that connecting reports the problem.
func (s *Settings) HasAgentToken() bool {
	token, err := s.readToken()
	return err != nil || s.shortLived.source != nil || strings.HasPrefix(token, registry.TokenPrefix)
}

// Call runs fn with a connection, within --timeout.
func (env *Env) Call(ctx context.Context, fn func(ctx context.Context, c *creto.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	err := env.CallUnbounded(ctx, fn)
	if _, explained := errors.AsType[*exit.Failure](err); !explained && (errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded) {
		return fmt.Errorf("no answer within %s from %s: %w", env.Settings.Timeout, strings.Join(env.Settings.Addrs, ", "), err)
	}
	return err
}

// CallUnbounded is call without a bound on time: for what waits for people, or for an interrupt.
func (env *Env) CallUnbounded(ctx context.Context, fn func(ctx context.Context, c *creto.Client) error) error {
	c, err := env.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := env.checkHead(ctx, c); err != nil {
		return err
	}
	env.warnIfTokenEnds(ctx, c)
	return env.Settings.explainNoAccess(ctx, c, fn(ctx, c))
}

// Tenant returns the tenant that the settings name.
func (env *Env) Tenant() (nhi.ID, error) { return env.Settings.requireTenant() }

func (s *Settings) requireTenant() (nhi.ID, error) {
	if s.Tenant.IsZero() {
		if source := s.From["tenant"]; source != "" {
			return nhi.ID{}, exit.UsageError(fmt.Errorf("%s: that is the system log, not a tenant's", source), "`creto ledger export --system` reads it")
		}
		if len(s.Addrs) == 0 {
			return nhi.ID{}, exit.UsageError(errNoCluster, "to name a cluster, pass --addr HOST:PORT and --tenant ID, or set CRETO_ADDR and CRETO_TENANT")
		}
		return nhi.ID{}, exit.UsageError(errors.New("no tenant"), "pass --tenant ID or set CRETO_TENANT")
	}
	return s.Tenant, nil
}

// TenantCall is call for what is about one tenant.
func (env *Env) TenantCall(ctx context.Context, fn func(ctx context.Context, c *creto.Client, tenant []byte) error) error {
	t, err := env.Tenant()
	if err != nil {
		return err
	}
	return env.Call(ctx, func(ctx context.Context, c *creto.Client) error { return fn(ctx, c, t[:]) })
}

// ReadView is as of when something was read. JSON names are a contract.
type ReadView struct {
	Linearizable bool    `json:"linearizable"`
	TreeSize     Count   `json:"tree_size"`
	Time         Instant `json:"time"`
	Quality      string  `json:"time_quality"`
	Node         string  `json:"node_id"`
}

func ReadOf(r *cretov1.ReadInfo) *ReadView {
	if r == nil {
		return nil
	}
	return &ReadView{r.GetLinearizable(), Count(r.GetTreeSize()), InstantNs(r.GetTimeNs()), r.GetTimeQuality(), r.GetNodeId()}
}

// SayRead says beside sums and balances, which are lists in every format, as of when they hold.
func (env *Env) SayRead(r *cretov1.ReadInfo) {
	if r == nil || env.Settings.Quiet {
		return
	}
	how := "stale"
	if r.GetLinearizable() {
		how = "linearizable"
	}
	env.Infof("%s read at log size %d, %s (%s)", how, r.GetTreeSize(), InstantNs(r.GetTimeNs()), r.GetTimeQuality())
}

// SayOwnOnly says that a login's view is limited to some records, so that an empty
// list or a small total is not taken for the tenant's.
func (s *Settings) SayOwnOnly(stderr io.Writer, records string) {
	if s.From["token"] == FromLogin {
		fmt.Fprintln(stderr, "a login shows only", records)
	}
}

// SayUnmeasured says beside a table of costs that a login's team uses its own logins. A role
// cannot read which teams do, so it gets a general note.
func (s *Settings) SayUnmeasured(ctx context.Context, stderr io.Writer, cluster *creto.Client, tenant []byte) {
	if s.Output != "table" || s.Quiet {
		return
	}
	if s.From["token"] == FromRoleLogin {
		fmt.Fprintln(stderr, "the spend of coding agents that use their own logins, as on a seat, is not measured")
	}
	if s.From["token"] != FromLogin {
		return
	}
	// The command's own request reports a failure.
	r, _ := cretov1.NewToolServiceClient(cluster).FilterOperations(ctx, &cretov1.FilterOperationsRequest{Tenant: tenant})
	if r.GetOwnLogin() {
		fmt.Fprintln(stderr, "your team's coding agents use their own logins, so their spend is not measured")
	}
}

func Consistency(stale bool) cretov1.Consistency {
	if stale {
		return cretov1.Consistency_CONSISTENCY_STALE
	}
	return cretov1.Consistency_CONSISTENCY_UNSPECIFIED
}

func NewID() (nhi.ID, error) { return nhi.NewID(rand.Reader) }

func Random16() (b [16]byte, err error) {
	_, err = io.ReadFull(rand.Reader, b[:])
	return b, err
}

// RetryStream takes up a stream again whenever it breaks, through whatever node answers, until ctx ends or it fails for good. at is where it goes on.
func (env *Env) RetryStream(ctx context.Context, at func() uint64, stream func() error) error {
	var alone time.Time // since when no node has answered; zero = one did
	said := false
	for {
		from := at()
		err := stream()
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, io.EOF) && !creto.Unavailable(err) {
			return err
		}
		switch {
		case alone.IsZero() || at() != from:
			alone, said = time.Now(), false
		case !said && time.Since(alone) > quietOutage:
			said = true
			env.Infof("no node has responded since %s; retrying until you press Ctrl-C", Instant(alone.Truncate(time.Second)))
		}
		select { // a node went away: another one goes on from the next index
		case <-ctx.Done():
			return nil
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// quietOutage is how long nodes may be away before anybody is told: a change of leaders takes less.
const quietOutage = 2 * time.Second
