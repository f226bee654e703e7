package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func NewExportCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "export", Short: "Write accounts, meters, quotas, customers and prices as files for creto apply",
		Long: "Write what the ledger has into a new folder, as creto diff and creto apply read it. An account is named by its id there: give it a better name in the\n" +
			"files and in creto.ids.yaml alike. Customers come without personal data, price books as their hashes: the ledger does not keep their text.\n" + filesHelp,
		Example: "  creto export -f quotas/ && creto diff -f quotas/",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if dir == "" {
				return cmdenv.UsageError(errors.New("no folder"), "name it with --files")
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				w, ids, err := exported(ctx, cl, nhi.ID(tenant))
				if err != nil {
					return err
				}
				if err := os.Mkdir(dir, 0o755); err != nil {
					return cmdenv.LocalError(fmt.Errorf("make folder: %w", err))
				}
				var b bytes.Buffer
				if err := cmdenv.WriteYAML(&b, w); err != nil {
					return err
				}
				if err := errors.Join(os.WriteFile(filepath.Join(dir, "ledger.yaml"), b.Bytes(), 0o644), writeIDs(dir, ids)); err != nil {
					return cmdenv.LocalError(fmt.Errorf("write files: %w", err))
				}
				env.Infof("%d accounts, %d meters, %d quotas, %d customers and %d price books are in %s",
					len(w.Accounts), len(w.Meters), len(w.Quotas), len(w.Customers), len(w.Prices), filepath.Join(dir, "ledger.yaml"))
				return nil
			})
		},
	}
	c.Flags().StringVarP(&dir, "files", "f", "", "folder to make")
	return c
}

func exported(ctx context.Context, cl *creto.Client, tenant nhi.ID) (*wanted, map[string]nhi.ID, error) {
	there, err := accountsThere(ctx, cl, tenant)
	if err != nil {
		return nil, nil, err
	}
	w, ids := &wanted{Accounts: make(map[string]*wantedAccount), Meters: make(map[string]*wantedMeter)}, make(map[string]nhi.ID)
	name := func(id nhi.ID) string {
		full := ""
		for id != tenant && there[id] != nil {
			full = path.Join(id.String(), full)
			id = nhi.ID(there[id].GetParent())
		}
		return full
	}
	for id, a := range there {
		if id != tenant {
			w.Accounts[name(id)], ids[name(id)] = &wantedAccount{a.GetType(), a.GetClosedIndex() != 0}, id
		}
		r, err := cretov1.NewMeterServiceClient(cl).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: id[:]})
		if err != nil {
			return nil, nil, err
		}
		for _, c := range r.GetCounters() {
			if !bytes.Equal(c.GetAccount(), id[:]) || c.GetFromAbove() {
				continue
			}
			q := &wantedQuota{
				Account: name(id), Meter: c.GetMeter(), Period: c.GetPeriod(), Limit: new(c.GetLimitSet()), Mode: c.GetMode(), Anchor: uint8(c.GetAnchor()), Burst: c.GetBurst(),
				Each: c.Each, Beyond: c.GetBeyond(), Carry: c.GetCarry(), CarryLeast: c.GetCarryLeast(),
			}
			if c.GetUntilNs() != 0 {
				q.Until = time.Unix(0, c.GetUntilNs()).UTC().Format(time.RFC3339Nano)
			}
			for _, t := range c.GetThresholds() {
				q.Thresholds = append(q.Thresholds, uint16(t))
			}
			w.Quotas = append(w.Quotas, q)
		}
	}
	slices.SortFunc(w.Quotas, func(a, b *wantedQuota) int { return bytes.Compare([]byte(a.name()), []byte(b.name())) })
	meters, err := metersThere(ctx, cl, tenant)
	if err != nil {
		return nil, nil, err
	}
	for _, m := range meters {
		of := &wantedMeter{
			Unit: m.GetUnit(), Scale: uint8(m.GetScale()), Aggregation: m.GetAggregation(), Kind: m.GetKind(), Property: m.GetProperty(), GroupBy: m.GetGroupBy(),
			Description: m.GetDescription(), Filters: make(map[string][]string),
		}
		for _, f := range m.GetFilters() {
			of.Filters[f.GetDimension()] = f.GetValues()
		}
		w.Meters[m.GetName()] = of
	}
	return w, ids, w.exportBilling(ctx, cl, tenant, name)
}

// exportBilling adds the customers, and the price books that are in force at some time.
func (w *wanted) exportBilling(ctx context.Context, cl *creto.Client, tenant nhi.ID, name func(account nhi.ID) string) error {
	customers, err := customersThere(ctx, cl, tenant)
	if err != nil {
		return err
	}
	for _, c := range customers {
		account := nhi.ID(c.GetAccount())
		if account != tenant && name(account) == "" {
			continue // its account is newer than this export
		}
		w.Customers = append(w.Customers, &wantedCustomer{Account: name(account), Currency: c.GetCurrency(), Zone: c.GetZone(), Digests: cmdenv.Map(c.GetExternalIds(), cmdenv.HexOf)})
	}
	books, err := booksThere(ctx, cl, tenant)
	slices.SortFunc(books, func(a, b *cretov1.PriceBook) int {
		return cmp.Or(cmp.Compare(a.GetId(), b.GetId()), cmp.Compare(a.GetEffectiveNs(), b.GetEffectiveNs()))
	})
	for _, b := range books {
		if b.ActivatedIndex != nil && !replaced(b) {
			w.Prices = append(w.Prices, &wantedBook{
				ID: b.GetId(), Currency: b.GetCurrency(), Effective: time.Unix(0, b.GetEffectiveNs()).UTC().Format(time.RFC3339Nano), SHA256: cmdenv.HexOf(b.GetSha256()),
			})
		}
	}
	return err
}
