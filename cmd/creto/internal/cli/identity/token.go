package identity

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// defaultTokenLife is how long a token speaks for an agent, if nothing else was said.
const defaultTokenLife = 90 * 24 * time.Hour

type tokenView struct {
	File    string         `json:"file,omitempty"`
	SHA256  string         `json:"sha256"`
	Expires cmdenv.Instant `json:"expires"`
	Index   cmdenv.Count   `json:"index"`
}

func (t tokenView) QuietID() string { return t.SHA256 }

type agentTokenView struct {
	SHA256  string         `json:"sha256"`
	Agent   string         `json:"agent"`
	Link    string         `json:"link_id,omitempty"`
	Account string         `json:"account,omitempty"`
	Kinds   []string       `json:"kinds"`
	Expires cmdenv.Instant `json:"expires"`
	Status  string         `json:"status"`
	Index   cmdenv.Count   `json:"index"`
}

func (t agentTokenView) QuietID() string { return t.SHA256 }

func agentTokenOf(t *cretov1.Token) agentTokenView {
	return agentTokenView{
		SHA256: cmdenv.HashOf(t.GetId()), Agent: cmdenv.IDOf(t.GetAgent()), Link: cmdenv.HashOf(t.GetLinkId()), Account: cmdenv.IDOf(t.GetAccount()), Kinds: t.GetActions(),
		Expires: cmdenv.InstantNs(t.GetUntilNs()), Status: t.GetStatus(), Index: cmdenv.Count(t.GetCreatedIndex()),
	}
}

func NewTokenCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("token", "Tokens of callers without a key, and read tokens", "", newTokenCreateCmd(env), newTokenListCmd(env), newTokenRotateCmd(env), newTokenRevokeCmd(env))
}

func newTokenCreateCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		out, agent, under, account string
		kinds, held                []string
		ttl                        time.Duration
	}
	c := &cobra.Command{
		Use: "create", Short: "Make a token: for an agent without a key, or to read the log",
		Long: `Make a token. It is written to a file and shown nowhere; the ledger keeps its SHA-256. Signed by the tenant's authority (--as).

With --agent, whoever knows it records usage for that agent or service, under one delegation link (--under) and, if named, for one
account: the node that is asked signs. It reads nothing, and ends after 90 days unless --ttl says otherwise, a year at most.
Events name an account by its id (kind usage), or a customer or subscription by an external id (kind usage.external).

Without --agent it lets read the tenant's log, and submit events that somebody else has signed; with --role it lets do only what these
roles may (creto role show).`,
		Example: "  creto token create --as acme/authority.key --out gateway-token --agent AGENT --under LINK --account ACCOUNT\n" +
			"  creto token create --as acme/authority.key --out auditor-token --ttl 720h --role auditor",
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if o.out == "" {
				return cmdenv.UsageError(errors.New("no file for the token"), "name it with --out FILE")
			}
			if o.agent == "" {
				if o.under != "" || o.account != "" || len(o.kinds) > 0 {
					return cmdenv.UsageError(errors.New("--under, --account and --kind are for a token that speaks for somebody"), "name whom with --agent")
				}
				return createReadToken(c.Context(), env, o.out, o.held, o.ttl)
			}
			if len(o.held) > 0 {
				return cmdenv.UsageError(errors.New("a token that speaks for an agent has no roles: --role is for read tokens"))
			}
			b := &registry.TokenCreateBody{Actions: o.kinds}
			var err error
			if b.Agent, err = cmdenv.ParseID("agent", o.agent); err != nil {
				return err
			}
			if o.account != "" {
				if b.Account, err = cmdenv.ParseID("account", o.account); err != nil {
					return err
				}
			}
			if o.under != "" {
				if b.Link, err = nhi.ParseLinkID(o.under); err != nil {
					return cmdenv.UsageError(fmt.Errorf("--under %q is not a link id", o.under))
				}
			}
			if len(b.Actions) == 0 {
				b.Actions = []string{kind.Usage}
				if b.Account.IsZero() && b.Link.IsZero() { // it may charge every account, so by any of its names
					b.Actions = append(b.Actions, kind.ExternalUsage)
				}
			}
			slices.Sort(b.Actions)
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				v, err := createAgentToken(ctx, env, w, b, o.out, o.ttl)
				if _, refused := errors.AsType[*creto.RefusedError](err); refused && b.Link.IsZero() {
					f := cmdenv.Explain(err)
					return &cmdenv.Failure{Code: f.Code, Err: err, Hints: append(f.Hints, "an agent acts only under a delegation link: name one that it holds with --under LINK")}
				}
				if err != nil {
					return err
				}
				return env.PrintObject(v)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.out, "out", "", "file to write the token to")
	f.StringVar(&o.agent, "agent", "", "the agent or service that it speaks for")
	f.StringVar(&o.under, "under", "", "the delegation link that the agent acts under")
	f.StringVar(&o.account, "account", "", "the only account that it charges (default: each event says which)")
	f.StringSliceVar(&o.kinds, "kind", nil, "a kind of events that it records; may be repeated (default: usage and usage.external; with --account or --under, usage)")
	f.StringSliceVar(&o.held, "role", nil, "a role that a read token gives; may be repeated (default: everything that can be read)")
	f.DurationVar(&o.ttl, "ttl", 0, "how long it is valid (default: 90 days for an agent's, until it is revoked for a read token)")
	return c
}

