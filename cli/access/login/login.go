// Package login has the commands with which a person signs in and out.
package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/nhi"
)

// NewLoginCmd returns the login command.
func NewLoginCmd(env *cmdenv.Env) *cobra.Command {
	var device bool
	var role string
	c := &cobra.Command{
		Use: "login [URL]", Short: "Sign in with your company's identity provider",
		Long: `Sign in to the cluster whose console is at URL. Afterwards, "creto run" and other commands act as
your personal agent, unless another cluster or credential is configured. URL defaults to that of
your previous login. Pass --tenant for any tenant but the cluster's first.

If you are in no team, commands use your auditor, finance and investigator roles instead. In a team,
your agent can use your login, so a role needs --role. That login lasts an hour, or until the next
"creto login", and does not refresh. "creto run" keeps acting as your agent.

With --role tenant-admin, a command that changes the tenant prints a link and a code. The page shows
the change, and your passkey confirms it. With --role billing, you do the same for invoices, funds
and unresolved calls. A proposer can send the changes of "creto apply".

The command opens the browser that BROWSER names, or the system's. Over SSH or without a display,
it prints a code to enter on another device. For a private CA, set SSL_CERT_FILE.

Tokens last at most an hour and refresh automatically. The operating system's keyring protects the
refresh credential. Without one, or with CRETO_CREDENTIAL_STORE=file, it is in a file that only
you can read.`,
		Example: "  creto login https://creto.example.com\n  creto login https://creto.example.com --device\n  creto login https://creto.example.com --role tenant-admin",
		Args:    cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			if _, err := access.ParseLoginRole(role); err != nil && c.Flags().Changed("role") {
				return exit.UsageError(fmt.Errorf("--role: %w", err))
			}
			return login(c.Context(), env, args, device, role)
		},
	}
	c.Flags().BoolVar(&device, "device", false, "sign in by entering a code on another device")
	c.Flags().StringVar(&role, "role", "", "use this role of yours for an hour: tenant-admin, billing, proposer, auditor, finance or investigator")
	cmdenv.OneOf(c, "role", strings.Split(access.LoginRoles.String(), ",")...)
	return cmdenv.NoDiscovery(c)
}

func login(ctx context.Context, env *cmdenv.Env, args []string, device bool, role string) error {
	store, err := env.Settings.LoginStore(env.Getenv)
	if err != nil {
		return err
	}
	url, tenant, err := target(store.Active(), args, env.Settings.Tenant)
	if err != nil {
		return exit.UsageError(err)
	}
	client, err := store.NewClient()
	if err != nil {
		return exit.LocalError(err)
	}
	server, err := session.Discover(ctx, client, url, tenant)
	if err != nil {
		return cmdenv.SessionError(err)
	}
	server.Role = role
	l, err := signIn(ctx, env, client, server, device)
	if err != nil {
		return cmdenv.SessionError(err)
	}
	if err := endRoleLogin(ctx, env, store); err != nil {
		return err
	}
	if role != "" {
		store = store.ForRole()
	}
	warning, err := store.Save(ctx, l, env.Settings.Values["credential_store"] == "keyring")
	if err != nil {
		return exit.LocalError(fmt.Errorf("save your login: %w", err))
	}
	if warning != nil {
		env.Infof("warning: %v; your credential is in %s instead", warning, store.Path())
	}
	if l.Notice != "" {
		env.Infof("warning: %s", l.Notice)
	}
	end := cmdenv.Instant(l.Grant.Expires.Truncate(time.Second))
	if role != "" {
		env.Infof("this login ends at %s; until then, any program that you run can use it", end)
	} else if l.Credential == "" {
		env.Infof("warning: %s; this login ends at %s", cmp.Or(l.Warning, "your identity provider issued no refresh token"), end)
	}
	r, err := store.Load()
	if err != nil {
		return cmdenv.SessionError(err)
	}
	return printLogin(env, r)
}

// endRoleLogin logs out of `creto login --role`, if there is such a login.
func endRoleLogin(ctx context.Context, env *cmdenv.Env, store *session.Store) error {
	notRevoked, err := store.ForRole().Logout(ctx)
	if err != nil && !errors.Is(err, session.ErrNoLogin) {
		return exit.LocalError(fmt.Errorf("delete the login with your role: %w", err))
	}
	if notRevoked != nil {
		env.Infof("warning: the login with your role is deleted, but its token stays valid for up to an hour: %v", notRevoked)
	}
	return nil
}

