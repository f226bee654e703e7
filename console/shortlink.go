package console

import (
	"errors"
	"strconv"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// openShortLink redirects from an approvalapi.ShortPath to the request's page.
func (c *Console) openShortLink(r *request) error {
	link := r.PathValue("link")
	id, err := strconv.ParseUint(link[min(len(link), approvalapi.ShortTenant):], 10, 63)
	if err != nil {
		return errNotFound
	}
	matches := func(tenant nhi.ID) bool { return approvalapi.ShortPath(tenant, id) == "r/"+link }
	if err = c.authenticate(r); err == nil && matches(r.Tenant) {
		return r.redirect(RequestPath(r.Tenant, id))
	} else if err == nil {
		return errNotFound
	}
	for tenant := range c.cfg.Providers { // the full path selects the provider on the sign-in page
		if errors.Is(err, errSignedOut) && matches(tenant) {
			return r.redirect(RequestPath(tenant, id))
		}
	}
	return err
}
