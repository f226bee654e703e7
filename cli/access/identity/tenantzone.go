package identity

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// zoneFolders are where systems keep the IANA time zone database. The copy within this program can be used, but not read.
var zoneFolders = []string{"/usr/share/zoneinfo", "/usr/share/lib/zoneinfo", "/usr/lib/locale/TZ", "/etc/zoneinfo"}

func newTenantAddZoneCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "add-zone ZONE", Short: "Make a time zone available to all tenants",
		Long: `Upload this machine's rules for an IANA time zone to the system log. Customers, wallets and usage
queries can then use the zone. Rules that the log already has are kept. Sign as an admin (--as).`,
		Example: "  creto tenant add-zone Europe/Berlin --as admin/admin.key", Args: cmdenv.ExactArgs("ZONE"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := ledger.CheckZone(args[0]); err != nil {
				return exit.UsageError(err, "use a name such as Europe/Berlin")
			}
			return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
				if err := setZone(ctx, w, args[0]); err != nil {
					return err
				}
				env.Infof("time zone %s is available", args[0])
				return nil
			})
		},
	}
}

// setZone puts the rules of a time zone into the system log, unless it has some: the periods of other tenants are counted by
// them, and must not change because this machine has another edition.
func setZone(ctx context.Context, w *signing.Actor, zone string) error {
	if zone == "UTC" {
		return nil
	}
	known, err := hasZone(ctx, w, zone)
	if err != nil || known {
		return err
	}
	rules, err := zoneRules(zone)
	if err != nil {
		return err
	}
	body, err := kind.ZoneBody{Zone: zone, Rules: rules}.Encode()
	if err != nil {
		return err
	}
	_, err = w.Do(ctx, kind.Zone, body)
	return err
}

// hasZone looks for a zone among those that admins have put into the system log.
func hasZone(ctx context.Context, w *signing.Actor, zone string) (bool, error) {
	rpc := cretov1.NewEventServiceClient(w.Client)
	system := nhi.ID{}
	req := &cretov1.ListEventsRequest{Tenant: system[:], Filter: &cretov1.EventFilter{Kind: kind.Zone, Outcome: "accepted"}, PageSize: 100, WithPayload: true}
	for e, err := range paging.Items(ctx, rpc.ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return false, fmt.Errorf("list time zones in the system log: %w", err)
		}
		ev, err := nhi.DecodeEvent(e.GetPayload())
		if err != nil {
			return false, fmt.Errorf("read leaf %d of the system log: %w", e.GetIndex(), err)
		}
		if b, err := kind.DecodeZoneBody(ev.Body); err == nil && b.Zone == zone {
			return true, nil
		}
	}
	return false, nil
}

// zoneRules reads the rules of a zone, whose name has been checked, from this machine's database.
func zoneRules(zone string) ([]byte, error) {
	for _, dir := range zoneFolders {
		b, err := boundedfile.Read(filepath.Join(dir, filepath.FromSlash(zone)), kind.MaxZoneRules)
		if !errors.Is(err, fs.ErrNotExist) {
			return b, err
		}
	}
	return nil, exit.LocalError(fmt.Errorf("this machine has no rules for time zone %s", zone),
		"check the name, or install the time zone database (tzdata); then run `creto tenant add-zone "+zone+"`")
}
