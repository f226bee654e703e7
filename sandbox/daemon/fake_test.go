package daemon

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/daemon/guest/guesttest"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// world is a node between a fake ledger and a fake driver, whose guests run in the test's process.
type world struct {
	t    *testing.T
	node *Node
	stop func() // ends Run and waits for it

	mu        sync.Mutex
	state     *cretov1.NodeState
	offers    []*kind.OfferBody
	binds     []*kind.BindBody
	samples   []*kind.SampleBody
	instances []*fakeInstance
	kept      []nhi.Digest // by the last prune
	// intercept can delay or answer a submission. A nil result lets the event through.
	intercept func(ctx context.Context, e *nhi.Event, payload []byte) (*creto.Result, error)
	imageErr  error // for the image "broken"
}

func newWorld(t *testing.T, config string, templates ...kind.TemplateBody) *world {
	c, err := parseConfig("node.yaml", []byte(config))
	must(t, err)
	key, err := nhi.GenerateKey(rand.Reader)
	must(t, err)
	w := &world{t: t, state: &cretov1.NodeState{Registered: true, HardPolicies: []byte(authz.DefaultHard)}}
	guesttest.New(t) // skips where there is no guest side, and creates the test's directory first
	w.node, err = open(t.Context(), Options{
		Config: c, Dir: t.TempDir(), Cluster: w, Ledger: nhi.Digest{1}, Tenant: nhi.ID{2}, ID: nhi.ID{3}, Key: key, Log: slog.New(slog.DiscardHandler),
	}, func(Backend) driver.Driver { return w })
	must(t, err)
	w.node.images, w.node.memory = w, 64<<30
	done := make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { done <- w.node.Run(ctx) }()
	w.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(w.stop)
	w.await("the first offer", func() bool { return len(w.offers) > 0 })
	w.setTemplates(templates...)
	return w
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await polls a condition, with w.mu held.
func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		w.mu.Lock()
		ok := done()
		w.mu.Unlock()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// publish changes the ledger's state and tells the node.
func (w *world) publish(change func(*cretov1.NodeState)) {
	w.mu.Lock()
	w.state = proto.CloneOf(w.state)
	w.state.LogSize++
	change(w.state)
	state := w.state
	w.mu.Unlock()
	w.node.follow(state)
}

func testTemplate(name string, warm uint64) kind.TemplateBody {
	return kind.TemplateBody{Name: name, Image: name, Digest: nhi.Digest{4}, Class: kind.UserspaceKernel, Resources: kind.DefaultResources(), Warm: warm}
}

func (w *world) setTemplates(templates ...kind.TemplateBody) {
	var list []*cretov1.NodeTemplate
	for _, t := range templates {
		body, err := t.Encode()
		must(w.t, err)
		list = append(list, &cretov1.NodeTemplate{Body: body, Warm: uint32(t.Warm)})
	}
	w.publish(func(s *cretov1.NodeState) { s.Templates = list })
}

// assign allocates a sandbox to the node.
func (w *world) assign(claim uint64, t kind.TemplateBody, edits ...func(*kind.Assignment, *cretov1.SandboxAssignment)) {
	a := &kind.Assignment{
		Claim: claim, Agent: nhi.ID{5}, Account: nhi.ID{6}, Node: w.node.ID, Template: t.Name, TemplateID: t.ID(), Image: t.Digest,
		Class: t.Class, Resources: t.Resources, Network: kind.NetworkNone,
	}
	facts := &cretov1.SandboxAssignment{Claim: claim, PrincipalType: authz.TypeAgent}
	for _, edit := range edits {
		edit(a, facts)
	}
	facts.Assignment = a.Encode()
	w.publish(func(s *cretov1.NodeState) { s.Sandboxes = append(s.Sandboxes, facts) })
}

// final waits for a sandbox's final sample.
func (w *world) final(claim uint64) (final *kind.SampleBody) {
	w.t.Helper()
	w.await("a final sample", func() bool {
		for _, s := range w.samples {
			if s.Claim == claim && s.End != "" {
				final = s
			}
		}
		return final != nil
	})
	return final
}

// running returns the instances that were not destroyed. The caller holds w.mu.
func (w *world) running() (list []*fakeInstance) {
	for _, in := range w.instances {
		if !in.destroyed {
			list = append(list, in)
		}
	}
	return list
}

// call relays a call as a server does.
func (w *world) call(method string, request, response proto.Message) error {
	raw, err := proto.Marshal(request)
	if err != nil {
		return err
	}
	reply := w.node.dispatch(w.t.Context(), &cretov1.RelayedCall{Method: method, Request: raw})
	var st statuspb.Status
	if err := errors.Join(proto.Unmarshal(reply.GetError(), &st), proto.Unmarshal(reply.GetResponse(), response)); err != nil {
		return err
	}
	return status.ErrorProto(&st)
}

func (w *world) Invoke(_ context.Context, _ string, request, _ any, _ ...grpc.CallOption) error {
	e, err := nhi.DecodeEvent(request.(*cretov1.OfferSandboxesRequest).GetEnvelope().GetPayloads()[0])
	if err != nil {
		return err
	}
	offer, err := kind.DecodeOfferBody(e.Body)
	w.set(func() { w.offers = append(w.offers, offer) })
	return err
}

func (w *world) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

func (w *world) Submit(ctx context.Context, r *cretov1.SubmitRequest) ([]*creto.Result, error) {
	payload := r.GetEnvelopes()[0].GetPayloads()[0]
	e, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	intercept := w.intercept
	w.mu.Unlock()
	if intercept != nil {
		if result, err := intercept(ctx, e, payload); result != nil || err != nil {
			return []*creto.Result{result}, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.Kind == kind.Bind {
		b, err := kind.DecodeBindBody(e.Body)
		w.binds = append(w.binds, b)
		return accepted, err
	}
	b, err := kind.DecodeSampleBody(e.Body)
	w.samples = append(w.samples, b)
	return accepted, err
}

var accepted = []*creto.Result{{State: creto.StateSequenced, Outcome: verify.OutcomeAccepted}}

func (w *world) Prepare(_ context.Context, t *kind.TemplateBody) (*image.Prepared, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if t.Image == "broken" && w.imageErr != nil {
		return nil, w.imageErr
	}
	return &image.Prepared{Rootfs: driver.Rootfs{Env: []string{"FROM_IMAGE=1"}}}, nil
}

func (w *world) Prune(keep []nhi.Digest) error {
	w.set(func() { w.kept = keep })
	return nil
}

func (w *world) Class() kind.Class           { return kind.UserspaceKernel }
func (w *world) Probe(context.Context) error { return nil }
func (w *world) Sweep(context.Context) error { return nil }

func (w *world) Start(context.Context, driver.Spec) (driver.Instance, error) {
	in := &fakeInstance{world: w, guest: guesttest.New(w.t)}
	w.set(func() { w.instances = append(w.instances, in) })
	return in, nil
}

type fakeInstance struct {
	world     *world
	guest     *guesttest.Guest
	destroyed bool
}

func (in *fakeInstance) Channel() io.ReadWriteCloser { return in.guest.Channel }
func (in *fakeInstance) Runtime() kind.Runtime       { return kind.Runtime{Name: "fake"} }
func (in *fakeInstance) Usage() driver.Usage         { return driver.Usage{CPU: time.Second, Memory: 64 << 20} }
func (in *fakeInstance) Done() <-chan struct{}       { return in.guest.Done }
func (in *fakeInstance) Cause() (kind.End, string)   { return kind.EndMemory, "too much" }

func (in *fakeInstance) Destroy(context.Context) error {
	in.guest.Channel.Close()
	in.world.set(func() { in.destroyed = true })
	return nil
}

// holdUntil returns an intercept that delays every event until release is closed.
func holdUntil(release <-chan struct{}) func(context.Context, *nhi.Event, []byte) (*creto.Result, error) {
	return func(ctx context.Context, _ *nhi.Event, _ []byte) (*creto.Result, error) {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil, ctx.Err()
	}
}
