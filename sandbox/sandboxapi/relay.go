package sandboxapi

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// relayTimeout is above the longest wait that a process call can ask for.
const relayTimeout = 40 * time.Second

// nodeUnreachable tells a client to keep trying: the node either returns, or loses its lease, which
// ends the sandbox with node_lost.
const nodeUnreachable = "node_unreachable"

var errDetached = failure(codes.Unavailable, nodeUnreachable, "the sandbox's node is not connected to this server; retry, or use another server")

type nodeKey struct{ tenant, node nhi.ID }

// attachment is a node's stream to this server.
type attachment struct {
	calls   chan *cretov1.RelayedCall
	done    <-chan struct{}
	pools   atomic.Pointer[cretov1.NodePools]
	lastID  atomic.Uint64
	waiting sync.Map // call ID → chan *cretov1.RelayedReply, with room for one
}

// attach registers a stream. It replaces an earlier one of the same node, which may be half dead.
func (s *Service) attach(key nodeKey, done <-chan struct{}) *attachment {
	a := &attachment{calls: make(chan *cretov1.RelayedCall), done: done}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attached[key] = a
	return a
}

func (s *Service) detach(key nodeKey, a *attachment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.attached[key] == a {
		delete(s.attached, key)
	}
}

func (s *Service) attachment(key nodeKey) *attachment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.attached[key]
}

// receive handles the node's messages until the stream ends.
func (a *attachment) receive(stream cretov1.SandboxNodeService_AttachServer) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		if pools := m.GetPools(); pools != nil {
			a.pools.Store(pools)
		}
		if reply := m.GetReply(); reply != nil {
			if waiter, ok := a.waiting.LoadAndDelete(reply.GetId()); ok {
				waiter.(chan *cretov1.RelayedReply) <- reply
			}
		}
	}
}

