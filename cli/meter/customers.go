package meter

import (
	"context"
	"strings"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/meter/subaccount"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// accountToRead returns the account or account_text of a quota or budget read. The node resolves a
// workload's customer, because a workload and finance can read its limits but cannot look up its name.
func accountToRead(ctx context.Context, env *cmdenv.Env, text string) (id []byte, name string, _ error) {
	account, err := env.ResolveAccount(ctx, text)
	if err != nil && (strings.HasPrefix(text, subaccount.Prefix) || strings.HasPrefix(text, subaccount.PrefixOrDefault)) {
		return nil, text, nil
	}
	return account[:], "", err
}

// explainRead adds a hint to the error of a read that sent the name from accountToRead.
func explainRead(err error, name string) error {
	if !strings.HasPrefix(name, subaccount.Prefix) || !creto.NotFound(err) {
		return err
	}
	f := cmdenv.Explain(err)
	f.Hints = append(f.Hints, cmdenv.ErasedCustomerHint(name))
	return f
}

// sayDefaults explains the rows whose limit stands for none.
func sayDefaults(env *cmdenv.Env, counters []*cretov1.Counter) {
	for _, c := range counters {
		if subaccount.OnlyDefault(c.GetLimitSet(), c.Each) {
			env.Infof("%s per %s has no overall limit; each account below has %s", c.GetMeter(), c.GetPeriod(), env.Quantity(c.GetMeter(), c.GetEach()))
		}
	}
}