func printLogin(env *cmdenv.Env, r *session.Record) error {
	if env.Settings.Quiet || env.Settings.Output != "table" {
		warnIfUnused(env, r)
		return env.PrintObject(viewLogin(r))
	}
	d := r.Grant.Details
	fmt.Fprintf(env.Stdout(), "Signed in to %s as %s.\n", r.Server.URL, cmp.Or(d.PersonName, d.Person))
	if r.Grant.HasRoles() {
		fmt.Fprintf(env.Stdout(), "Commands use your role: %s.\n", strings.Join(r.Grant.Roles, ", "))
		warnIfUnused(env, r)
		return nil
	}
	fmt.Fprintf(env.Stdout(), "Your agent is %s.\n", cmp.Or(d.AgentName, d.Agent))
	warnIfUnused(env, r)
	if d.InferenceURL == "" && !d.OwnLogin {
		env.Infof("warning: this tenant names no inference gateway; ask your administrator to set sign_in.inference_url")
		env.Infof("next: creto budget get")
		return nil
	}
	env.Infof("next: creto run -- claude")
	return nil
}

// target returns where to sign in. The previous login supplies what the command line omits.
func target(store *session.Store, args []string, tenant nhi.ID) (url string, _ nhi.ID, err error) {
	previous, _ := store.Load()
	switch {
	case len(args) == 1:
		url, err = session.ParseURL(args[0])
	case previous == nil:
		err = errors.New("missing argument: URL")
	default:
		url, err = session.ParseURL(previous.Server.URL)
		if err == nil && tenant.IsZero() {
			tenant, err = nhi.ParseID(previous.Server.Tenant)
		}
	}
	return url, tenant, err
}

func signIn(ctx context.Context, env *cmdenv.Env, client *http.Client, server *session.Server, device bool) (*session.Login, error) {
	hasBrowser := session.HasBrowser(runtime.GOOS, env.Getenv)
	if device || !hasBrowser && server.Device != "" {
		return server.SignInDevice(ctx, client, func(url, code string) {
			env.Infof("To sign in, open this URL on any device and enter the code %s:\n\n  %s\n", code, url)
		})
	}
	return server.SignInBrowser(ctx, client, func(url string) {
		env.Infof("To sign in, open this URL in a browser on this machine:\n\n  %s\n", url)
		if !hasBrowser {
			env.Infof("Your identity provider has no device flow. Over SSH, forward the port in the URL's redirect_uri with ssh -L.")
		} else if err := session.OpenBrowser(runtime.GOOS, env.Getenv, url); err != nil {
			env.Infof("warning: cannot start a browser: %v; open the URL yourself, or use --device", err)
		}
	})
}

func warnIfUnused(env *cmdenv.Env, r *session.Record) {
	if reason := env.Settings.LoginUnusedReason(env.Getenv, r); reason != "" {
		env.Infof("warning: commands in this shell do not use your login because %s", reason)
	}
}

// NewLogoutCmd returns the logout command.
func NewLogoutCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.NoDiscovery(&cobra.Command{
		Use: "logout", Short: "Sign out and delete the stored login",
		Long: `Revoke your refresh credential and your current token, and delete them from this machine. Programs
under "creto run" lose access to models. If the server cannot be reached, the command still deletes
the login, and exits with an error.`,
		Example: "  creto logout",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			store, err := env.Settings.LoginStore(env.Getenv)
			if err != nil {
				return err
			}
			if _, err := store.Load(); errors.Is(err, session.ErrNoLogin) {
				store = store.ForRole()
			} else if err := endRoleLogin(c.Context(), env, store); err != nil {
				return err
			}
			notRevoked, err := store.Logout(c.Context())
			switch {
			case errors.Is(err, session.ErrNoLogin):
				env.Infof("you are not signed in")
			case err != nil:
				return exit.LocalError(fmt.Errorf("delete your login: %w", err))
			case notRevoked != nil:
				return &exit.Failure{
					Code: exit.Unavailable, Err: fmt.Errorf("your login is deleted, but was not revoked: %w", notRevoked),
					Hints: []string{"if somebody may have copied it, end your sessions at your identity provider"},
				}
			default:
				env.Infof("signed out")
			}
			return nil
		},
	})
}
