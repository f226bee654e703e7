package identity

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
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

// NewTenantCmd returns the "tenant" command group.
func NewTenantCmd(env *cmdenv.Env) *cobra.Command {
	var o tenantOptions
	create := &cobra.Command{
		Use: "create", Short: "Create a tenant",
		Long: `Create a tenant with its identity authority and first read token. Sign as an admin (--as).

The command writes authority.key and read-token to --dir before it creates the tenant. If it is
interrupted, repeat it with --resume. The read token can read the whole tenant for 90 days.

The tenant is strict: people, agents and services read only their own data until they get a role.
Tenant admins can sign in place of the authority; see "creto tenant set".

Quota periods use the time zone rules in the system log. If the log has none for --zone, the
command uploads this machine's rules.`,
		Example: "  creto tenant create --as admin/admin.key --dir acme --name 'Acme GmbH' --zone Europe/Berlin",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return tenantCreate(c.Context(), env, o)
		},
	}
	f := create.Flags()
	f.StringVar(&o.name, "name", "", "tenant name, stored as erasable data")
	f.StringVar(&o.dir, "dir", ".", "directory for authority.key and read-token")
	f.StringVar(&o.zone, "zone", "UTC", "IANA time zone for quota and billing periods")
	f.BoolVar(&o.strictTime, "strict-time", true, "refuse billable requests while time is not certified; cannot be changed later")
	f.BoolVar(&o.plain, "plain", false, "store the authority key without a passphrase")
	f.BoolVar(&o.resume, "resume", false, "finish an interrupted attempt with the files in --dir")
	cmdenv.SuiteFlag(create, &o.suite)
	show := &cobra.Command{
		Use: "show", Short: "Show a tenant's settings", Args: cmdenv.NoArgs,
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
					Strict: r.GetStrict(), StrictTime: r.GetStrictTime(), DelegatedAdmin: r.GetDelegatedAdmin(),
					MemberDefault: r.GetMemberDefault(), Read: cmdenv.ReadOf(r.GetRead()),
				})
			})
		},
	}
	return cmdenv.Group("tenant", "Manage tenants", "", create, show, newTenantSetCmd(env), newTenantLimitsCmd(env), newTenantAddZoneCmd(env))
}

type tenantView struct {
	Tenant         string           `json:"tenant"`
	Slot           uint32           `json:"slot"`
	Authority      string           `json:"authority"`
	AuthorityKey   string           `json:"authority_key"`
	Zone           string           `json:"zone"`
	LedgerID       string           `json:"ledger_id"`
	Origin         string           `json:"origin"`
	TrustDomain    string           `json:"trust_domain"`
	Test           bool             `json:"test"`
	Strict         bool             `json:"strict"`
	StrictTime     bool             `json:"strict_time"`
	DelegatedAdmin bool             `json:"delegated_admin"`
	MemberDefault  bool             `json:"member_default"`
	Read           *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (t tenantView) QuietID() string { return t.Tenant }
