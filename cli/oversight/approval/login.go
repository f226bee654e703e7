package approval

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	creto "github.com/creto-systems/creto/sdk/go"
)

// The token of a login is that of the person's agent, which can also use it. It therefore cannot
// vote, and these commands send the person to the console.

func usesLogin(env *cmdenv.Env) bool { return env.Settings.From["token"] == cmdenv.FromLogin }

// queueURL returns the console's list of waiting requests. A login's server is the console's origin.
func queueURL(env *cmdenv.Env) string {
	origin, _, _ := strings.Cut(env.Settings.Values["api_url"], ",")
	return fmt.Sprintf("%s/console/t/%s/approvals", strings.TrimSuffix(origin, "/"), env.Settings.Tenant)
}

// requestURL returns the page of a request that the user named. The queue finds a short code.
func requestURL(env *cmdenv.Env, typed string) string {
	if id, err := cmdenv.ParseIndex("request", typed); err == nil {
		return fmt.Sprintf("%s/%d", queueURL(env), id)
	}
	return queueURL(env) + "?view=all&q=" + typed
}

// decideInConsole returns the failure of a vote with a login, which has a link for each request.
func decideInConsole(ctx context.Context, env *cmdenv.Env, requests []string) error {
	var hints []string
	for _, typed := range requests {
		var link string
		if !shortCode.MatchString(typed) {
			id, err := resolveRequest(ctx, env, typed)
			if err != nil {
				return err
			}
			// This fails unless the request asks the person or is from their agent.
			_ = env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
				r, err := creto.DescribeApproval(ctx, cl, env.Settings.Tenant, id)
				link = cmp.Or(r.GetDetail().GetShortUrl(), r.GetDetail().GetConsoleUrl())
				return err
			})
		}
		hints = append(hints, "decide in the console: "+cmp.Or(link, requestURL(env, typed)))
	}
	return exit.LocalError(errors.New("a login cannot vote, because your agents can use it too"), hints...)
}

// showInConsole adds a link to the failure to read a request with a login.
func showInConsole(env *cmdenv.Env, typed string, err error) error {
	if err == nil || !usesLogin(env) {
		return err
	}
	f := cmdenv.Explain(err)
	if !f.Usage {
		f.Hints = append(f.Hints, "if the request asks you, open it in the console: "+requestURL(env, typed))
	}
	return f
}
