package cmdenv

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/term"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

// observe keeps what the registry held against an event. Facts take effect nevertheless, which their result alone hides.
func (w *Actor) observe(payload []byte, r *creto.Result) {
	if r.State == creto.StateConflict { // its detail is of the event that had the id first
		return
	}
	detail := r.Detail
	if r.Flag != nil {
		detail = r.Flag.Refusal
	} else if r.Err() == nil {
		return
	}
	rule := ruleOf(detail)
	if len(detail) == 0 && r.Outcome == verify.OutcomeUnauthorized { // an administrative event has no detail
		rule = registry.CodeUnauthorized.String()
	}
	ev, err := nhi.DecodeEvent(payload)
	if err != nil || r.Flag == nil && rule == "" {
		return
	}
	w.last = &held{ev, r.Flag, rule, namesLink(detail)}
}

// Role says who signs what a command sends, unless --as or CRETO_AS names somebody.
type Role int

const (
	ByActor     Role = iota // whoever acts: nobody else is asked
	ByAuthority             // the tenant's authority, a registrar or a tenant admin: CRETO_AUTHORITY
	ByAdmin                 // an admin: CRETO_ADMIN
)

// signerFile returns the key file of the identity that signs, and the setting that names it. Who was named signs, whatever the
// command: what an agent may not do must not happen by a stronger key that lies beside its own.
func (s *Settings) signerFile(by Role) (path, setting string) {
	switch {
	case s.as != "":
		return s.as, "as"
	case by == ByAuthority:
		return s.Authority, "authority"
	case by == ByAdmin:
		return s.admin, "admin"
	}
	return "", "as"
}

var errNoKey = errors.New("no signing key")

// Signer reads the key file of the identity that signs.
func (env *Env) Signer(ctx context.Context, by Role) (keyfile.Key, *nhi.PrivateKey, error) {
	path, setting := env.Settings.signerFile(by)
	if path == "" {
		hints := []string{"pass --agent NAME or --as KEYFILE, or set CRETO_" + strings.ToUpper(setting)}
		return keyfile.Key{}, nil, UsageError(errNoKey, append(hints, env.Settings.KeyHints(by)...)...)
	}
	return env.ReadKey(ctx, path)
}

// KeyHints says how somebody who has no key runs a command on a company's cluster.
func (s *Settings) KeyHints(by Role) []string {
	switch {
	case by == ByActor && s.LoginHasRole(roles.TenantAdmin):
		return []string{"only the signer's own key can do this, not an admin's passkey; `creto agent create` gives an agent its delegation"}
	case by == ByActor:
		return nil
	case by == ByAdmin, s.LoginHasRole(roles.TenantAdmin): // the login has not been enough
		return []string{hintRecovery}
	}
	return []string{hintAdminLogin}
}

// HasSigner reports whether the settings name a key for a role.
func (s *Settings) HasSigner(by Role) bool {
	path, _ := s.signerFile(by)
	return path != ""
}

// hintOfSigner says whom CRETO_AS kept from signing, where the usual signer of a command might have had the authority.
func (s *Settings) hintOfSigner(by Role, err error) string {
	usual := map[Role]string{ByAuthority: s.Authority, ByAdmin: s.admin}[by]
	if _, refused := errors.AsType[*creto.RefusedError](err); !refused || usual == "" || usual == s.as || s.as == "" || strings.HasPrefix(s.From["as"], "--") {
		return ""
	}
	return fmt.Sprintf("signed with %s from %s; pass --as %s to use this command's default signer", s.as, s.From["as"], ShellQuote(usual))
}

// ReadKey reads a key file, asking for its passphrase if it has one.
func (env *Env) ReadKey(ctx context.Context, path string) (keyfile.Key, *nhi.PrivateKey, error) {
	k, key, _, err := env.OpenKey(ctx, path)
	return k, key, err
}

// OpenKey is ReadKey that also returns the file's passphrase, or "" if it has none.
func (env *Env) OpenKey(ctx context.Context, path string) (_ keyfile.Key, _ *nhi.PrivateKey, passphrase string, _ error) {
	k, _, err := keyfile.Read(path, func() (_ string, err error) {
		passphrase, err = env.Passphrase(ctx, "passphrase of "+path, false)
		return passphrase, err
	})
	if f := env.Settings.PassphraseFile; f != "" && errors.Is(err, keyfile.ErrPassphrase) {
		// Some stored keys have the undecoded line as their passphrase, with its byte order mark.
		if b, readErr := boundedfile.Read(f, maxPassphraseFile); readErr == nil && firstLine(b) != firstLine(storedtext.Decode(b)) {
			k, _, err = keyfile.Read(path, func() (string, error) { return firstLine(b), nil })
		}
	}
	if err != nil {
		return k, nil, "", LocalError(fmt.Errorf("read key %s: %w", path, err))
	}
	key, err := k.Private()
	if err != nil {
		return k, nil, "", LocalError(fmt.Errorf("read key %s: %w", path, err))
	}
	env.keysRead.Store(path, true)
	env.noteDeputy(path, k)
	return k, key, passphrase, nil
}

