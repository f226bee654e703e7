package console

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxDevIdentities is how many identities the sign-in page searches for humans.
const maxDevIdentities = 10_000

// Dev lets anybody on this machine sign in as a human of one tenant, without authentication. The
// ledger refuses such a session unless it is a test ledger.
type Dev struct {
	Tenant nhi.ID
	// BeforeSignIn runs before a session starts.
	BeforeSignIn func(ctx context.Context, human nhi.ID, name string) error
	// InferenceURL returns the URL of the cluster's own gateway, or "". It can be nil.
	InferenceURL func() string
}

type devHuman struct {
	ID   nhi.ID
	Name string
}

func hostOf(req *http.Request) string {
	if host, _, err := net.SplitHostPort(req.Host); err == nil {
		return host
	}
	return req.Host
}

// foreignHost reports whether a development console was addressed by a name other than this
// machine's. A website could otherwise sign in through DNS rebinding.
func (c *Console) foreignHost(req *http.Request) bool {
	host := hostOf(req)
	return c.cfg.Dev != nil && !loopback.IsHost(host)
}

// devHumans returns the active humans, sorted by name.
func (c *Console) devHumans(r *request) (humans []devHuman, err error) {
	err = c.cfg.Approvals.Current(r.Context(), c.cfg.Dev.Tenant, func(state *approvalapi.State) error {
		for _, who := range registry.ListIdentities(ledger.RegistryView(state.View), nhi.ID{}, maxDevIdentities, state.NextIndex()) {
			if who.Type == registry.Human && people.Active(state.View, who.ID) {
				humans = append(humans, devHuman{who.ID, identityName(state, who.ID)})
			}
		}
		return nil
	})
	slices.SortFunc(humans, func(a, b devHuman) int { return cmp.Compare(a.Name, b.Name) })
	return humans, err
}

func (c *Console) signInDev(r *request) error {
	dev := c.cfg.Dev
	if dev == nil {
		return failure(http.StatusForbidden, "Only creto dev allows signing in without authentication.")
	}
	if err := r.parseForm(); err != nil {
		return err
	}
	humans, err := c.devHumans(r)
	if err != nil {
		return err
	}
	chosen := r.PostForm.Get("human")
	i := slices.IndexFunc(humans, func(h devHuman) bool { return h.ID.String() == chosen || h.Name == chosen })
	if i < 0 {
		return failure(http.StatusForbidden, "This person is suspended, revoked or not registered.")
	}
	if err := dev.BeforeSignIn(r.Context(), humans[i].ID, humans[i].Name); err != nil {
		return err
	}
	return c.startSession(r, dev.Tenant, kind.SessionBody{Human: humans[i].ID, Method: kind.SignInDev}, r.PostForm.Get("next"))
}
