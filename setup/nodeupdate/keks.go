package nodeupdate

import (
	"context"
	"fmt"
	"slices"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// checkKEKs refuses settings that take from the node a key-encryption key that wraps record keys.
// It asks before the restart, because the node would then write under a key that going back removes.
func (u *update) checkKEKs(ctx context.Context) error {
	var next []string
	err := u.AsOwner(u.Dir, func() error {
		keks, err := u.next.OpenKEKs()
		for _, k := range keks {
			next = append(next, k.ID().String())
		}
		return err
	})
	if err != nil || u.before.status == nil {
		return nil //nolint:nilerr // the restart reports a key that does not open
	}
	conn, err := dial(u.old)
	if err != nil {
		return err
	}
	defer conn.Close()
	var refusal error
	_, _ = await(ctx, u.old, func(state) error { // a follower learns late that a rotation is done
		call, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		// A node that cannot say holds nothing here, and `creto doctor` reports what it then lacks.
		st, _ := cretov1.NewRetentionServiceClient(conn).GetKeyEncryption(call, &cretov1.GetKeyEncryptionRequest{})
		removed := slices.DeleteFunc(st.GetHeld(), func(id string) bool { return slices.Contains(next, id) })
		switch refusal = nil; {
		case slices.Contains(removed, st.GetCurrent()):
			refusal = fmt.Errorf("the new settings lack the key-encryption key %s, which the ledger needs; keep it in `node.keks`, "+
				"where the default is `file: keys/kek`, until `creto kek rotate` has replaced it", st.GetCurrent())
		case len(removed) > 0 && st.GetRotated() && !st.GetDone():
			refusal = fmt.Errorf("the new settings lack the key-encryption key %s, and the rotation has not finished; see `creto kek status`", removed[0])
			return refusal
		}
		return nil
	})
	return refusal
}
