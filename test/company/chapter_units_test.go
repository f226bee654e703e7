//go:build linux

package company

import (
	"net/http"
	"strings"
	"testing"
)

const renderingPrices = `id: rendering
currency: USD
effective: 2026-01-01
charges:
  - {id: rendering, meter: render_hours, unit: h, tiers: [{price: 2}]}
`

// amountsWithUnits: a render farm reports hours with two decimal places. A bare 150 can be 150 or 1.5
// hours, so it is refused. With units, 4 hours cost 8 USD. The admin and Renata from finance have only
// their logins and passkeys.
func amountsWithUnits(t *testing.T, c *company) {
	admin, finance := c.admin, c.hireInto(t, "renata", "fin")
	admin.loginAs(t, "tenant-admin")
	admin.change(t, "meter define render_hours --unit h --scale 2")
	publishSellingPrices(t, c, finance, "rendering", renderingPrices)
	admin.change(t, "identity create --type service --name renderer --out renderer.key --plain")
	admin.change(t, "token create --agent renderer --account engineering --out renderer-token")
	admin.creto(t, "logout")

	farm := modelClient{transport: c.transport, url: c.url + "/v1", key: strings.TrimSpace(readFile(t, admin.path("renderer-token")))}
	report := func(id, field string, value any, status int, text string) {
		t.Helper()
		usage := object{"id": id, "quantities": []object{{"meter": "render_hours", field: value}}}
		farm.post(t, "/tenants/-/usage", object{"usage": []object{usage}}).want(t, status, text)
	}
	report("a", "n", 150, http.StatusBadRequest, "write 150h, or 1.5h")
	report("a", "amount", "150", http.StatusBadRequest, "write 150h, or 1.5h")
	report("a", "amount", "1.5h", http.StatusOK, "accepted")
	report("b", "amount", "2.5h", http.StatusOK, "accepted")

	finance.login(t)
	find(t, finance.creto(t, "usage", "query", "--meter", "render_hours"), `render_hours +4 h `)
	find(t, finance.creto(t, "usage", "cost", "--book", "rendering"), `(?m)^8\.00 USD$`)
}
