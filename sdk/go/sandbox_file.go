package creto

import (
	"context"
	"fmt"
	"io"
	"io/fs"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// sandboxChunk is the most data that one call carries.
const sandboxChunk = 256 << 10

// Upload creates or replaces a file with the contents of r, and creates its parent directories.
// Paths are absolute, or relative to the sandbox's home directory. A mode of 0 means 0644. A failed
// upload can leave a partial file.
func (s *Sandbox) Upload(ctx context.Context, path string, r io.Reader, mode fs.FileMode) error {
	for offset := uint64(0); ; {
		data, err := io.ReadAll(io.LimitReader(r, sandboxChunk))
		if err != nil {
			return fmt.Errorf("upload %s: %w", path, err)
		}
		if len(data) == 0 && offset > 0 {
			return nil
		}
		_, err = s.api.processes.WriteSandboxFile(ctx, &cretov1.WriteSandboxFileRequest{
			Tenant: s.api.tenant[:], Claim: s.id, Path: path, Offset: offset, Data: data, Mode: uint32(mode.Perm()),
		})
		if err != nil || len(data) < sandboxChunk {
			return sandboxError(err)
		}
		offset += uint64(len(data))
	}
}

// Download copies a file to w.
func (s *Sandbox) Download(ctx context.Context, path string, w io.Writer) error {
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
	resp, err := s.api.processes.ListSandboxFiles(ctx, &cretov1.ListSandboxFilesRequest{Tenant: s.api.tenant[:], Claim: s.id, Path: path})
	return resp.GetFiles(), sandboxError(err)
}
