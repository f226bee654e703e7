package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type kekView struct {
	Node      string           `json:"node_id"`
	Held      []string         `json:"held"`
	Current   string           `json:"current"`
	Act       cmdenv.Count     `json:"act_index"`
	Since     cmdenv.Instant   `json:"since"`
	Rewrapped cmdenv.Count     `json:"rewrapped"`
	Failed    cmdenv.Count     `json:"failed"`
	State     string           `json:"state"`
	Read      *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (k kekView) QuietID() string { return k.Current }

// NewKekCmd returns the `creto kek` command.
func NewKekCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("kek", "Manage key-encryption keys",
		`Each addendum is encrypted with its own record key, which is wrapped by a key-encryption key
(KEK). The KEK is in a file, a Vault transit engine or a PKCS#11 token (keks in node.yaml).

To rotate it:

  1. Add the new key to every voter, keeping the old one, and restart them one at a time.
  2. Run creto kek rotate.
  3. Remove the old key once creto kek status shows that all record keys use the new one.

If some record keys could not be decrypted, keep the old key.`,
		newKekCreateCmd(env), newKekStatusCmd(env), newKekRotateCmd(env))
}

type kekCreated struct {
	File string `json:"file"`
	ID   string `json:"kek_id"`
}

func (k kekCreated) QuietID() string { return k.ID }

func newKekCreateCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		Use:         "create FILE", Short: "Create a key-encryption key file",
		Long: `Create a key-encryption key in a new file that only its owner can read. Copy it to every voter
over a secure channel.`,
		Example: "  creto kek create keys/kek-2027",
		Args:    cmdenv.ExactArgs("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := keyring.CreateFile(args[0], rand.Reader); err != nil {
				return exit.LocalError(err)
			}
			k, err := keyring.LoadFile(args[0], rand.Reader)
			if err != nil {
				return exit.LocalError(err)
			}
			return env.PrintObject(kekCreated{args[0], k.ID().String()})
		},
	}
}

func newKekStatusCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show a node's keys and rotation progress",
		Long: `Show a node's key-encryption keys and the progress of the last rotation. Requires operator access.
Select the node with --addr.`,
		Example: "  creto kek status --addr 10.0.0.2:7401\n  creto kek status -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				r, err := cretov1.NewRetentionServiceClient(cl).GetKeyEncryption(ctx, &cretov1.GetKeyEncryptionRequest{})
				if err != nil {
					return err
				}
				v := kekView{
					Node: r.GetNodeId(), Held: r.GetHeld(), Current: r.GetCurrent(), Act: cmdenv.Count(r.GetActIndex()), Since: cmdenv.InstantNs(r.GetTimeNs()),
					Rewrapped: cmdenv.Count(r.GetRewrapped()), Failed: cmdenv.Count(r.GetFailed()), Read: cmdenv.ReadOf(r.GetRead()),
				}
				v.State = kekState(r)
				return env.PrintObject(v)
			})
		},
	}
}

// kekState says how far the last rotation is. Record keys that could not be opened are still under an older key, and are lost with it.
func kekState(r *cretov1.GetKeyEncryptionResponse) string {
	n := r.GetFailed()
	switch {
	case !r.GetRotated():
		return "never rotated"
	case !r.GetDone():
		return fmt.Sprintf("re-wrapping, at tenant %d of %d", r.GetSlot(), r.GetSlots()-1)
	case n == 1:
		return "done, but 1 record key could not be opened: keep the old key"
	case n > 1:
		return fmt.Sprintf("done, but %d record keys could not be opened: keep the old key", n)
	default:
		return "every record key is under it: other keys can be taken away"
	}
}

func newKekRotateCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "rotate KEK", Short: "Rotate to another key-encryption key",
		Long: `Make the key with this ID current. New records use it immediately, and existing record keys are
rewrapped in the background. The command refuses a key that a node lacks, and names the nodes that
it cannot ask. Requires an admin key (--as or CRETO_ADMIN).`,
		Example: "  creto kek rotate 5d41402abc4b2a76 --as admin/admin.key",
		Args:    cmdenv.ExactArgs("KEK"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := keyring.ParseID(args[0])
			if err != nil {
				return exit.UsageError(err, "creto kek status shows the ids of a node's keys")
			}
			lacking, unchecked := nodesWithoutKEK(c.Context(), env, id)
			if len(lacking) > 0 {
				return &exit.Failure{
					Code: exit.Refused, Err: fmt.Errorf("key-encryption key %s is missing on %s", id, strings.Join(lacking, ", ")),
					Hints: []string{"add it to `keks` and restart those nodes; `creto kek status --addr NODE` lists a node's keys"},
				}
			}
			return signing.DoBody(c.Context(), env, signing.ByAdmin, ledger.KindKEKRotate, func(*signing.Actor) (interface{ Encode() ([]byte, error) }, error) {
				if len(unchecked) > 0 {
					env.Infof("not checked whether the key is on %s", strings.Join(unchecked, ", "))
				}
				return &ledger.KEKBody{KEK: id}, nil
			})
		},
	}
}

// nodesWithoutKEK asks every member for its keys. Addenda under a key that only some nodes hold are
// lost with those nodes.
func nodesWithoutKEK(ctx context.Context, env *cmdenv.Env, id keyring.ID) (lacking, unchecked []string) {
	nodes, err := surveyCluster(ctx, env)
	if err != nil {
		return nil, []string{"any node"}
	}
	for _, n := range nodes {
		held, err := heldKEKs(ctx, env, n)
		if err != nil {
			unchecked = append(unchecked, cmp.Or(n.Addr, n.ID))
		} else if !slices.Contains(held, id.String()) {
			lacking = append(lacking, n.Addr)
		}
	}
	return lacking, unchecked
}

func heldKEKs(ctx context.Context, env *cmdenv.Env, n doctor.Node) ([]string, error) {
	if n.Err != nil {
		return nil, n.Err
	}
	ctx, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
	defer cancel()
	cl, err := env.DialNodes(ctx, []string{n.Addr}, 1)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	r, err := cretov1.NewRetentionServiceClient(cl).GetKeyEncryption(ctx, &cretov1.GetKeyEncryptionRequest{})
	return r.GetHeld(), err
}
