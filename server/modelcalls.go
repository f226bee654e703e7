package server

import (
	"slices"
	"time"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/gateway/inferenceapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/server/internal/spares"
)

// newInferenceService wires InferenceService to the node.
func newInferenceService(s *Server) *inferenceapi.Service {
	return &inferenceapi.Service{
		Reads: s, Snapshot: snapshots{s}.Snapshot, Meter: s.domains.Meter, Products: callProducts{}, Now: s.now, IsGateway: isGateway,
		StableFor: func() time.Duration { return s.raft.StableFor() }, CustomerAccount: customerCreator(s).Account,
	}
}

// callProducts implements inferenceapi.Products.
type callProducts struct{}

func (callProducts) RunOfToken(v ledger.View, token nhi.Digest) uint64 {
	return sandbox.RunOfToken(v, token)
}

func (callProducts) RunRoom(v ledger.View, run uint64) (uint64, bool) {
	if cost, ok := sandbox.CostOfRun(v, run); ok {
		return cost.Room()
	}
	return 0, false
}

func (callProducts) AddSupervision(v ledger.View, token *registry.Token, req *cretov1.GetTokenRequest, resp *cretov1.GetTokenResponse) {
	_, resp.OwnLogin = oversight.OwnLoginTeam(v, token.Account, meter.Ancestors)
	for _, call := range req.GetToolCalls() {
		request, _ := oversight.FindByCall(v, token.Agent, nhi.Digest(call))
		resp.ToolRequests = append(resp.ToolRequests, request)
	}
	if conversation := req.GetConversation(); len(conversation) == len(nhi.Digest{}) {
		resp.LastActionIndex, _ = oversight.LastInConversation(v, token.Agent, nhi.Digest(conversation))
	}
}

func (callProducts) RefusedModels(v ledger.View, account nhi.ID, models []string) []string {
	path := slices.Concat([]nhi.ID{account}, meter.Ancestors(v, account))
	return team.RefusedModels(string(oversight.CurrentPolicy(v).Bundle.Hard), path, models)
}

func (callProducts) OutdatedSpares(snap *ledger.Snapshot, v ledger.View, from uint64) func(uint64, *calls.Call) bool {
	if changes := spares.ChangesSince(snap, v, from); changes.Any() {
		return changes.Affect
	}
	return nil
}
