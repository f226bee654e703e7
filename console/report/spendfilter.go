package report

import (
	"context"
	"net/url"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Filter limits a spend report to one account, agent, delegation or model.
type Filter struct {
	Key         string // in the query
	Label, Name string // such as "Team" and "search"
	flag        string // of "creto usage cost"
}

// filter applies the query's filters to req, and names them in s.
func (r *Reader) filter(ctx context.Context, s *Spend, q url.Values, req *cretov1.QueryCostRequest) (err error) {
	if text := strings.TrimSpace(q.Get("account")); text != "" {
		if s.Account, err = r.resolve(ctx, names.Account, text); err != nil {
			return err
		}
		label := "Account"
		if e, _ := r.describe(ctx, names.Account, s.Account); e.Type == "team" {
			label = "Team"
		}
		req.Account = s.Account[:]
		s.Filters = append(s.Filters, Filter{"account", label, r.accountName(ctx, s.Account), "--account " + s.Account.String()})
	}
	if text := q.Get("link"); text != "" {
		var link nhi.LinkID
		if link.UnmarshalText([]byte(text)) != nil {
			return inputErrorf("%q is not the ID of a delegation.", text)
		}
		req.LinkId = link[:]
		name := text
		chain, err := cretov1.NewIdentityServiceClient(r.conn).GetChain(ctx, &cretov1.GetChainRequest{Tenant: r.tenant[:], LinkId: link[:]})
		if links := chain.GetLinks(); len(links) > 0 {
			name, s.Agent = r.chainName(ctx, links), names.ToID(links[len(links)-1].GetSubject())
		} else if status.Code(err) != codes.PermissionDenied {
			return err
		}
		s.Filters = append(s.Filters, Filter{"link", "Delegation and those below it", name, "--link " + text})
	}
	if text := strings.TrimSpace(q.Get("agent")); text != "" {
		if s.Agent, err = r.resolve(ctx, names.Identity, text); err != nil {
			return err
		}
		req.Agent = s.Agent[:]
		s.Filters = append(s.Filters, Filter{"agent", "Agent", r.identityName(ctx, s.Agent), "--agent " + s.Agent.String()})
	}
	if model := q.Get("model"); model != "" {
		if s.Dimension() != "model" {
			return InputError("Remove the model filter to group by repository.")
		}
		req.GroupValues = []string{model}
		s.Filters = append(s.Filters, Filter{"model", "Model", model, "--group-by model"})
	}
	return nil
}
