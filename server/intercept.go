package server

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"buf.build/go/protovalidate"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/ops/backupwait"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/admission"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/internal/owndata"
	"github.com/creto-systems/creto/server/internal/textid"
)

// Bounds of messages, in bytes. Only submissions, actions, price books and saved work are large.
const (
	maxMessage      = datadir.LargestRequest // that is read: what is beyond is refused by the transport
	maxLargeMessage = 4 << 20
	maxSmallMessage = 1 << 20
	maxHeaderList   = 16 << 10
)

// recheckInterval is how long a stream goes on without its caller being looked at again, if nothing is applied.
const recheckInterval = time.Second

var largeMethods = map[string]bool{
	cretov1.SandboxNodeService_WriteRunWork_FullMethodName: true,
	cretov1.EventService_Submit_FullMethodName:             true,
	cretov1.NodeService_Forward_FullMethodName:             true,
	cretov1.GatewayService_Record_FullMethodName:           true,
	// These requests contain an action's arguments.
	cretov1.ApprovalService_RequestApproval_FullMethodName: true,
	cretov1.ApprovalService_ClaimApproval_FullMethodName:   true,
	cretov1.ToolService_PrepareApproval_FullMethodName:     true,
	// A price book comes with them.
	cretov1.InvoiceService_PreviewInvoice_FullMethodName: true,
	cretov1.InvoiceService_IssueInvoice_FullMethodName:   true,
	cretov1.InvoiceService_DraftInvoices_FullMethodName:  true,
	cretov1.InvoiceService_StreamEvidence_FullMethodName: true,
	cretov1.CostService_QueryCost_FullMethodName:         true,
	cretov1.CostService_StreamCost_FullMethodName:        true,
	cretov1.CostService_GetCostProof_FullMethodName:      true,
}

// wrapper is what every call passes through, outermost first: a panic becomes an internal error, an error becomes a status,
// then who may call, then the room for reading the request, then whether the caller may see the tenant that it names, then
// whether it has its declared shape.
type wrapper struct {
	log      *slog.Logger
	guard    *guard
	level    *levelGate
	room     *admission.Room
	validate protovalidate.Validator
	limiter  *admission.Limiter
	denials  *denials
	tokenOf  func(token []byte) nhi.ID // the tenant that last accepted a token
	// awaitRecovery returns nil once the state is new enough for the guard to accept the caller.
	awaitRecovery func(ctx context.Context, c caller, action roles.Action) error
	// reserve sets a place aside for a submission, before it is read; end is to be called once when the call has ended.
	reserve func(ctx context.Context, tenant nhi.ID) (_ context.Context, end func(), err error)
	// authorizeOwner checks and narrows a request that only the agent or member role permits.
	authorizeOwner func(ctx context.Context, c *call, tenant nhi.ID, method string, req any) (owndata.Viewer, error)
	// resolveAccount returns the account that a name in a request means to its caller.
	resolveAccount func(ctx context.Context, c *call, tenant nhi.ID, method string, req any, name string) (nhi.ID, error)
	// largeAddendum returns the digest of the addendum that may be large, or zero.
	largeAddendum func(ev *nhi.Event) nhi.Digest
	// awaitBackup is nil without the backups setting.
	awaitBackup backupwait.Waiter
	// recordRead commits the leaf of a read of other people's tool calls, before they are sent.
	recordRead func(ctx context.Context, c *call, tenant nhi.ID, r *toolRead) error
	// record commits the leaf of an administrative act, before its handler is called.
	record   func(ctx context.Context, c caller, method string, req any) error
	stopping <-chan struct{} // closed when the server begins to end: streams end with it
	calls    *prometheus.CounterVec
	drains   *admission.Drain // streams end when it begins, too
}

// stream serves every call: unary ones are streams of one request and one answer here (admission.Registrar).
func (w *wrapper) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
	ctx := ss.Context()
	ss = typedStream{ss}
	defer func() { w.calls.WithLabelValues(info.FullMethod, status.Code(err).String()).Inc() }()
	if streams(info) {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		done := make(chan struct{})
		defer close(done)
		drain := w.drains.Begun()
		if drained(info.FullMethod) {
			drain = nil
		}
		// The goroutine ends with the call.
		go func() {
			select {
			case <-w.stopping:
				cancel(errStopping)
			case <-drain:
				cancel(errStopping)
			case <-done:
			}
		}()
	}
	defer func() {
		if r := recover(); r != nil {
			err = w.panicked(ctx, info.FullMethod, r)
		}
	}()
	err = w.serve(ctx, srv, ss, info, next)
	if err != nil && context.Cause(ctx) == errStopping {
		err = errStopping
	}
	return toStatus(ss.Context(), w.log, info.FullMethod, err)
}

func streams(info *grpc.StreamServerInfo) bool { return info.IsClientStream || info.IsServerStream }

