package compat

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/sandboxnode"
)

// sandboxHost signs a sandbox node's events with a directory from setup. It runs no program, because
// gVisor needs root.
type sandboxHost struct {
	*sandboxnode.Member
	t      *testing.T
	tenant nhi.ID
	signer *creto.Agent
	stop   func()
	budget string // that new runs ask for
}

// startSandboxHost reports to the cluster from a directory until the test ends or stop is called.
func (s *site) startSandboxHost(dir string) {
	t := s.t
	t.Helper()
	member, err := sandboxnode.Open(t.Context(), s.path(dir), nil)
	check(t, err)
	h := &sandboxHost{Member: member, t: t, tenant: s.config().Inference.Tenant}
	h.signer, err = creto.NewAgent(creto.AgentConfig{Signer: h.Key, ID: h.ID, Tenant: h.tenant, LedgerID: h.Ledger})
	check(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var serving errgroup.Group
	serving.Go(func() error {
		return h.Serve(ctx, slog.New(slog.DiscardHandler), func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
	})
	h.stop = sync.OnceFunc(func() {
		cancel()
		check(t, serving.Wait())
		h.Close()
	})
	t.Cleanup(h.stop)
	s.host = h
}

type eventBody interface{ Encode() ([]byte, error) }

func (h *sandboxHost) sign(name string, account nhi.ID, body eventBody) *cretov1.Envelope {
	h.t.Helper()
	raw, err := body.Encode()
	check(h.t, err)
	signed, err := h.signer.Sign(name, raw, creto.WithAccount(account), creto.Unnumbered())
	check(h.t, err)
	return signed.Message()
}

func (h *sandboxHost) commit(name string, account nhi.ID, body eventBody) {
	h.t.Helper()
	request := &cretov1.SubmitRequest{Tenant: h.tenant[:], Envelopes: []*cretov1.Envelope{h.sign(name, account, body)}}
	results, err := h.Client.Submit(h.t.Context(), request)
	check(h.t, err)
	check(h.t, results[0].Err())
}

// awaitState returns the first state that the cluster sends and that satisfies a condition.
func (h *sandboxHost) awaitState(ctx context.Context, ok func(*cretov1.NodeState) bool) *cretov1.NodeState {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	stream, err := cretov1.NewSandboxNodeServiceClient(h.Client).Attach(ctx)
	check(h.t, err)
	check(h.t, stream.Send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Tenant{Tenant: h.tenant[:]}}))
	for {
		message, err := stream.Recv()
		if err != nil {
			h.t.Fatalf("wait for the sandbox node's state: %v (cause: %v)", err, context.Cause(ctx))
		}
		if state := message.GetState(); state != nil && ok(state) {
			return state
		}
	}
}

func (h *sandboxHost) offer(templates ...nhi.Digest) {
	h.t.Helper()
	offer := h.sign(kind.Offer, nhi.ID{}, &kind.OfferBody{
		Classes: []kind.Class{kind.UserspaceKernel}, Templates: templates,
		Capacity: 1, TTL: int64(10 * time.Minute), Lease: int64(10 * time.Minute),
	})
	request := &cretov1.OfferSandboxesRequest{Tenant: h.tenant[:], Envelope: offer}
	_, err := cretov1.NewSandboxNodeServiceClient(h.Client).OfferSandboxes(h.t.Context(), request)
	check(h.t, err)
}

// startRun has a client start a run of the only template, and commits its receipt.
func (h *sandboxHost) startRun(client *creto.Client) *kind.Assignment {
	t := h.t
	t.Helper()
	h.offer()
	state := h.awaitState(t.Context(), func(s *cretov1.NodeState) bool { return len(s.GetTemplates()) == 1 })
	template, err := kind.DecodeTemplateBody(state.GetTemplates()[0].GetBody())
	check(t, err)
	h.offer(template.ID())

	// CreateSandbox returns only after the receipt.
	creating, ctx := errgroup.WithContext(t.Context())
	creating.Go(func() error {
		_, err := cretov1.NewSandboxSessionServiceClient(client).CreateSandbox(ctx, &cretov1.CreateSandboxRequest{
			Tenant: h.tenant[:], Template: template.Name, Secrets: []string{kind.InferenceSecret, kind.RunSecret}, IdempotencyKey: rand.Text(),
			Budget: h.budget,
		})
		return err
	})
	state = h.awaitState(ctx, func(s *cretov1.NodeState) bool { return len(s.GetSandboxes()) == 1 })
	run, err := kind.DecodeAssignment(state.GetSandboxes()[0].GetAssignment())
	check(t, err)
	receipt := kind.NewReceipt(h.Ledger, h.tenant, run)
	receipt.Instance = fmt.Sprintf("%032x", run.Claim)
	receipt.Runtime = kind.Runtime{Name: "runsc", Version: "1"}
	receipt.Evidence.Kind = kind.EvidenceSoftware
	binding, err := receipt.Sign(t.Context(), h.Key)
	check(t, err)
	h.commit(kind.Bind, run.Account, binding)
	check(t, creating.Wait())
	return run
}

// token returns a run's token for actions, or else for model calls.
func (h *sandboxHost) token(run *kind.Assignment, actions bool) string {
	h.t.Helper()
	text, err := registry.NewToken(rand.Reader, h.tenant)
	check(h.t, err)
	_, digest, _ := registry.ParseToken(text)
	h.commit(kind.Token, run.Account, &kind.TokenBody{Claim: run.Claim, Token: digest, Actions: actions})
	return text
}

func (h *sandboxHost) endRun(run *kind.Assignment) {
	h.t.Helper()
	h.commit(kind.Sample, run.Account, &kind.SampleBody{
		Claim: run.Claim, Sequence: 1, End: kind.EndIdle,
		Used: kind.Counters{CPU: 1e3, Wall: 1e3}, Transfers: kind.Transfers{Output: 100},
	})
}
