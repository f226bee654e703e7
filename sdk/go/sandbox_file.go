package creto

import (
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
// Paths are absolute, or relative to the sandbox's home directory. A mode of 0 means 0644. The file
// is replaced only when the upload is complete, so the sandbox needs space for both versions.
func (s *Sandbox) Upload(ctx context.Context, path string, r io.Reader, mode fs.FileMode) error {
	if err := checkSandboxPath(path); err != nil {
		return err
	}
	id := rand.Text()
	err := s.sendChunks(ctx, id, path, r, mode)
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelUploadTimeout)
		defer cancel()
		_, _ = s.api.processes.WriteSandboxFile(ctx, &cretov1.WriteSandboxFileRequest{
			Tenant: s.api.tenant[:], Claim: s.id, Path: path, UploadId: id, Cancel: true,
		})
	}
	return err
}

func (s *Sandbox) sendChunks(ctx context.Context, id, path string, r io.Reader, mode fs.FileMode) error {
	for offset := uint64(0); ; offset += sandboxChunk {
		data, err := io.ReadAll(io.LimitReader(r, sandboxChunk))
		if err != nil {
			return fmt.Errorf("upload %s: %w", path, err)
		}
		last := len(data) < sandboxChunk
		_, err = s.api.processes.WriteSandboxFile(ctx, &cretov1.WriteSandboxFileRequest{
			Tenant: s.api.tenant[:], Claim: s.id, Path: path, Offset: offset, Data: data, Mode: uint32(mode.Perm()), UploadId: id, Last: last,
		})
		if err != nil || last {
			return sandboxError(err)
		}
	}
}

// Download copies a file to w.
func (s *Sandbox) Download(ctx context.Context, path string, w io.Writer) error {
	if err := checkSandboxPath(path); err != nil {
		return err
	}
	for offset := uint64(0); ; {
		resp, err := s.api.processes.ReadSandboxFile(ctx, &cretov1.ReadSandboxFileRequest{
			Tenant: s.api.tenant[:], Claim: s.id, Path: path, Offset: offset,
		})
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

// ListFiles lists a directory of up to 10,000 entries. An empty path means the home directory.
// The sandbox chooses the names, so check them before using them as local paths.
func (s *Sandbox) ListFiles(ctx context.Context, path string) ([]*cretov1.SandboxFile, error) {
	if err := checkSandboxPath(path); err != nil {
		return nil, err
	}
	resp, err := s.api.processes.ListSandboxFiles(ctx, &cretov1.ListSandboxFilesRequest{Tenant: s.api.tenant[:], Claim: s.id, Path: path})
	return resp.GetFiles(), sandboxError(err)
}