func (w *wrapper) serve(ctx context.Context, srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	c, err := w.guard.caller(ctx)
	if err != nil {
		return err
	}
	if r, known := methods[info.FullMethod]; known && !c.local {
		if err := w.awaitRecovery(ctx, c, r.action); err != nil {
			return err
		}
	}
	if err := w.guard.allow(ctx, c, info.FullMethod); err != nil {
		w.denials.of(ctx, c, info.FullMethod, nil, err)
		return err
	}
	if err := w.level.admitCall(ctx, info.FullMethod); err != nil {
		return err
	}
	if !drained(info.FullMethod) && !c.inference { // the gateway must settle its running calls
		end, err := w.drains.Enter()
		if err != nil {
			return err
		}
		defer end()
	}
	conn := connOf(ctx)
	if conn != nil && !c.anonymous() && c.token == nil {
		conn.admitted.Prove()
	}
	if conn != nil && c.anonymous() {
		leave, err := conn.admitted.EnterStranger()
		if err != nil {
			return err
		}
		defer leave()
	}
	// A follower waits for what it has forwarded, and a model call never waits.
	if w.awaitBackup != nil && methods[info.FullMethod].action != roles.NodePeer && !c.inference {
		ctx = backupwait.NewContext(ctx, w.awaitBackup)
	}
	s := &callStream{ServerStream: ss, wrapper: w, call: call{caller: c, engine: w.guard.engine}, method: info.FullMethod, long: streams(info)}
	s.ctx, s.call.stream = context.WithValue(ctx, callKey{}, &s.call), s
	switch {
	case conn == nil:
		// The admin socket's owner has this process's rights, and directRecorder's requests are small.
	case info.FullMethod == cretov1.MCPRelayService_RelayMCP_FullMethodName:
		// A voter's relay lasts for days and keeps one message. Room would count all of its messages
		// until it ends, and end it after 30 seconds without one.
	case methods[info.FullMethod].action == roles.SandboxConnect:
		end, err := w.room.OpenStream(c.principal.ID)
		if err != nil {
			return err
		}
		defer end()
	default:
		s.conn = conn.admitted
		party := w.party(c)
		if methods[info.FullMethod].action == roles.NodePeer {
			s.held = w.room.Node()
		} else {
			s.held = w.room.Caller(party, c.name())
		}
		defer s.held.End()
		if info.FullMethod == cretov1.EventService_Submit_FullMethodName && party != admission.UnknownParty && !c.principal.System {
			rctx, end, err := w.reserve(s.ctx, party)
			if err != nil {
				return err
			}
			defer end()
			s.ctx = rctx
		}
	}
	defer func() {
		if s.leave != nil {
			s.leave()
		}
	}()
	return next(srv, s)
}

// party is for whom a caller calls, as far as that is known before its request is read.
func (w *wrapper) party(c caller) nhi.ID {
	switch {
	case c.principal.System:
		return c.principal.ID
	case !c.principal.Tenant.IsZero():
		return c.principal.Tenant
	case c.token != nil:
		return w.tokenOf(c.token)
	}
	return admission.UnknownParty
}

// name tells a tenant's callers apart. It is empty for others.
func (c caller) name() string {
	if !c.principal.Tenant.IsZero() && !c.principal.System {
		return string(c.principal.ID[:])
	}
	return string(c.token)
}

// callStream reads requests within bounds, holds every one against the table and the API's definition, and looks at a caller
// again that is sent answers for long.
type callStream struct {
	grpc.ServerStream
	ctx     context.Context
	call    call
	wrapper *wrapper
	method  string
	long    bool            // may last: the caller is looked at again
	conn    *admission.Conn // nil: requests are read without waiting for room
	held    *admission.Call // nil without conn

	// mu guards call and the fields below, because a stream can send and receive at once.
	mu      sync.Mutex
	leave   func()    // ends the count of the tenant's calls; nil if it is not counted
	last    any       // the last request
	request any       // the same, if the call is long or has begun to wait
	applied uint64    // what this node had applied when the caller was last looked at
	checked time.Time // when that was

	viewer       owndata.Viewer // set once the request is limited to the caller's own data
	ownerRequest any            // the request that viewer was authorized for
}

func (s *callStream) Context() context.Context { return s.ctx }

