package server

import (
	"context"
	"errors"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/owned"
)

// newAccessService wires sign-in to the node.
func (s *Server) newAccessService() *accessapi.Service {
	return accessapi.New(accessapi.Config{
		Read: accessReader(s),
		Submit: func(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error) {
			r, err := s.submitAsNode(ctx, tenant, kind, body, addenda)
			if errors.Is(errors.Join(err, r.Err), consensus.ErrDiskFull) {
				err = accessapi.ErrDiskFull
			}
			return r, err
		},
		ConsoleURL: s.approvalConfig().ConsoleURL,
		Namesakes:  s.names.Namesakes,
		OwnedLinks: func(v ledger.View, human nhi.ID, now int64) map[nhi.LinkID]bool {
			return owned.Load(v, human, now).Links
		},
		NameTaken: func(ctx context.Context, tenant nhi.ID, name string) (bool, error) {
			same, err := s.names.Taken(ctx, tenant, name)
			return len(same) > 0, err
		},
	})
}

func accessReader(s *Server) func(context.Context, nhi.ID, func(accessapi.State) error) error {
	cfg := s.approvalConfig()
	cfg.Reads = statusReads{snapshots{s}}
	reader := approvalapi.New(cfg)
	return func(ctx context.Context, tenant nhi.ID, fn func(accessapi.State) error) error {
		return reader.Current(ctx, tenant, func(state *approvalapi.State) error {
			return fn(accessapi.State{
				View: state.View, Info: state.Info, Addendum: state.Addendum,
				Name:      func(id nhi.ID) string { return state.Personal(id).Name },
				Limits:    func(account nhi.ID) []string { return teamLimits(state.View, account) },
				Addresses: func(id nhi.ID) []string { return approvalapi.Addresses(state, id) },
				Email: func(id nhi.ID) string {
					person, _ := state.Approver(id)
					return person.GetEmail()
				},
			})
		})
	}
}

// teamLimits describes the lists that limit a team, for its members.
func teamLimits(v ledger.View, account nhi.ID) (limits []string) {
	hard := string(oversight.CurrentPolicy(v).Bundle.Hard)
	for _, l := range team.Limits {
		lists := l.Published(hard)
		for _, id := range append([]nhi.ID{account}, meter.Ancestors(v, account)...) {
			if list, limited := lists[id]; limited {
				limits = append(limits, "your team may use "+l.Describe(list))
			}
		}
	}
	return limits
}
