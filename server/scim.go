package server

import (
	"context"
	"net/http"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/access/accessapi"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/scim"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/server/datadir"
)

// newSCIM returns the SCIM endpoints of the tenants that have a token for them. It follows the
// sign-ins of the other tenants too, which may turn SCIM on later.
func newSCIM(s *Server, access *accessapi.Service) (*scim.Server, error) {
	providers := make(map[nhi.ID]scim.Provider)
	for _, c := range s.cfg.Console.OIDC {
		provider := scim.Provider{Issuer: c.Issuer, ExternalIDIsSubject: c.SCIMExternalIDIsSubject}
		if c.SCIMTokenFile != "" {
			provider.Token = func() (string, error) {
				words, err := datadir.ReadWords(s.cfg.Path(c.SCIMTokenFile))
				if err != nil {
					return "", err
				}
				return words[0], nil
			}
		}
		providers[c.Tenant] = provider
	}
	cfg := s.approvalConfig()
	cfg.Reads = statusReads{snapshots{s}}
	reader := approvalapi.New(cfg)
	read := func(ctx context.Context, tenant nhi.ID, fn func(scim.State) error) error {
		return reader.Current(ctx, tenant, func(state *approvalapi.State) error {
			return fn(scim.State{
				View: state.View, Addendum: state.Addendum,
				Contact: func(id nhi.ID) (name, email string) {
					person, _ := state.Approver(id)
					return person.GetName(), person.GetEmail()
				},
				FirstEmail: func(id nhi.ID) string { return state.Personal(id).SignInEmail },
				Renamed:    func(from uint64) ([]nhi.ID, error) { return renamedSince(s.ledger, state.Tenant().Slot, from) },
			})
		})
	}
	return scim.New(scim.Config{Origin: s.consoleOrigin(), Providers: providers, Read: read, Access: access, Logger: s.log})
}

func mountSCIM(mux *http.ServeMux, directory *scim.Server) { mux.Handle(scim.Prefix, directory) }

// renamedSince implements scim.State.Renamed.
func renamedSince(log *ledger.Log, slot uint32, from uint64) (ids []nhi.ID, err error) {
	snap, err := log.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for _, name := range []string{registry.KindRegister, kind.SetApprover, accesskind.Person, accesskind.Profile} {
		for e, err := range logquery.Events(snap, slot, ledger.Query{Kind: name, FromIndex: from}) {
			if err != nil {
				return nil, err
			}
			var body struct {
				ID nhi.ID `cbor:"1,keyasint"` // in all these kinds
			}
			if ev, err := nhi.DecodeEvent(e.Payload); err == nil && cbor.Unmarshal(ev.Body, &body) == nil {
				ids = append(ids, body.ID)
			}
		}
	}
	return ids, nil
}