// WriteKey writes a new key file: under a passphrase, unless it shall lie in the open.
func (env *Env) WriteKey(ctx context.Context, path string, k keyfile.Key, plain bool) error {
	if _, err := os.Lstat(path); err == nil { // before anybody types a passphrase
		return LocalError(fmt.Errorf("write key %s: %w", path, fs.ErrExist))
	}
	if plain {
		if err := keyfile.WritePlain(path, k); err != nil {
			return LocalError(fmt.Errorf("write key: %w", err))
		}
		return nil
	}
	pass, err := env.Passphrase(ctx, "new passphrase for "+path, true)
	if err != nil {
		return LocalError(err)
	}
	if err := keyfile.Write(path, pass, k); err != nil {
		return LocalError(fmt.Errorf("write key: %w", err))
	}
	return nil
}

const maxPassphraseFile = 4096

func firstLine(b []byte) string {
	line, _, _ := strings.Cut(string(b), "\n")
	return strings.TrimSuffix(line, "\r")
}

// Passphrase comes from the file that the settings name, or from whoever sits at the terminal. A new one is asked for twice.
func (env *Env) Passphrase(ctx context.Context, what string, twice bool) (string, error) {
	if f := env.Settings.PassphraseFile; f != "" {
		b, err := boundedfile.Read(f, maxPassphraseFile)
		if err != nil {
			return "", fmt.Errorf("read passphrase: %w", err)
		}
		if _, notText := textfile.Decode(f, b); twice && notText != nil {
			env.Settings.Warner(env.Err)(f + " is not UTF-8 text, so typing the passphrase may not work; keep an unchanged copy of the file")
		}
		return firstLine(storedtext.Decode(b)), nil
	}
	in, ok := env.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", &Failure{Code: ExitLocal, Err: fmt.Errorf("%s is required, but stdin is not a terminal", what),
			Hints: []string{"pass it in a file with --passphrase-file or CRETO_PASSPHRASE_FILE"}}
	}
	p, err := env.Ask(ctx, in, what+": ", true)
	if err != nil || !twice {
		return p, err
	}
	again, err := env.Ask(ctx, in, "confirm passphrase: ", true)
	if err == nil && again != p {
		err = errors.New("the two passphrases differ")
	}
	return p, err
}

// Actor says who acts in one command.
type Actor struct {
	*creto.Agent
	Key    keyfile.Key
	Signer *nhi.PrivateKey
	Client *creto.Client
	last   *held // the last event that its authority held back or flagged

	requester *requester // nil if Signer is a registered key
}

// Act connects as the identity that signs, in the tenant of its key file, or else of the settings.
// With an admin's login and no key, each submission becomes a change request; see [Actor.Together].
func (env *Env) Act(ctx context.Context, by Role, fn func(ctx context.Context, w *Actor) error) error {
	if env.Settings.SendsRequests(by) {
		return (Requests{Env: env}).Act(ctx, fn)
	}
	return act(ctx, env, by, env.Call, fn)
}

// ActUnbounded is [Env.Act] without a time limit.
func ActUnbounded(ctx context.Context, env *Env, by Role, fn func(ctx context.Context, w *Actor) error) error {
	if env.Settings.SendsRequests(by) {
		return env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
			w, err := (Requests{Env: env}).ActorOrSigner(ctx, c, by)
			if err != nil {
				return err
			}
			return env.ExplainAuthority(ctx, w, fn(ctx, w))
		})
	}
	return act(ctx, env, by, env.CallUnbounded, fn)
}

func act(ctx context.Context, env *Env, by Role, call func(context.Context, func(context.Context, *creto.Client) error) error, fn func(context.Context, *Actor) error) error {
	k, signer, err := env.Signer(ctx, by)
	if err != nil {
		return err
	}
	return call(ctx, func(ctx context.Context, c *creto.Client) error {
		actAs := env.ActAs
		if _, setting := env.Settings.signerFile(by); setting == "authority" {
			actAs = env.ActInOwnName
		}
		w, err := actAs(ctx, c, k, signer)
		if err != nil {
			return err
		}
		err = env.ExplainAuthority(ctx, w, fn(ctx, w))
		if h := env.Settings.hintOfSigner(by, err); h != "" {
			f := Explain(err)
			return &Failure{Code: f.Code, Err: err, Hints: append(f.Hints, h)}
		}
		return err
	})
}

