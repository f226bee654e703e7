package creto

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"time"
	"unicode/utf8"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// sandboxChunk is the most data that one call carries.
const sandboxChunk = 256 << 10

// cancelUploadTimeout bounds the cleanup of a failed upload. The sandbox removes what is left later.
const cancelUploadTimeout = 3 * time.Second

func checkSandboxPath(path string) error {
	if !utf8.ValidString(path) {
		return fmt.Errorf("the path %q is not valid UTF-8", path)
	}
	return nil
}

// Upload creates or replaces a file with the contents of r, and creates its parent directories.
// Paths are absolute, or relative to the sandbox's working directory. A mode of 0 keeps the mode of
// an existing file, or means 0644. The file is replaced only when the upload is complete,
// so the sandbox needs space for both versions.
func (s *Sandbox) Upload(ctx context.Context, path string, r io.Reader, mode fs.FileMode) error {
	return upload(ctx, path, r, func(ctx context.Context, c uploadChunk) error {
		_, err := s.api.processes.WriteSandboxFile(ctx, &cretov1.WriteSandboxFileRequest{
			Tenant: s.api.tenant[:], Claim: s.id, Path: path, Mode: uint32(mode.Perm()),
			UploadId: c.id, Offset: c.offset, Data: c.data, Last: c.last, Cancel: c.cancel,
		})
		return err
	})
}

type uploadChunk struct {
	id           string
	offset       uint64
	data         []byte
	last, cancel bool
}

// upload sends r in chunks, and cancels the upload if that fails.
func upload(ctx context.Context, path string, r io.Reader, send func(context.Context, uploadChunk) error) (err error) {
	if err := checkSandboxPath(path); err != nil {
		return err
	}
	id := rand.Text()
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelUploadTimeout)
			defer cancel()
			_ = send(ctx, uploadChunk{id: id, cancel: true})
		}
	}()
	for offset := uint64(0); ; offset += sandboxChunk {
		data, err := io.ReadAll(io.LimitReader(r, sandboxChunk))
		if err != nil {
			return fmt.Errorf("upload %s: %w", path, err)
		}
		last := len(data) < sandboxChunk
		if err := send(ctx, uploadChunk{id: id, offset: offset, data: data, last: last}); err != nil || last {
			return sandboxError(err)
		}
	}
}

// Download copies a file to w.
func (s *Sandbox) Download(ctx context.Context, path string, w io.Writer) error {
	return download(path, w, func(offset uint64) (downloadChunk, error) {
		return s.api.processes.ReadSandboxFile(ctx, &cretov1.ReadSandboxFileRequest{
			Tenant: s.api.tenant[:], Claim: s.id, Path: path, Offset: offset,
		})
	})
}

type downloadChunk interface {
	GetData() []byte
	GetEof() bool
}

func download(path string, w io.Writer, read func(offset uint64) (downloadChunk, error)) error {
	if err := checkSandboxPath(path); err != nil {
		return err
	}
	for offset := uint64(0); ; {
		resp, err := read(offset)
		if err != nil {
			return sandboxError(err)
		}
		if _, err := w.Write(resp.GetData()); err != nil {
			return fmt.Errorf("download %s: %w", path, err)
		}
		if resp.GetEof() {
			return nil
		}
		if len(resp.GetData()) == 0 {
			return fmt.Errorf("download %s: %w", path, io.ErrNoProgress)
		}
		offset += uint64(len(resp.GetData()))
	}
}

// ListFiles lists a directory of up to 10,000 entries. An empty path means the working directory.
// The sandbox chooses the names, so check them before using them as local paths.
func (s *Sandbox) ListFiles(ctx context.Context, path string) ([]*cretov1.SandboxFile, error) {
	if err := checkSandboxPath(path); err != nil {
		return nil, err
	}
	resp, err := s.api.processes.ListSandboxFiles(ctx, &cretov1.ListSandboxFilesRequest{Tenant: s.api.tenant[:], Claim: s.id, Path: path})
	return resp.GetFiles(), sandboxError(err)
}

// Stat describes a file, directory or symbolic link. It returns ErrNoFile if there is none.
func (s *Sandbox) Stat(ctx context.Context, path string) (*cretov1.SandboxFile, error) {
	if err := checkSandboxPath(path); err != nil {
		return nil, err
	}
	resp, err := s.api.workspace.StatSandboxFile(ctx, &cretov1.StatSandboxFileRequest{Tenant: s.api.tenant[:], Claim: s.id, Path: path})
	return resp.GetFile(), sandboxError(err)
}

// MkdirAll creates a directory and its parents, unless they exist.
func (s *Sandbox) MkdirAll(ctx context.Context, path string) error {
	if err := checkSandboxPath(path); err != nil {
		return err
	}
	_, err := s.api.workspace.MakeSandboxDirectory(ctx, &cretov1.MakeSandboxDirectoryRequest{Tenant: s.api.tenant[:], Claim: s.id, Path: path})
	return sandboxError(err)
}

// Remove removes a file, link or empty directory. A missing path is not an error.
func (s *Sandbox) Remove(ctx context.Context, path string) error { return s.remove(ctx, path, false) }

// RemoveAll is like Remove, but also removes a directory's contents.
func (s *Sandbox) RemoveAll(ctx context.Context, path string) error { return s.remove(ctx, path, true) }

func (s *Sandbox) remove(ctx context.Context, path string, recursive bool) error {
	if err := checkSandboxPath(path); err != nil {
		return err
	}
	_, err := s.api.workspace.RemoveSandboxFile(ctx, &cretov1.RemoveSandboxFileRequest{
		Tenant: s.api.tenant[:], Claim: s.id, Path: path, Recursive: recursive,
	})
	return sandboxError(err)
}

// Rename moves a file or directory within one file system, and creates the new parent directories.
// It replaces an existing file.
func (s *Sandbox) Rename(ctx context.Context, from, to string) error {
	if err := cmp.Or(checkSandboxPath(from), checkSandboxPath(to)); err != nil {
		return err
	}
	_, err := s.api.workspace.RenameSandboxFile(ctx, &cretov1.RenameSandboxFileRequest{
		Tenant: s.api.tenant[:], Claim: s.id, Path: from, NewPath: to, RequestId: rand.Text(),
	})
	return sandboxError(err)
}
