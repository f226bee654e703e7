package suite

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/suites"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

type rotatedView struct {
	Type     string `json:"type"`
	Identity string `json:"identity"`
	Suite    string `json:"suite"`
	Rotated  bool   `json:"rotated"`
	KeyID    string `json:"key_id" table:"-"`
	KeyFile  string `json:"key_file"`
	OldFile  string `json:"old_key_file,omitempty" table:"-"`
}

func (r rotatedView) QuietID() string { return r.KeyID }

// NewKeyCmd returns the "key" command.
func NewKeyCmd(env *cmdenv.Env) *cobra.Command {
	var suite nhi.Suite
	var overlap time.Duration
	c := &cobra.Command{
		Use: "rotate KEY...", Short: "Replace signing keys in their files",
		Long: `Register a new key for the identity of each KEY and replace its file. KEY is a key file, or a name
in the key directory. The new file has the same passphrase, and the old key is kept beside it as
FILE.KEYID.old. With --suite, keys that already have that suite are skipped. If the command is
interrupted, repeat it.

Admins, nodes and authorities sign their own rotation. For other identities, the tenant's
authority signs if its key is configured, and otherwise the identity itself.

Restart programs that use a key before --overlap ends. For a node, pass keys/node.key of its
directory: the running node then restarts itself with the new key. Wait until "creto doctor" passes
before you rotate the next one. Restart a sandbox node yourself.`,
		Example: `  creto key rotate bot team-lead --suite mldsa87-ed448
  creto key rotate admin/admin.key --overlap 0
  creto key rotate /var/lib/creto/keys/node.key --suite mldsa87-ed448`,
		Args: cmdenv.MinOneArg("KEY"),
		RunE: func(c *cobra.Command, args []string) error {
			if overlap < 0 || overlap > registry.MaxOverlap {
				return exit.UsageError(fmt.Errorf("--overlap %s is out of range: use 0 to 720h", overlap))
			}
			rotations, err := openKeys(c.Context(), env, args)
			if err != nil {
				return err
			}
			out := cmdenv.NewStream[rotatedView](env)
			for i, r := range rotations {
				r.Suite, r.Overlap = suite, overlap
				view, err := rotate(c.Context(), env, r)
				if err != nil && i == 0 {
					return err
				}
				if err == nil {
					err = out.Add(view)
				}
				if err != nil {
					return errors.Join(err, out.Close())
				}
			}
			return out.Close()
		},
	}
	cmdenv.SuiteFlag(c, &suite)
	c.Flags().DurationVar(&overlap, "overlap", time.Hour, "how long the old key stays valid")
	return cmdenv.Group("key", "Rotate signing keys and convert key files", "", c, newConvertCmd(env))
}

// openKeys reads every key file before any is changed.
func openKeys(ctx context.Context, env *cmdenv.Env, args []string) ([]*suites.Rotation, error) {
	var all []*suites.Rotation
	seen, nodes := make(map[nhi.ID]bool), 0
	for _, arg := range args {
		r := &suites.Rotation{Path: env.Settings.KeyFile(arg), InDir: cmdenv.AsOwner}
		var err error
		if r.Key, _, r.Passphrase, err = env.OpenKey(ctx, r.Path); err != nil {
			return nil, err
		}
		// Replace the key, not a link to it.
		if r.Path, err = filepath.EvalSymlinks(r.Path); err != nil {
			return nil, exit.LocalError(err)
		}
		if seen[r.Key.ID] {
			return nil, exit.UsageError(fmt.Errorf("%s is a second key of %s %s", arg, r.Key.Role, r.Key.ID), "pass each identity once")
		}
		if r.Key.Role == registry.Node.String() {
			if nodes++; nodes > 1 {
				return nil, exit.UsageError(errors.New("more than one node key"), "rotate one node at a time")
			}
		}
		all, seen[r.Key.ID] = append(all, r), true
	}
	return all, nil
}

func rotate(ctx context.Context, env *cmdenv.Env, r *suites.Rotation) (rotatedView, error) {
	signer := r.Key
	key, err := signer.Private()
	if !signer.Tenant.IsZero() && signer.Role != registry.Authority.String() && signing.HasSigner(&env.Settings, signing.ByAuthority) {
		signer, key, err = signing.Signer(ctx, env, signing.ByAuthority)
		// A registrar or tenant admin cannot replace keys.
		if err == nil && signer.Role != registry.Authority.String() && env.Settings.From["as"] == "" {
			signer = r.Key
			key, err = signer.Private()
		}
	}
	if err != nil {
		return rotatedView{}, err
	}
	var done suites.Rotated
	err = env.Call(ctx, func(ctx context.Context, client *creto.Client) error {
		w, err := signing.ActAs(ctx, env, client, signer, key)
		if err != nil {
			return err
		}
		done, err = r.Run(ctx, client, w.Agent)
		return signing.ExplainAuthority(ctx, env, w, err)
	})
	if err != nil {
		return rotatedView{}, err
	}
	if done.OldFile != "" && r.Key.Role == registry.Node.String() {
		env.Infof("node %s restarts itself once the new key is in its keys/node.key; restart a sandbox node yourself", r.Key.ID)
		env.Infof("next: wait until `creto doctor` passes; after the last node, save a new trust file and take a backup")
	}
	return rotatedView{
		Type: r.Key.Role, Identity: r.Key.ID.String(), Suite: done.Key.Suite().String(), Rotated: done.OldFile != "",
		KeyID: done.Key.ID().String(), KeyFile: r.Path, OldFile: done.OldFile,
	}, nil
}
