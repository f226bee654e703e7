package daemon

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
)

// callTimeout bounds a call whose sandbox does not answer. It is above the longest wait_ms.
const callTimeout = 30 * time.Second

// processService serves the calls that a server relays to a sandbox. That server has
// validated and authorized each request.
type processService struct {
	cretov1.UnsafeSandboxProcessServiceServer
	cretov1.UnsafeSandboxWorkspaceServiceServer
	cretov1.UnsafeRunDeliveryServiceServer
	node *Node
}

// inSandbox runs a call on a sandbox that may have ended, and converts its error.
func inSandbox[T any](ctx context.Context, n *Node, claim uint64, call func(context.Context, *session) (T, error)) (response T, err error) {
	n.mu.Lock()
	s := n.sessions[claim]
	n.mu.Unlock()
	if s == nil {
		return response, (&ending{kind.EndNodeStopped, "its node no longer has it"}).status(claim)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	leave, err := s.enter(ctx)
	if err == nil {
		defer leave()
		if response, err = call(ctx, s); err == nil {
			return response, nil
		}
	}
	if s.alive.Err() != nil || errors.Is(err, guest.ErrClosed) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = s.endError(ctx)
	}
	if e, ok := errors.AsType[*guest.Error](err); ok {
		code := codes.FailedPrecondition
		if e.Reason == guest.NoProgram || e.Reason == guest.NoFile {
			code = codes.NotFound
		}
		return response, reasonError(code, e.Reason, "%s", e.Message)
	}
	if _, ok := status.FromError(err); !ok {
		err = status.FromContextError(err).Err()
	}
	return response, err
}

// inRunningSandbox is inSandbox for calls that need the instance.
func inRunningSandbox[T any](ctx context.Context, n *Node, claim uint64, call func(context.Context, *session) (T, error)) (T, error) {
	return inSandbox(ctx, n, claim, func(ctx context.Context, s *session) (none T, _ error) {
		if err := s.alive.Err(); err != nil {
			return none, err
		}
		return call(ctx, s)
	})
}

func milliseconds(ms uint32) time.Duration { return time.Duration(ms) * time.Millisecond }

func (ps *processService) StartProcess(ctx context.Context, r *cretov1.StartProcessRequest) (*cretov1.ProcessOutput, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.ProcessOutput, error) {
		defer s.settle()
		p, err := s.startProcess(ctx, r)
		if err != nil {
			return nil, err
		}
		offset, _, _ := p.out.progress()
		return p.out.read(ctx, offset, milliseconds(r.GetWaitMs()))
	})
}

func (ps *processService) ReadProcess(ctx context.Context, r *cretov1.ReadProcessRequest) (*cretov1.ProcessOutput, error) {
	return inSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.ProcessOutput, error) {
		p, err := s.processes.get(ctx, r.GetProcessId())
		if err != nil {
			return nil, err
		}
		return p.out.read(ctx, r.GetOffset(), milliseconds(r.GetWaitMs()))
	})
}

func (ps *processService) WriteProcess(ctx context.Context, r *cretov1.WriteProcessRequest) (*cretov1.WriteProcessResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.WriteProcessResponse, error) {
		s.transfers.uploaded.Add(uint64(len(r.GetData())))
		p, err := s.processes.get(ctx, r.GetProcessId())
		if err != nil {
			return nil, err
		}
		return p.in.write(ctx, r.GetOffset(), r.GetData(), r.GetClose())
	})
}

func (ps *processService) SignalProcess(ctx context.Context, r *cretov1.SignalProcessRequest) (*cretov1.SignalProcessResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.SignalProcessResponse, error) {
		p, err := s.processes.get(ctx, r.GetProcessId())
		if size := terminal(r.GetTerminal()); err == nil && size != nil {
			err = p.guest.Resize(ctx, *size)
		}
		if err == nil && r.GetSignal() != 0 {
			err = p.guest.Signal(ctx, int(r.GetSignal()))
		}
		return &cretov1.SignalProcessResponse{}, err
	})
}

func (ps *processService) ReadSandboxFile(ctx context.Context, r *cretov1.ReadSandboxFileRequest) (*cretov1.ReadSandboxFileResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.ReadSandboxFileResponse, error) {
		data, eof, err := s.instance.guest.ReadFile(ctx, r.GetPath(), r.GetOffset())
		s.transfers.downloaded.Add(uint64(len(data)))
		return &cretov1.ReadSandboxFileResponse{Data: data, Eof: eof}, err
	})
}

