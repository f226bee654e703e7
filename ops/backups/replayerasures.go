package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/replay"
	"github.com/creto-systems/creto/ledger/verify"
)

// laterBase returns the newest base after the downloaded one that has a keyring, or the zero entry.
// Only continuous backups ensure that the two have one history.
func (r *replayer) laterBase() entry {
	for _, e := range r.all {
		if e.restore == r.entry.restore && e.index > r.end.To && e.hasKeyring {
			return e
		}
	}
	return entry{}
}

// repeatErasures deletes the record keys that the cluster erased after the end of the replay. A later
// keyring covers gaps in the log before it.
func (r *replayer) repeatErasures(ctx context.Context) error {
	keyring, known, err := r.downloadLaterKeyring(ctx)
	if err != nil {
		return err
	}
	var erasures []replay.Erasure
	for _, o := range r.objects {
		if !r.wasCommittedLater(o) {
			continue
		}
		if erasures = append(erasures, o.Erasures...); o.from <= known.To && o.to > known.To {
			known = o.Header
		}
	}
	r.out.Erasures = r.describeErasures(known, known.To > r.end.To)
	if keyring == "" {
		return replay.Erase(r.store, erasures, nil)
	}
	return withFile(keyring, func(later io.Reader) error { return replay.Erase(r.store, erasures, later) })
}

// wasCommittedLater reports whether an object has commands after the end of the replay. Those that
// cannot be replayed were still committed, if a voter has signed for them.
func (r *replayer) wasCommittedLater(o *logObject) bool {
	isIntact := o.err == nil || errors.Is(o.err, replay.ErrDiverged)
	return o.to > r.end.To && isIntact && slices.Contains(r.keys, o.signer())
}

// downloadLaterKeyring returns a keyring's path and position, or "" and the end of the replay if there is no usable one.
func (r *replayer) downloadLaterKeyring(ctx context.Context) (path string, at replay.Header, err error) {
	e := r.laterBase()
	if !e.hasKeyring {
		return "", r.end, nil
	}
	var k *backup.Backup
	if path, err = download(ctx, r.bucket, e.keyring(), r.dir); err == nil {
		k, err = readBackup(path)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, backup.ErrDamaged) {
		return "", r.end, nil
	} else if err != nil {
		return "", r.end, err
	}
	key, err := k.Key()
	if k.Content != backup.Keyring || k.LedgerID != r.cfg.Ledger || k.Index != e.index || !slices.Contains(r.keys, verify.TrustReceiptKey{Node: k.Node, Key: key}) {
		return "", r.end, err
	}
	return path, replay.Header{To: k.Index, Created: k.Created}, err
}

// describeErasures says until when erasures are known. It returns "" for a restore of everything.
func (r *replayer) describeErasures(known replay.Header, repeated bool) string {
	if r.out.Loss == "" && r.cfg.Until.IsZero() {
		return ""
	}
	until := formatTime(time.Unix(0, known.Created))
	if slices.ContainsFunc(r.all, func(e entry) bool { return e.number > r.entry.number && e.restore != r.entry.restore }) {
		until = "the last event that this restore reads" // it also reads the logs of the clusters that followed
	}
	text := fmt.Sprintf("Data that was erased after %s can be back; erase it again.", until)
	if repeated {
		text = "Any later erasures were repeated, so their data stays unreadable. " + text
	}
	return text
}