// call sends a request to the node and decodes its reply into resp.
func (a *attachment) call(ctx context.Context, method string, req, resp proto.Message) error {
	raw, err := proto.Marshal(req)
	if err != nil {
		return invalid(err)
	}
	id, replies := a.lastID.Add(1), make(chan *cretov1.RelayedReply, 1)
	a.waiting.Store(id, replies)
	defer a.waiting.Delete(id)
	timer := time.NewTimer(relayTimeout)
	defer timer.Stop()
	for calls := a.calls; ; calls = nil {
		select {
		case calls <- &cretov1.RelayedCall{Id: id, Method: method, Request: raw}:
		case reply := <-replies:
			if len(reply.GetError()) == 0 {
				return proto.Unmarshal(reply.GetResponse(), resp)
			}
			var st statuspb.Status
			if proto.Unmarshal(reply.GetError(), &st) != nil || st.GetCode() == 0 {
				return status.Error(codes.Internal, "the sandbox's node sent a malformed error")
			}
			return status.ErrorProto(&st)
		case <-a.done:
			return errDetached
		case <-timer.C:
			return failure(codes.Unavailable, nodeUnreachable, "the sandbox's node did not answer")
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

type processRequest interface {
	proto.Message
	GetTenant() []byte
	GetClaim() uint64
}

// relay passes a call to the node of one of the caller's sessions. The node enforces a
// revocation that this server has not applied yet.
func relay[R proto.Message](ctx context.Context, s *Service, method string, req processRequest, resp R) (R, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.Create)
	if err != nil {
		return resp, err
	}
	var node nhi.ID
	find := func(st *state) error {
		i, err := c.running(st, req.GetClaim())
		if err != nil && (method == "ReadProcess" || method == "ListProcesses") {
			i, err = c.readable(st, req.GetClaim())
		}
		if err != nil {
			return err
		}
		if i.Session.Receipt == 0 {
			return status.Error(codes.Unavailable, "the sandbox has not started yet")
		}
		node = i.Node
		return nil
	}
	if err := s.check(ctx, c.tenant, find); err != nil {
		return resp, err
	}
	err = errDetached
	if a := s.attachment(nodeKey{c.tenant, node}); a != nil {
		err = a.call(ctx, method, req, resp)
	}
	if err != nil {
		// The node forgets a session that has ended, and the ledger knows why it did.
		ended := s.read(ctx, c.tenant, stale, func(st *state) error {
			_, err := c.running(st, req.GetClaim())
			return err
		})
		if status.Code(ended) == codes.FailedPrecondition {
			err = ended
		}
	}
	return resp, err
}

// StartProcess relays the call.
func (s *Service) StartProcess(ctx context.Context, req *cretov1.StartProcessRequest) (*cretov1.ProcessOutput, error) {
	return relay(ctx, s, "StartProcess", req, new(cretov1.ProcessOutput))
}

// ReadProcess relays the call.
func (s *Service) ReadProcess(ctx context.Context, req *cretov1.ReadProcessRequest) (*cretov1.ProcessOutput, error) {
	return relay(ctx, s, "ReadProcess", req, new(cretov1.ProcessOutput))
}

// WriteProcess relays the call.
func (s *Service) WriteProcess(ctx context.Context, req *cretov1.WriteProcessRequest) (*cretov1.WriteProcessResponse, error) {
	return relay(ctx, s, "WriteProcess", req, new(cretov1.WriteProcessResponse))
}

// SignalProcess relays the call.
func (s *Service) SignalProcess(ctx context.Context, req *cretov1.SignalProcessRequest) (*cretov1.SignalProcessResponse, error) {
	return relay(ctx, s, "SignalProcess", req, new(cretov1.SignalProcessResponse))
}

// ReadSandboxFile relays the call.
func (s *Service) ReadSandboxFile(ctx context.Context, req *cretov1.ReadSandboxFileRequest) (*cretov1.ReadSandboxFileResponse, error) {
	return relay(ctx, s, "ReadSandboxFile", req, new(cretov1.ReadSandboxFileResponse))
}

// WriteSandboxFile relays the call.
func (s *Service) WriteSandboxFile(ctx context.Context, req *cretov1.WriteSandboxFileRequest) (*cretov1.WriteSandboxFileResponse, error) {
	return relay(ctx, s, "WriteSandboxFile", req, new(cretov1.WriteSandboxFileResponse))
}

// ListSandboxFiles relays the call.
func (s *Service) ListSandboxFiles(ctx context.Context, req *cretov1.ListSandboxFilesRequest) (*cretov1.ListSandboxFilesResponse, error) {
	return relay(ctx, s, "ListSandboxFiles", req, new(cretov1.ListSandboxFilesResponse))
}

// ConfigureSandbox relays the call.
func (s *Service) ConfigureSandbox(ctx context.Context, req *cretov1.ConfigureSandboxRequest) (*cretov1.ConfigureSandboxResponse, error) {
	return relay(ctx, s, "ConfigureSandbox", req, new(cretov1.ConfigureSandboxResponse))
}

// ListProcesses relays the call.
func (s *Service) ListProcesses(ctx context.Context, req *cretov1.ListProcessesRequest) (*cretov1.ListProcessesResponse, error) {
	return relay(ctx, s, "ListProcesses", req, new(cretov1.ListProcessesResponse))
}

// WriteSandboxArchive relays the call.
func (s *Service) WriteSandboxArchive(ctx context.Context, req *cretov1.WriteSandboxArchiveRequest) (*cretov1.WriteSandboxArchiveResponse, error) {
	return relay(ctx, s, "WriteSandboxArchive", req, new(cretov1.WriteSandboxArchiveResponse))
}

// ReadSandboxArchive relays the call.
func (s *Service) ReadSandboxArchive(ctx context.Context, req *cretov1.ReadSandboxArchiveRequest) (*cretov1.ReadSandboxArchiveResponse, error) {
	return relay(ctx, s, "ReadSandboxArchive", req, new(cretov1.ReadSandboxArchiveResponse))
}

// StatSandboxFile relays the call.
func (s *Service) StatSandboxFile(ctx context.Context, req *cretov1.StatSandboxFileRequest) (*cretov1.StatSandboxFileResponse, error) {
	return relay(ctx, s, "StatSandboxFile", req, new(cretov1.StatSandboxFileResponse))
}

// RemoveSandboxFile relays the call.
func (s *Service) RemoveSandboxFile(ctx context.Context, req *cretov1.RemoveSandboxFileRequest) (*cretov1.RemoveSandboxFileResponse, error) {
	return relay(ctx, s, "RemoveSandboxFile", req, new(cretov1.RemoveSandboxFileResponse))
}

// RenameSandboxFile relays the call.
func (s *Service) RenameSandboxFile(ctx context.Context, req *cretov1.RenameSandboxFileRequest) (*cretov1.RenameSandboxFileResponse, error) {
	return relay(ctx, s, "RenameSandboxFile", req, new(cretov1.RenameSandboxFileResponse))
}

// MakeSandboxDirectory relays the call.
func (s *Service) MakeSandboxDirectory(ctx context.Context, req *cretov1.MakeSandboxDirectoryRequest) (*cretov1.MakeSandboxDirectoryResponse, error) {
	return relay(ctx, s, "MakeSandboxDirectory", req, new(cretov1.MakeSandboxDirectoryResponse))
}
