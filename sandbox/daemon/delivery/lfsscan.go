package delivery

import (
	"context"
	"errors"
	"path"
)

// errSkipped ends the reading of an object that has a finding or exceeds the limit.
var errSkipped = errors.New("the rest of the object is not searched")

// scanObjects searches objects in Git LFS as it does the files that point to them. Those that the clone
// lacks cannot be sent.
func (r *Run) scanObjects(ctx context.Context, s *patchScanner, objects []lfsObject) error {
	local, _, err := r.splitLFS(ctx, objects)
	if err != nil {
		return err
	}
	for _, o := range local {
		s.endSection(true)
		s.commit = o.commit
		if len(s.uploads) > 0 {
			if s.blob, err = r.git(ctx, "hash-object", "--no-filters", "--", o.path()); err != nil {
				return err
			}
		}
		s.startFile(o.file)
		if err := r.Sandbox.Download(ctx, path.Join(r.clone.Dir, o.path()), contentWriter{s}); err != nil && !errors.Is(err, errSkipped) {
			return err
		}
	}
	return nil
}

// A contentWriter gives a scanner the content of its current file.
type contentWriter struct{ scanner *patchScanner }

func (w contentWriter) Write(p []byte) (int, error) {
	s := w.scanner
	for n := 0; n < len(p); n += scanChunk {
		if s.add(string(p[n:min(n+scanChunk, len(p))])); s.skip || s.scanned > maxPatches {
			return n, errSkipped
		}
	}
	return len(p), nil
}
