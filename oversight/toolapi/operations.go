package toolapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/calltoken"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// FilterOperations implements cretov1.ToolServiceServer. It reports a kill switch apart from the
// forbidden operations, because clients keep their list of tools for longer than a switch may last.
func (s *Service) FilterOperations(ctx context.Context, req *cretov1.FilterOperationsRequest) (*cretov1.FilterOperationsResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := s.cfg.Token(ctx, tenant)
	if err != nil {
		return nil, err
	}
	server := req.GetIdentityTokenServer()
	// Such a token may have no delegation, whose scope would limit it below.
	if (len(req.GetOperations()) > 0 || server != "") && (!token.Covers(kind.Request) || lacksTools(token)) {
		return nil, status.Error(codes.PermissionDenied, "this token cannot call tools; use the token of an agent whose scope names them, such as mcp.NAME.*")
	}
	account := "account:" + cmp.Or(token.Account, tenant).String()
	resp := &cretov1.FilterOperationsResponse{Resource: cmp.Or(req.GetResource(), account)}
	if server != "" && resp.GetResource() != account { // another one would evade the policies about the account
		return nil, status.Error(codes.InvalidArgument, "an identity token is for the token's own account; leave resource empty")
	}
	if err := calltoken.CheckServer(server); server != "" && err != nil {
		return nil, err
	}
	resp.Agent = token.Agent.String()
	action := kind.Action{Operation: "any", Resource: resp.GetResource(), Parameters: []byte("{}"), Agent: token.Agent}
	if _, err := action.Check(); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	var caller calltoken.Caller
	var allowed []string
	err = s.cfg.Approvals.Current(ctx, tenant, func(state *approvalapi.State) (err error) {
		v := state.View
		resp.Read, resp.Stopped = state.Info, oversight.HolderStopped(v, token.Agent, token.Link)
		_, resp.OwnLogin = oversight.OwnLoginTeam(v, token.Account, meter.Ancestors)
		var chain *registry.Chain
		if !token.Link.IsZero() {
			if chain, err = registry.ResolveChain(ledger.RegistryView(v), token.Link, v.NextIndex()); err != nil {
				return status.Errorf(codes.Unauthenticated, "the token's delegation is not valid: %v", err)
			}
			if chain.RootType == registry.Human {
				resp.Person = chain.Root.String()
				resp.Unaccepted = state.Delegation(chain) == authn.Assigned
			}
		}
		if resp.Supervised, err = authn.Supervised(ledger.RegistryView(v), token, v.NextIndex()); err != nil {
			return err
		}
		engine, guards, err := s.cfg.Policies(v, chain)
		if err != nil {
			return err
		}
		refuses := s.cfg.Oversight.AlwaysRefuses
		if resp.Run = s.cfg.RunOfToken(v, token.ID); resp.Run != 0 { // no other check applies to a server's resources and prompts
			refuses = s.cfg.Oversight.AlwaysRefusesRun
		}
		forbidden := func(operation string) bool {
			action.Operation = operation
			return refuses(v, &action, chain, token.Account, engine, guards, state.Info.GetTimeNs())
		}
		for _, operation := range req.GetOperations() {
			if err := ctx.Err(); err != nil {
				return err
			}
			if forbidden(operation) {
				resp.Forbidden = append(resp.Forbidden, operation)
			} else {
				allowed = append(allowed, operation)
			}
		}
		switch {
		case server == "":
			return nil
		case resp.GetStopped():
			return status.Error(codes.PermissionDenied, refusal.Stopped().Text())
		case !canUseServer(ctx, v, chain, server, forbidden):
			return status.Errorf(codes.PermissionDenied,
				"the agent can use nothing at the MCP server %s; its scope must name the server, as in mcp.%[1]s.*, and policy must allow a tool", server)
		}
		caller, err = state.Caller(token.Agent, token.Link)
		return err
	})
	if err == nil && server != "" {
		resp.IdentityToken, err = s.cfg.Tokens.SignIdentity(tenant, caller, server, allowed)
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// lacksTools reports whether a token is a sandbox's that can use no MCP server.
func lacksTools(t *registry.Token) bool {
	isTool := func(action string) bool { return strings.HasPrefix(action, "mcp.") }
	return slices.Contains(t.Actions, sandboxkind.ActionsMark) && !slices.ContainsFunc(t.Actions, isTool)
}
