package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// logKeySpread bounds the wait for voters to fetch a new key.
const logKeySpread = 5 * time.Second

type logKeyView struct {
	Key     string         `json:"key"`
	State   string         `json:"state"`
	Added   cmdenv.Instant `json:"added"`
	Ended   cmdenv.Instant `json:"ended"`
	Holders int            `json:"holders"`
	Voters  int            `json:"voters"`
}

func (k logKeyView) QuietID() string { return k.Key }

// listLogKeys returns the ledger's log keys, oldest first.
func listLogKeys(ctx context.Context, c *creto.Client) ([]logKeyView, error) {
	r, err := cretov1.NewLogKeyServiceClient(c).ListLogKeys(ctx, &cretov1.ListLogKeysRequest{})
	var keys []logKeyView
	for _, k := range r.GetKeys() {
		v := logKeyView{
			Key: k.GetVkey(), State: "active", Added: cmdenv.InstantNs(k.GetAddedNs()), Ended: cmdenv.InstantNs(k.GetEndedNs()),
			Holders: len(k.GetHolders()), Voters: len(r.GetVoters()),
		}
		if k.GetEndedNs() != 0 {
			v.State = "retired"
		}
		keys = append(keys, v)
	}
	return keys, err
}

func findLogKey(ctx context.Context, c *creto.Client, public [32]byte) (logKeyView, error) {
	keys, err := listLogKeys(ctx, c)
	if err != nil {
		return logKeyView{}, err
	}
	for _, k := range keys {
		if key, err := verify.ParseVKey(k.Key); err == nil && key.Key == string(public[:]) {
			return k, nil
		}
	}
	return logKeyView{}, errConcurrentRotation
}

var errConcurrentRotation = logKeyRefusal(errors.New("another admin changed the log keys at the same time"), "run `creto cluster log-key list`")

func logKeyRefusal(err error, hint string) error {
	return &exit.Failure{Code: exit.Refused, Err: err, Hints: []string{hint}}
}

func newLogKeyCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("log-key", "Replace the key that signs checkpoints",
		`To replace the log key without a restart:

  1. Run creto cluster log-key add. Checkpoints then have both keys' signatures.
  2. Give the new trust file to auditors and monitors, and the new key to witnesses.
  3. Run creto cluster log-key retire.

Older proofs verify with the new trust file.`,
		newLogKeyListCmd(env), newLogKeyAddCmd(env), newLogKeyRetireCmd(env))
}

func newLogKeyListCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List log keys", Args: cmdenv.NoArgs,
		Long:    "List the ledger's log keys, oldest first, and how many voters hold each private key.",
		Example: "  creto cluster log-key list",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				keys, err := listLogKeys(ctx, cl)
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, keys)
			})
		},
	}
}

func newLogKeyAddCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "add", Short: "Add a new log key", Args: cmdenv.NoArgs,
		Long: `Create a log key on one node and add it to the ledger. The other nodes fetch it, and both keys sign
until one is retired. Requires an admin key with the security role (--as or CRETO_ADMIN).`,
		Example: "  creto cluster log-key add --as admin/admin.key",
		RunE: func(c *cobra.Command, _ []string) error {
			return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
				key, err := addLogKey(ctx, w)
				if err != nil {
					return err
				}
				env.Infof("next: distribute `creto ledger trust`, register the key with witnesses, and run `creto cluster log-key retire`")
				return env.PrintObject(key)
			})
		},
	}
}

func addLogKey(ctx context.Context, w *signing.Actor) (logKeyView, error) {
	prepared, err := cretov1.NewLogKeyServiceClient(w.Client).PrepareLogKey(ctx, &cretov1.PrepareLogKeyRequest{})
	if err != nil {
		return logKeyView{}, err
	}
	var handover verify.LogHandover
	if err := canon.Unmarshal(prepared.GetBody(), &handover); err != nil {
		return logKeyView{}, fmt.Errorf("invalid response: %w", err)
	}
	if _, err := w.Do(ctx, ledger.KindLogKeyAdd, prepared.GetBody()); err != nil {
		return logKeyView{}, err
	}
	for deadline := time.Now().Add(logKeySpread); ; time.Sleep(100 * time.Millisecond) {
		key, err := findLogKey(ctx, w.Client, handover.Key)
		if err != nil || key.Holders == key.Voters || time.Now().After(deadline) {
			return key, err
		}
	}
}

func newLogKeyRetireCmd(env *cmdenv.Env) *cobra.Command {
	var newer bool
	c := &cobra.Command{
		Use: "retire", Short: "Retire the old log key", Args: cmdenv.NoArgs,
		Long: `Stop signing with the old log key and delete it from the nodes. Trust files from before
creto cluster log-key add do not verify later proofs. A majority of voters must hold the remaining
key. Requires an admin key with the security role (--as or CRETO_ADMIN).`,
		Example: "  creto cluster log-key retire --as admin/admin.key",
		RunE: func(c *cobra.Command, _ []string) error {
			return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
				key, err := retireLogKey(ctx, w, newer)
				if err != nil {
					return err
				}
				env.Infof("next: distribute `creto ledger trust` again; it now rejects later signatures by this key")
				return env.PrintObject(key)
			})
		},
	}
	c.Flags().BoolVar(&newer, "new", false, "cancel the rotation: retire the new key and keep the old one")
	return c
}

func retireLogKey(ctx context.Context, w *signing.Actor, newer bool) (logKeyView, error) {
	keys, err := listLogKeys(ctx, w.Client)
	if err != nil {
		return logKeyView{}, err
	}
	active := slices.DeleteFunc(keys, func(k logKeyView) bool { return k.State != "active" })
	if len(active) < 2 {
		return logKeyView{}, logKeyRefusal(errors.New("cannot retire the only active log key"), "run `creto cluster log-key add` first")
	}
	if newer {
		slices.Reverse(active)
	}
	if kept := active[1]; 2*kept.Holders <= kept.Voters {
		return logKeyView{}, logKeyRefusal(fmt.Errorf("only %d of %d voters hold log key %s", kept.Holders, kept.Voters, kept.Key),
			"start the other voters and retry; if the new key is lost, cancel the rotation with --new")
	}
	vkey, err := verify.ParseVKey(active[0].Key)
	if err != nil {
		return logKeyView{}, fmt.Errorf("invalid response: %w", err)
	}
	var retirement verify.LogRetirement
	copy(retirement.Key[:], vkey.Key)
	body, err := retirement.Encode()
	if err != nil {
		return logKeyView{}, err
	}
	if _, err := w.Do(ctx, ledger.KindLogKeyRetire, body); err != nil {
		return logKeyView{}, err
	}
	key, err := findLogKey(ctx, w.Client, retirement.Key)
	if err == nil && key.State == "active" {
		err = errConcurrentRotation
	}
	return key, err
}
