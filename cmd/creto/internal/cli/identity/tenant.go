package identity

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type tenantCreated struct {
	Tenant       string       `json:"tenant"`
	Slot         uint32       `json:"slot"`
	Authority    string       `json:"authority"`
	AuthorityKey string       `json:"authority_key_file"`
	TokenFile    string       `json:"token_file"`
	Index        cmdenv.Count `json:"index,omitempty"` // in the system log; --resume may find the tenant there
}

func (t tenantCreated) QuietID() string { return t.Tenant }

func NewTenantCmd(env *cmdenv.Env) *cobra.Command {
	var o tenantOptions
	create := &cobra.Command{
		Use: "create", Short: "Make a tenant and its identity authority",
		Long: `Make a tenant: its permanent slot in the ledger, its identity authority and its first read token.

The authority's key and the read token are written to --dir before anything is sent, so that an interrupted command loses
nothing that took effect: --resume goes on with them. Signed by an admin (--as); afterwards the authority registers itself in the
tenant's own log.

Periods are counted by the rules for the tenant's zone in the system log. If it has none for --zone, those of this machine are put
there.`,
		Example: "  creto tenant create --as admin/admin.key --dir acme --name 'Acme GmbH' --zone Europe/Berlin",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return tenantCreate(c.Context(), env, o)
		},
	}
	f := create.Flags()
	f.StringVar(&o.name, "name", "", "what the tenant is called; kept erasable, beside the log")
	f.StringVar(&o.dir, "dir", ".", "folder for authority.key and read-token")
	f.StringVar(&o.zone, "zone", "UTC", "IANA time zone of the tenant's periods")
	f.BoolVar(&o.strict, "strict", false, "refuse what strict tenants refuse")
	f.BoolVar(&o.plain, "plain", false, "leave the authority's key without a passphrase")
	f.BoolVar(&o.resume, "resume", false, "finish what was interrupted, with the key and the token that are in --dir")
	show := &cobra.Command{
		Use: "show", Short: "Show the tenant that --tenant names", Args: cmdenv.NoArgs,
		Example: "  creto tenant show\n  creto tenant show --tenant TENANT -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewIdentityServiceClient(cl).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant})
				if err != nil {
					return err
				}
				return env.PrintObject(tenantView{
					Tenant: cmdenv.IDOf(r.GetTenant()), Slot: r.GetSlot(), Authority: cmdenv.IDOf(r.GetAuthorityId()), AuthorityKey: cmdenv.HashOf(r.GetAuthorityKeyId()),
					Zone: r.GetZone(), LedgerID: cmdenv.HexOf(r.GetLedgerId()), Origin: r.GetOrigin(), TrustDomain: r.GetTrustDomain(), Test: r.GetTest(),
					Read: cmdenv.ReadOf(r.GetRead()),
				})
			})
		},
	}
	return cmdenv.Group("tenant", "Tenants and their authorities", "", create, show, newTenantLimitsCmd(env))
}

type tenantView struct {
	Tenant       string           `json:"tenant"`
	Slot         uint32           `json:"slot"`
	Authority    string           `json:"authority"`
	AuthorityKey string           `json:"authority_key"`
	Zone         string           `json:"zone"`
	LedgerID     string           `json:"ledger_id"`
	Origin       string           `json:"origin"`
	TrustDomain  string           `json:"trust_domain"`
	Test         bool             `json:"test"`
	Read         *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (t tenantView) QuietID() string { return t.Tenant }

// newToken draws a read token and its digest.
func newToken(prefix string) (string, nhi.Digest, error) {
	var b [32]byte
	if _, err := rand.Read(b[:]); err != nil {
		return "", nhi.Digest{}, err
	}
	t := prefix + base64.RawURLEncoding.EncodeToString(b[:])
	return t, sha256.Sum256([]byte(t)), nil
}

const (
	readTokenPrefix = "creto-read-"
	joinTokenPrefix = "creto-join-"
)
