package inference

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/modelcall"
)

// callFilter holds the flags that select calls.
type callFilter struct {
	modelcall.Filter
	agent, since, until string
}

// filterFlags are the names of the flags of a callFilter. Each command binds --agent itself.
var filterFlags = []string{"agent", "deployment", "session", "status", "since", "until"}

func (o *callFilter) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.Deployment, "deployment", "", "only calls to this deployment")
	f.StringVar(&o.Session, "session", "", "only calls with this session ID")
	f.IntSliceVar(&o.ProviderStatus, "status", nil, "only calls that the provider answered with this HTTP error status (repeatable)")
	f.StringVar(&o.since, "since", "", "only calls reserved at or after this time: RFC 3339, a date, or a duration ago such as 2h")
	f.StringVar(&o.until, "until", "", "only calls reserved before this time, in the same formats as --since")
}

// parse checks the flags and returns the filter.
func (o *callFilter) parse(ctx context.Context, env *cmdenv.Env) (f modelcall.Filter, err error) {
	f, now := o.Filter, time.Now()
	for _, status := range f.ProviderStatus {
		if status < 300 || status > 599 {
			return f, exit.UsageError(fmt.Errorf("--status %d is not an HTTP status from 300 to 599", status))
		}
	}
	if f.Since, err = parseInstant("--since", o.since, now); err != nil {
		return f, err
	}
	if f.Until, err = parseInstant("--until", o.until, now); err != nil {
		return f, err
	}
	if f.Until != 0 && f.Since >= f.Until {
		return f, exit.UsageError(errors.New("--since is not before --until"))
	}
	if o.agent != "" {
		f.Agent, err = env.ResolveIdentity(ctx, o.agent)
	}
	return f, err
}

// parseInstant returns a time in ns, or 0 for an empty text.
func parseInstant(flag, text string, now time.Time) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if d, err := cmdenv.ParseDuration(text); err == nil && d >= 0 {
		text = d.String()
	}
	at, err := cmdenv.ParseTime(flag, text, now)
	if err == nil && at.UnixNano() <= 0 {
		err = exit.UsageError(fmt.Errorf("%s is not after 1970", flag))
	}
	return at.UnixNano(), err
}