func (s *callStream) RecvMsg(m any) error {
	var err error
	if s.conn == nil {
		err = s.ServerStream.RecvMsg(m)
	} else {
		err = s.held.Read(s.ctx, s.conn, s.ServerStream, m)
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// Authorization, limits and handlers read only the bytes form of an ID.
	accountName, err := textid.TakeAccountName(m)
	if err == nil {
		err = textid.Resolve(m)
	}
	if err != nil {
		return &Error{Kind: KindInvalid, Message: err.Error(), Cause: err}
	}
	if methods[s.method].on == onTenant {
		textid.DefaultTenant(m, s.call.caller.token)
	}
	g := s.wrapper.guard
	applied, now := g.applied(), time.Now()
	if s.request != nil {
		if err := s.again(); err != nil {
			return err
		}
	}
	if s.call.held, s.call.on, err = g.allowRequest(s.ctx, s.call.caller, s.method, m); err != nil {
		s.wrapper.denials.of(s.ctx, s.call.caller, s.method, m, err)
		return err
	}
	if s.conn != nil && s.call.on == roles.Tenant {
		s.conn.Prove()
	}
	// A tenant's callers are counted once they are known to be that, and cluster's own are not.
	if s.call.on == roles.Tenant && !s.call.caller.local && !s.call.caller.principal.System && s.leave == nil {
		if s.leave, err = s.wrapper.limiter.Enter(nhi.ID(m.(interface{ GetTenant() []byte }).GetTenant()), s.long); err != nil {
			return err
		}
	}
	s.last, s.applied, s.checked = m, applied, now
	if s.long {
		s.request = m
	}
	if accountName != "" {
		tenant := nhi.ID(m.(interface{ GetTenant() []byte }).GetTenant())
		account, err := s.wrapper.resolveAccount(s.ctx, &s.call, tenant, s.method, m, accountName)
		if err != nil {
			s.wrapper.denials.of(s.ctx, s.call.caller, s.method, m, err)
			return err
		}
		textid.SetAccount(m, account)
	}
	if err := s.wrapper.check(s.method, m); err != nil {
		return err
	}
	if err := s.limitToOwner(m); err != nil {
		return err
	}
	if err := s.noteToolRead(m); err != nil || methods[s.method].act != actRecord {
		return err
	}
	return s.wrapper.record(s.ctx, s.call.caller, s.method, m)
}

// beginWait turns a call into a long poll. It stops counting towards the tenant's concurrent calls,
// and its caller is authorized again before the response is sent.
func (s *callStream) beginWait() error {
	s.request = s.last
	if s.leave == nil {
		return nil
	}
	leave, err := s.wrapper.limiter.Wait(nhi.ID(s.last.(interface{ GetTenant() []byte }).GetTenant()))
	if err != nil {
		return err
	}
	s.leave()
	s.leave = leave
	return nil
}

// SendMsg sends an answer. A caller whose SVID has ended, whose token or identity was taken away, gets no further ones.
func (s *callStream) SendMsg(m any) error {
	if send, err := s.maySend(m); !send {
		return err
	}
	if backupwait.Await(s.ctx) {
		s.SetTrailer(metadata.Pairs(backupwait.Header, backupwait.Pending))
	}
	return s.ServerStream.SendMsg(m)
}

func (s *callStream) maySend(m any) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.viewer != nil && !s.viewer.Filter(s.ownerRequest, m) {
		return false, nil
	}
	if s.request != nil {
		if applied, now := s.wrapper.guard.applied(), time.Now(); applied != s.applied || now.Sub(s.checked) >= recheckInterval {
			if err := s.again(); err != nil {
				return false, err
			}
			s.applied, s.checked = applied, now
		}
	}
	err := s.noteToolRead(m)
	return err == nil, err
}

// again looks at the caller as if the call began now.
func (s *callStream) again() error {
	g := s.wrapper.guard
	c, err := g.caller(s.ctx)
	if err != nil {
		return err
	}
	if err := g.allow(s.ctx, c, s.method); err != nil {
		return err
	}
	now, _, err := g.allowRequest(s.ctx, c, s.method, s.request)
	if before := s.call.held; err == nil && now != before && (now.ownOnly || before.ownOnly) {
		return errAccessChanged // the running handler's filter no longer matches the caller's access
	}
	return err
}

// errStopping ends streams while the node stops.
var errStopping = &Error{Kind: KindUnavailable, Message: "this node is stopping", Hint: "continue on another node"}

func (w *wrapper) panicked(ctx context.Context, method string, r any) error {
	w.log.ErrorContext(ctx, "call panicked", "method", method, "panic", fmt.Sprint(r), "stack", string(debug.Stack()))
	return toStatus(ctx, w.log, method, &Error{Kind: KindInternal, Message: "internal error"})
}

// check holds a request against its size and the constraints of the API's definition.
func (w *wrapper) check(method string, req any) error {
	m, ok := req.(proto.Message)
	if !ok {
		return nil
	}
	limit := maxSmallMessage
	if largeMethods[method] {
		limit = maxLargeMessage
	}
	if proto.Size(m) > limit {
		return &Error{Kind: KindInvalid, Message: fmt.Sprintf("request is larger than %d bytes", limit), Hint: "split it into smaller requests"}
	}
	if err := w.validate.Validate(m); err != nil {
		return &Error{Kind: KindInvalid, Message: err.Error(), Cause: err}
	}
	return checkAddendumSizes(m, w.largeAddendum)
}