func (ps *processService) WriteSandboxFile(ctx context.Context, r *cretov1.WriteSandboxFileRequest) (*cretov1.WriteSandboxFileResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.WriteSandboxFileResponse, error) {
		s.transfers.uploaded.Add(uint64(len(r.GetData())))
		switch {
		case r.GetUploadId() != "":
			return &cretov1.WriteSandboxFileResponse{}, s.instance.guest.Upload(ctx, guest.Chunk{
				Upload: r.GetUploadId(), Path: r.GetPath(), Offset: r.GetOffset(), Data: r.GetData(), Mode: r.GetMode(),
				Last: r.GetLast(), Cancel: r.GetCancel(),
			})
		case r.GetLast() || r.GetCancel():
			return nil, status.Error(codes.InvalidArgument, "last and cancel require upload_id")
		}
		return &cretov1.WriteSandboxFileResponse{}, s.instance.guest.WriteFile(ctx, r.GetPath(), r.GetOffset(), r.GetData(), r.GetMode())
	})
}

func (ps *processService) ListSandboxFiles(ctx context.Context, r *cretov1.ListSandboxFilesRequest) (*cretov1.ListSandboxFilesResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.ListSandboxFilesResponse, error) {
		files, err := s.instance.guest.ListFiles(ctx, r.GetPath())
		response := &cretov1.ListSandboxFilesResponse{}
		for _, f := range files {
			response.Files = append(response.Files, describeFile(f))
		}
		return response, err
	})
}

func describeFile(f guest.File) *cretov1.SandboxFile {
	return &cretov1.SandboxFile{Name: strings.ToValidUTF8(f.Name, "\uFFFD"), Type: f.Type, Size: f.Size, Mode: f.Mode}
}

func (ps *processService) StatSandboxFile(ctx context.Context, r *cretov1.StatSandboxFileRequest) (*cretov1.StatSandboxFileResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.StatSandboxFileResponse, error) {
		f, err := s.instance.guest.Stat(ctx, r.GetPath())
		return &cretov1.StatSandboxFileResponse{File: describeFile(f)}, err
	})
}

func (ps *processService) RemoveSandboxFile(ctx context.Context, r *cretov1.RemoveSandboxFileRequest) (*cretov1.RemoveSandboxFileResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.RemoveSandboxFileResponse, error) {
		return &cretov1.RemoveSandboxFileResponse{}, s.instance.guest.Remove(ctx, r.GetPath(), r.GetRecursive())
	})
}

func (ps *processService) RenameSandboxFile(ctx context.Context, r *cretov1.RenameSandboxFileRequest) (*cretov1.RenameSandboxFileResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.RenameSandboxFileResponse, error) {
		return &cretov1.RenameSandboxFileResponse{}, s.instance.guest.Rename(ctx, r.GetRequestId(), r.GetPath(), r.GetNewPath())
	})
}

func (ps *processService) MakeSandboxDirectory(ctx context.Context, r *cretov1.MakeSandboxDirectoryRequest) (*cretov1.MakeSandboxDirectoryResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.MakeSandboxDirectoryResponse, error) {
		return &cretov1.MakeSandboxDirectoryResponse{}, s.instance.guest.Mkdir(ctx, r.GetPath())
	})
}

func (ps *processService) ReadSandboxArchive(ctx context.Context, r *cretov1.ReadSandboxArchiveRequest) (*cretov1.ReadSandboxArchiveResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.ReadSandboxArchiveResponse, error) {
		data, eof, err := s.instance.guest.ReadArchive(ctx, r.GetTransferId(), r.GetPath(), r.GetOffset())
		s.transfers.downloaded.Add(uint64(len(data)))
		return &cretov1.ReadSandboxArchiveResponse{Data: data, Eof: eof}, err
	})
}

func (ps *processService) WriteSandboxArchive(ctx context.Context, r *cretov1.WriteSandboxArchiveRequest) (*cretov1.WriteSandboxArchiveResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.WriteSandboxArchiveResponse, error) {
		s.transfers.uploaded.Add(uint64(len(r.GetData())))
		return &cretov1.WriteSandboxArchiveResponse{}, s.instance.guest.WriteArchive(ctx, guest.Chunk{
			Upload: r.GetTransferId(), Path: r.GetPath(), Offset: r.GetOffset(), Data: r.GetData(), Last: r.GetLast(), Cancel: r.GetCancel(),
		})
	})
}

func (ps *processService) ConfigureSandbox(ctx context.Context, r *cretov1.ConfigureSandboxRequest) (*cretov1.ConfigureSandboxResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(ctx context.Context, s *session) (*cretov1.ConfigureSandboxResponse, error) {
		if err := s.variables.add(r.GetEnv()); err != nil {
			return nil, err
		}
		dir, err := s.instance.guest.Chdir(ctx, r.GetDirectory())
		return &cretov1.ConfigureSandboxResponse{Directory: dir}, err
	})
}

func (ps *processService) ListProcesses(ctx context.Context, r *cretov1.ListProcessesRequest) (*cretov1.ListProcessesResponse, error) {
	return inSandbox(ctx, ps.node, r.GetClaim(), func(_ context.Context, s *session) (*cretov1.ListProcessesResponse, error) {
		response := &cretov1.ListProcessesResponse{}
		for _, p := range s.processes.started() {
			response.Processes = append(response.Processes, p.describe())
		}
		return response, nil
	})
}