// ActAs connects as the owner of a key, under the delegation that the settings name.
func (env *Env) ActAs(ctx context.Context, c *creto.Client, k keyfile.Key, signer *nhi.PrivateKey) (*Actor, error) {
	return env.actUnder(ctx, c, k, signer, env.Settings.Link)
}

// ActInOwnName is ActAs without a delegation, as registrars and tenant admins must sign. It keeps
// the delegation of an agent, and one that --link names.
func (env *Env) ActInOwnName(ctx context.Context, c *creto.Client, k keyfile.Key, signer *nhi.PrivateKey) (*Actor, error) {
	if k.Role == "agent" || env.Settings.From["link"] == "--link" {
		return env.ActAs(ctx, c, k, signer)
	}
	return env.actUnder(ctx, c, k, signer, nhi.LinkID{})
}

func (env *Env) actUnder(ctx context.Context, c *creto.Client, k keyfile.Key, signer *nhi.PrivateKey, link nhi.LinkID) (*Actor, error) {
	tenant := k.Tenant
	if tenant.IsZero() && k.Role != "admin" && k.Role != "node" {
		tenant = env.Settings.Tenant
	}
	// A key that --as names says which tenant is meant, unless --tenant does; one from the environment does not outweigh CRETO_TENANT.
	source := env.Settings.From["tenant"]
	if !tenant.IsZero() && !env.Settings.Tenant.IsZero() && env.Settings.Tenant != tenant && (source == "--tenant" || env.Settings.From["as"] != "--as") {
		return nil, UsageError(fmt.Errorf("the key belongs to tenant %s, not to %s (from %s)", tenant, env.Settings.Tenant, source),
			"pass a key of that tenant with --as or CRETO_AUTHORITY")
	}
	if k.Role == "agent" && link.IsZero() {
		return nil, UsageError(errors.New("an agent acts only under a delegation chain"), "pass --agent NAME, or --link with an id from `creto delegation create`")
	}
	if k.Role == "admin" || k.Role == "authority" {
		link = nhi.LinkID{}
	}
	w := &Actor{Key: k, Signer: signer, Client: c}
	agent, err := creto.Connect(ctx, creto.AgentConfig{
		Client: c, Signer: signer, ID: k.ID, Link: link, Account: env.Settings.Account, Tenant: tenant, Observe: w.observe,
	})
	if status.Code(err) == codes.NotFound && !k.Tenant.IsZero() && k.Tenant != env.Settings.Tenant {
		return nil, &Failure{Code: ExitNotFound, Err: fmt.Errorf("this key belongs to another ledger: its tenant %s is not known here", k.Tenant),
			Hints: []string{"check that the token belongs to the key's tenant, or create a key with `creto identity create`"}}
	}
	if err != nil {
		return nil, err
	}
	w.Agent = agent
	if k.Role == "admin" {
		env.renewAdminIfDue(ctx, w)
	}
	return w, nil
}

// submitted is what became of one event. JSON names are a contract.
type submitted struct {
	State    string  `json:"state"`
	Index    Count   `json:"index"`
	Outcome  string  `json:"outcome"`
	Flagged  string  `json:"flagged,omitempty"` // with accepted_flagged: what an ask would have got
	Time     Instant `json:"time"`
	Quality  string  `json:"time_quality"`
	Height   string  `json:"height"`
	LeafHash string  `json:"leaf_hash"`
	Reason   string  `json:"reason,omitempty"`
}

func (s submitted) QuietID() string { return s.Index.String() }

func SubmittedOf(r *creto.Result) submitted {
	return submitted{
		State: string(r.State), Index: Count(r.Index), Outcome: r.Outcome.String(), Flagged: FlagText(r.Flag), Time: Instant(r.Time),
		Quality: r.Quality, Height: r.Height, LeafHash: hex.EncodeToString(r.LeafHash[:]), Reason: r.Reason,
	}
}

// Do submits one event and prints what became of it.
func (env *Env) Do(ctx context.Context, by Role, kind string, body []byte, opts ...creto.EventOption) error {
	return env.Act(ctx, by, func(ctx context.Context, w *Actor) error {
		r, err := w.Do(ctx, kind, body, opts...)
		if err != nil {
			return err
		}
		return env.PrintObject(SubmittedOf(r))
	})
}

// DoBody submits one event and shows what became of it.
func (env *Env) DoBody(ctx context.Context, by Role, kind string, body func(w *Actor) (interface{ Encode() ([]byte, error) }, error)) error {
	return env.Act(ctx, by, func(ctx context.Context, w *Actor) error {
		b, err := body(w)
		if err != nil {
			return err
		}
		raw, err := b.Encode()
		if err != nil {
			return UsageError(err)
		}
		r, err := w.Do(ctx, kind, raw)
		if err != nil {
			return err
		}
		return env.PrintObject(SubmittedOf(r))
	})
}