func createReadToken(ctx context.Context, env *cmdenv.Env, out string, held []string, ttl time.Duration) error {
	token, digest, err := newToken(readTokenPrefix)
	if err != nil {
		return err
	}
	b := &ledger.ReadTokenBody{Token: digest}
	if b.Roles, err = parseRoles(held); err != nil {
		return err
	}
	if ttl > 0 {
		b.Expires = time.Now().Add(ttl).UnixNano()
	}
	body, err := b.Encode()
	if err != nil {
		return cmdenv.UsageError(err)
	}
	if err := cmdenv.CreateFile(out, []byte(token+"\n")); err != nil {
		return cmdenv.LocalError(fmt.Errorf("write token: %w", err))
	}
	return env.Act(ctx, cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
		r, err := w.Do(ctx, ledger.KindReadTokenAdd, body)
		if err != nil {
			return errors.Join(err, os.Remove(out))
		}
		return env.PrintObject(tokenView{File: out, SHA256: cmdenv.HexOf(digest[:]), Expires: cmdenv.InstantNs(b.Expires), Index: cmdenv.Count(r.Index)})
	})
}

// createAgentToken draws a token, writes it to a file and registers what b says about it.
func createAgentToken(ctx context.Context, env *cmdenv.Env, w *cmdenv.Actor, b *registry.TokenCreateBody, out string, ttl time.Duration) (tokenView, error) {
	if ttl == 0 {
		ttl = defaultTokenLife
	}
	text, err := registry.NewToken(rand.Reader, w.Tenant())
	if err != nil {
		return tokenView{}, err
	}
	b.Token, b.Expires = sha256.Sum256([]byte(text)), time.Now().Add(ttl).UnixNano()
	body, err := b.Encode()
	if err != nil {
		return tokenView{}, cmdenv.UsageError(err)
	}
	if err := cmdenv.CreateFile(out, []byte(text+"\n")); err != nil {
		return tokenView{}, cmdenv.LocalError(fmt.Errorf("write token: %w", err))
	}
	r, err := w.Do(ctx, registry.KindTokenCreate, body)
	if err != nil {
		return tokenView{}, dropRefused(err, out, "whether the token counts is not known, and its file stays: see `creto token list`")
	}
	return tokenView{File: out, SHA256: cmdenv.HexOf(b.Token[:]), Expires: cmdenv.InstantNs(b.Expires), Index: cmdenv.Count(r.Index)}, nil
}

func newTokenListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "list", Short: "List the tokens that speak for agents and services", Args: cmdenv.NoArgs,
		Example: "  creto token list\n  creto token list -o jsonl",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewGatewayServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]agentTokenView, string, error) {
					r, err := rpc.ListTokens(ctx, &cretov1.ListTokensRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetTokens(), agentTokenOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "at most this many (default: all)")
	return c
}

func newTokenRotateCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	var overlap, ttl time.Duration
	c := &cobra.Command{
		Use: "rotate FILE|SHA256", Short: "Make a token that takes another one's place",
		Long: `Make a token that allows what another one does, and let that one end after an overlap: what it records in the meantime, and what is
sent again under the new one, is counted once. Signed by the tenant's authority (--as).`,
		Example: "  creto token rotate gateway-token --as acme/authority.key --out gateway-token-2 --overlap 24h",
		Args:    cmdenv.ExactArgs("FILE|SHA256"),
		RunE: func(c *cobra.Command, args []string) error {
			if out == "" {
				return cmdenv.UsageError(errors.New("no file for the new token"), "name it with --out FILE")
			}
			digest, _, err := tokenNamed(args[0])
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				old, err := findToken(ctx, w, digest)
				if err != nil {
					return err
				}
				b := &registry.TokenCreateBody{Agent: nhi.ID(old.GetAgent()), Actions: old.GetActions()}
				copy(b.Link[:], old.GetLinkId())
				copy(b.Account[:], old.GetAccount())
				v, err := createAgentToken(ctx, env, w, b, out, ttl)
				if err != nil {
					return err
				}
				until := time.Now().Add(overlap).UnixNano()
				if overlap > 0 && until >= old.GetUntilNs() {
					return env.PrintObject(v) // it ends by itself before that
				}
				body, err := (&registry.TokenRevokeBody{Token: digest, Until: until}).Encode()
				if err != nil {
					return cmdenv.UsageError(err)
				}
				if _, err := w.Do(ctx, registry.KindTokenRevoke, body); err != nil {
					return fmt.Errorf("the new token is in %s, but the old one did not end: %w", out, err)
				}
				return env.PrintObject(v)
			})
		},
	}
	c.Flags().StringVar(&out, "out", "", "file to write the new token to")
	c.Flags().DurationVar(&overlap, "overlap", 0, "how long the old one still counts")
	c.Flags().DurationVar(&ttl, "ttl", 0, "how long the new one is valid (default: 90 days)")
	return c
}

// findToken looks for a live token of the tenant.
func findToken(ctx context.Context, w *cmdenv.Actor, digest nhi.Digest) (*cretov1.Token, error) {
	tenant, cursor := w.Tenant(), ""
	for {
		r, err := cretov1.NewGatewayServiceClient(w.Client).ListTokens(ctx, &cretov1.ListTokensRequest{Tenant: tenant[:], PageSize: 1000, Cursor: cursor})
		if err != nil {
			return nil, err
		}
		for _, t := range r.GetTokens() {
			if string(t.GetId()) != string(digest[:]) {
				continue
			}
			if t.GetStatus() != "live" {
				return nil, &cmdenv.Failure{Code: cmdenv.ExitNotFound, Err: fmt.Errorf("the token is %s", t.GetStatus()), Hints: []string{"make a new one with `creto token create --agent`"}}
			}
			return t, nil
		}
		if cursor = r.GetNextCursor(); cursor == "" {
			return nil, &cmdenv.Failure{Code: cmdenv.ExitNotFound, Err: errors.New("no such token speaks for anybody"), Hints: []string{"`creto token list` shows those that do; a read token is made anew with `creto token create`"}}
		}
	}
}

// tokenNamed finds out which token an argument names, and of a file whether it speaks for an agent.
func tokenNamed(arg string) (digest nhi.Digest, agents bool, err error) {
	if id, err := nhi.ParseLinkID(arg); err == nil { // 64 hexadecimal digits
		return nhi.Digest(id), false, nil
	}
	b, err := cmdenv.ReadBounded(arg, 4096)
	if err != nil {
		return digest, false, cmdenv.LocalError(fmt.Errorf("read token: %w", err))
	}
	text := strings.TrimSpace(string(b))
	return sha256.Sum256([]byte(text)), strings.HasPrefix(text, registry.TokenPrefix), nil
}

func newTokenRevokeCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "revoke FILE|SHA256", Short: "Revoke a token",
		Example: "  creto token revoke auditor-token --as acme/authority.key",
		Args:    cmdenv.ExactArgs("FILE|SHA256"),
		RunE: func(c *cobra.Command, args []string) error {
			digest, agents, err := tokenNamed(args[0])
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := revokeToken(ctx, w, digest, agents)
				if refused, ok := errors.AsType[*creto.RefusedError](err); ok && !agents && refused.Result.Outcome == verify.OutcomeNotFound {
					r, err = revokeToken(ctx, w, digest, true) // a digest does not say which kind it is
				}
				if err != nil {
					return err
				}
				return env.PrintObject(tokenView{SHA256: cmdenv.HexOf(digest[:]), Index: cmdenv.Count(r.Index)})
			})
		},
	}
}

func revokeToken(ctx context.Context, w *cmdenv.Actor, digest nhi.Digest, agents bool) (*creto.Result, error) {
	kind := ledger.KindReadTokenRemove
	body, err := (&ledger.ReadTokenBody{Token: digest}).Encode()
	if agents {
		kind = registry.KindTokenRevoke
		body, err = (&registry.TokenRevokeBody{Token: digest}).Encode()
	}
	if err != nil {
		return nil, cmdenv.UsageError(err)
	}
	return w.Do(ctx, kind, body)
}
