package cmdenv

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/notify/expiry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// adviceWait limits a request whose answer only improves a message.
const adviceWait = 2 * time.Second

// noteDeputy remembers that a command signs with the key of a registrar or a tenant admin.
func (env *Env) noteDeputy(path string, k keyfile.Key) {
	if path == env.Settings.Authority && (k.Role == registry.Human.String() || k.Role == registry.Service.String()) {
		id := k.ID
		env.deputy.Store(&id)
	}
}

// warnIfTokenEnds warns once if the signer connects with its own connection token, and that ends
// soon. It asks only for a deputy, because the nodes would deny the request to most other tokens.
func (env *Env) warnIfTokenEnds(ctx context.Context, c *creto.Client) {
	s, holder := &env.Settings, env.deputy.Swap(nil)
	if holder == nil || env.Command == "creto token rotate" || s.usesTokenFile() && !isRegularFile(s.tokenFile) {
		return
	}
	token, _ := s.readToken()
	tenant, _, ok := registry.ParseToken(token)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(adviceWait, s.Timeout/4))
	defer cancel()
	r, _ := cretov1.NewCredentialServiceClient(c).ListCredentials(ctx, &cretov1.ListCredentialsRequest{Tenant: tenant[:], Holder: holder[:]})
	digest := sha256.Sum256([]byte(token))
	i := slices.IndexFunc(r.GetTokens(), func(t *cretov1.Token) bool {
		return bytes.Equal(t.GetId(), digest[:]) && slices.Contains(t.GetActions(), registry.ActionConnect)
	})
	if i < 0 {
		return
	}
	// A test ledger's clock can be far ahead of the local one.
	t, _ := cretov1.NewIdentityServiceClient(c).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
	if ends := r.GetTokens()[i].GetUntilNs(); ends-max(t.GetRead().GetTimeNs(), time.Now().UnixNano()) <= int64(expiry.Notice) {
		env.Infof("warning: your connection token expires at %s; replace it with `creto token rotate FILE --out NEW_FILE`", InstantNs(ends))
	}
}

// noAccessError is "not found" for a whole tenant. The nodes do not say why, so that a stranger
// cannot learn which tenants exist.
type noAccessError struct {
	error
	tenant nhi.ID
}

func (e noAccessError) Unwrap() error { return e.error }

func (e noAccessError) Error() string {
	return strings.Replace(e.error.Error(), "connect: get ledger ID", "connect to tenant "+e.tenant.String(), 1) +
		": the token has expired or was revoked, the identity has no role, or the tenant is wrong"
}

// explainNoAccess names the causes of "not found" if the connection cannot see the tenant at all.
func (s *Settings) explainNoAccess(ctx context.Context, c *creto.Client, err error) error {
	tenant := s.Tenant
	if _, explained := errors.AsType[*exit.Failure](err); explained || status.Code(err) != codes.NotFound || tenant.IsZero() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, adviceWait)
	defer cancel()
	if _, probe := cretov1.NewIdentityServiceClient(c).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]}); status.Code(probe) != codes.NotFound {
		return err
	}
	return &exit.Failure{Code: exit.NotFound, Err: noAccessError{err, tenant}, Hints: []string{
		"check the tenant, token and certificate with `creto config print`",
		"an administrator can renew an agent with `creto agent renew`, replace a read token with `creto token create --role ROLE`, and grant a role with `creto role set`",
		"a registrar or tenant admin replaces an expired connection token with `creto token create --identity NAME`, over another administrator's connection; " +
			"see docs/runbooks/access-expires.md",
	}}
}
