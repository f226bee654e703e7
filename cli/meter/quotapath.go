package meter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

const quotaPathHelp = `

QUOTA is ACCOUNT/METER/PERIOD, where ACCOUNT is a name, path or ID: bot/tokens/day,
search/ranking/tokens/month, or /tokens/month for the root account. You can omit PERIOD, or METER
and PERIOD, if only one quota matches. In that short form a subaccount takes precedence over a
meter of the same name.`

// accountResolver returns the ID of the account with a name, path or ID.
type accountResolver func(ctx context.Context, text string) (nhi.ID, error)

// parseQuotaPath parses ACCOUNT[/METER[/PERIOD]].
func parseQuotaPath(ctx context.Context, resolve accountResolver, s string) (p quotaPath, err error) {
	var rest []string
	if p.account, rest, err = cutAccount(ctx, resolve, s); err != nil {
		return p, err
	}
	if s == "" {
		return p, exit.UsageError(fmt.Errorf("%q is not ACCOUNT/METER/PERIOD", s))
	}
	if len(rest) > 0 {
		if p.meter = rest[0]; kind.CheckMeter(p.meter) != nil {
			return p, exit.UsageError(fmt.Errorf("invalid meter name %q", p.meter),
				"a quota is ACCOUNT/METER/PERIOD, such as bot/tokens/month")
		}
	}
	if len(rest) > 1 {
		p.period, _, err = parsePeriod("period", rest[1])
	}
	return p, err
}

// cutAccount resolves the account at the start of a quota path and returns the remaining parts.
// Account paths contain slashes too. A quota path that ends in a period is split by position, so
// that creating an account never changes the split. Otherwise the longest existing account wins.
func cutAccount(ctx context.Context, resolve accountResolver, s string) (nhi.ID, []string, error) {
	parts := strings.Split(s, "/")
	if id, err := nhi.ParseID(parts[0]); err == nil && len(parts) <= 3 {
		return id, parts[1:], nil // needs no permission to read names
	}
	n := len(parts)
	shortest := max(n-2, 1)
	if _, _, ok := kind.ParseSpan(parts[n-1]); ok && n >= 3 {
		n = shortest
	}
	for ; ; n-- {
		id, err := resolve(ctx, cmp.Or(strings.Join(parts[:n], "/"), "/"))
		if _, unknown := errors.AsType[*names.NotFoundError](err); !unknown || n == shortest {
			return id, parts[n:], err
		}
	}
}
