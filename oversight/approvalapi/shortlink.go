package approvalapi

import (
	"strconv"

	"github.com/creto-systems/creto/nhi"
)

// ShortPath returns a request's short link, relative to the console's address. It has the start of the
// tenant's ID, so that it never opens the request with that number in another tenant.
func ShortPath(tenant nhi.ID, request uint64) string {
	return "r/" + tenant.String()[:ShortTenant] + strconv.FormatUint(request, 10)
}

// ShortTenant is how many characters of the tenant's ID a short link has.
const ShortTenant = 5
