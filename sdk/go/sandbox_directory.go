package creto

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"

	"github.com/creto-systems/creto/internal/tartree"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// DefaultMaxDownload is the default of DownloadDirOptions.MaxBytes.
const DefaultMaxDownload = 1 << 30

// Errors of DownloadDir that an option can prevent.
var (
	ErrDownloadTooLarge = tartree.ErrTooLarge
	ErrExternalLinks    = tartree.ErrExternalLinks
)

// UploadDirOptions configure UploadDir.
type UploadDirOptions struct {
	// Skipped, if not nil, is called for each socket, FIFO or device. These are not copied.
	Skipped func(name string)
	// Exclude, if not nil, returns true for each file or directory to leave out. It gets paths with
	// slashes, relative to the local directory.
	Exclude func(name string) bool
}

// UploadDir copies the contents of a local directory into remote, which it creates. It keeps empty
// directories, symbolic links and modes, and replaces existing files. After an error, the files
// that were complete remain.
func (s *Sandbox) UploadDir(ctx context.Context, local, remote string, o UploadDirOptions) error {
	return pipe(func(w io.Writer) error { return tartree.PackExcept(w, local, o.Skipped, o.Exclude) }, func(r io.Reader) error {
		return upload(ctx, remote, r, func(ctx context.Context, c uploadChunk) error {
			_, err := s.api.workspace.WriteSandboxArchive(ctx, &cretov1.WriteSandboxArchiveRequest{
				Tenant: s.api.tenant[:], Claim: s.id, Path: remote, TransferId: c.id, Offset: c.offset, Data: c.data, Last: c.last, Cancel: c.cancel,
			})
			return err
		})
	})
}

// DownloadDirOptions limit what a sandbox can do to the local directory.
type DownloadDirOptions struct {
	MaxBytes uint64 // of all files together; default DefaultMaxDownload
	Replace  bool   // replace existing files instead of failing with fs.ErrExist
	// ExternalLinks also copies symbolic links that can lead outside the directory, which lets the
	// sandbox point a later reader at any local file. Without it, DownloadDir copies everything else
	// and then fails with ErrExternalLinks.
	ExternalLinks bool
	// Skipped, if not nil, is called for each socket, FIFO or device. These are not copied.
	Skipped func(name string)
}

// DownloadDir copies the contents of the directory remote into local, which it creates. It keeps
// empty directories, symbolic links and modes, subject to the umask. It writes nothing outside
// local. After an error, the files that were complete remain.
func (s *Sandbox) DownloadDir(ctx context.Context, remote, local string, o DownloadDirOptions) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	id := rand.Text()
	return pipe(func(w io.Writer) error {
		return download(remote, w, func(offset uint64) (downloadChunk, error) {
			return s.api.workspace.ReadSandboxArchive(ctx, &cretov1.ReadSandboxArchiveRequest{
				Tenant: s.api.tenant[:], Claim: s.id, Path: remote, TransferId: id, Offset: offset,
			})
		})
	}, func(r io.Reader) error {
		defer cancel()
		return tartree.Extract(r, local, tartree.Options{
			MaxBytes: cmp.Or(o.MaxBytes, DefaultMaxDownload), Replace: o.Replace, ExternalLinks: o.ExternalLinks, Skipped: o.Skipped,
		})
	})
}

// pipe runs both functions to their end. The consumer reads the producer's output and its error.
func pipe(produce func(io.Writer) error, consume func(io.Reader) error) error {
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(produce(w))
	}()
	err := consume(r)
	r.Close()
	<-done
	return err
}
