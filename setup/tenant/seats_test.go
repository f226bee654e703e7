package tenant

import (
	"net/http"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// A team always has a budget or own_login, so an interrupted run leaves none without a limit.
func TestTeamMovesToSeatsAndBack(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	describe := func(keys string) { r.describe("ada", "{name: eng, group: engineering, supervision: record, "+keys+"}") }
	describe("budget: 50USD/month")
	r.apply("create the tenant")

	describe("own_login: true")
	r.apply("set the supervision of eng: record, approved by group engineering, with its own logins", "remove the budget of eng")
	r.apply()
	r.person("bob", "engineering").login(http.StatusOK)

	describe("budget: 60USD/month")
	r.apply("create quota eng", "set the supervision of eng")
	r.apply()
}
