//go:build linux

package company

import (
	"net/http"
	"strings"
	"testing"
)

// leakedReservation: a job reserves most of a quota and crashes. The next job's refusal names the
// commands with which an admin, who has only a login and a passkey, frees the units. The first job's
// late settlement counts once.
func leakedReservation(t *testing.T, c *company) {
	admin := c.admin
	admin.loginAs(t, "tenant-admin")
	admin.change(t, "quota set engineering transcodes 10000 --period total")
	admin.change(t, "identity create --type service --name transcoder --out transcoder.key --plain")
	admin.change(t, "token create --agent transcoder --account engineering --kind quota.reserve --kind quota.close --out transcoder-token")

	job := modelClient{transport: c.transport, url: c.url + "/v1/tenants/-", key: strings.TrimSpace(readFile(t, admin.path("transcoder-token")))}
	reserve := func(key, amount string) reply {
		return job.post(t, "/reservations", object{"idempotency_key": key, "meter": "transcodes", "amount": amount})
	}
	settle := func(r reply, amount string) reply {
		return job.post(t, "/reservations/"+find(t, r.body, `"reservation_id": *"(\d+)"`)+"/settle", object{"amount": amount})
	}
	leaked := reserve("crashes", "9000")
	reserve("blocked", "2000").want(t, http.StatusForbidden, "creto quota reservations")

	id := find(t, admin.creto(t, "quota", "reservations"), `(?m)^(\d+) +transcoder +engineering +transcodes +9,?000 `)
	admin.change(t, "quota release "+id)
	settle(reserve("next", "2000"), "2000").want(t, http.StatusOK)

	settle(leaked, "100").want(t, http.StatusOK)
	settle(leaked, "100").want(t, http.StatusOK)
	wantText(t, admin.creto(t, "quota", "get", "engineering", "--meter", "transcodes", "-q"), "7900")
	admin.creto(t, "logout")
}
