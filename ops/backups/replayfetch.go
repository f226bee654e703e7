package backups

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"sync"

	"github.com/creto-systems/creto/ledger/replay"
	"github.com/creto-systems/creto/ledger/verify"
)

// parallelDownloads hides the latency of a week of small objects.
const parallelDownloads = 8

// logObject is a log object on this machine.
type logObject struct {
	logRange
	replay.File
	path string
	err  error // why it is unusable
}

func (o *logObject) signer() verify.TrustReceiptKey {
	return verify.TrustReceiptKey{Node: o.Node, Key: o.Key}
}

// downloadLog returns the objects after the backup, by their last index. It reads them only if they can be replayed.
func (r *replayer) downloadLog(ctx context.Context, replayable bool) (objects []*logObject, _ error) {
	for _, s := range r.logs.of(r.entry.restore) {
		if s.to > r.entry.index && (replayable || s.end.After(r.entry.at) && !r.tooLate(s.end.UnixNano())) {
			objects = append(objects, &logObject{logRange: s})
		}
	}
	if !replayable {
		return objects, nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var workers sync.WaitGroup
	for first := range parallelDownloads {
		workers.Go(func() {
			for i := first; i < len(objects) && ctx.Err() == nil; i += parallelDownloads {
				if err := r.downloadObject(ctx, objects[i]); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return objects, context.Cause(ctx)
}

func (r *replayer) downloadObject(ctx context.Context, o *logObject) (err error) {
	if o.path, err = download(ctx, r.bucket, o.name(), r.dir); err == nil {
		err = withFile(o.path, func(in io.Reader) error {
			f, err := replay.Read(in, nil)
			if err != nil {
				return err
			}
			o.File = *f
			return o.check(f)
		})
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, replay.ErrDamaged) {
		o.err, err = err, nil
	}
	if err == nil && (o.err != nil || r.tooLate(max(o.Time, o.Created))) {
		err = remove(o.path)
	}
	return err
}
