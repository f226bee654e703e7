package ledger

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Each hold that release 0.7 could place keeps its "by", also if its event cannot be read.
func TestHoldViewNamesWhoPlacedIt(t *testing.T) {
	ada := nhi.ID{1}
	for _, c := range []struct {
		system, known bool
		admin         nhi.ID
		json, table   string
	}{
		{system: true, known: true, json: `"by":"admins"}`, table: "by the admins  case"},
		{known: true, json: `"by":"authority"}`, table: "by the authority  case"},
		{json: `"by":"authority","by_unverified":true}`, table: "by the authority or a tenant admin  case"},
		{known: true, admin: ada, json: `"by":"tenant-admin","admin_id":"` + ada.String() + `"}`, table: "by " + ada.String() + "  case"},
	} {
		v := holdViewOf(&cretov1.LegalHold{System: c.system, Reason: "case"}, c.admin, c.known)
		if got, err := json.Marshal(v); err != nil || !strings.HasSuffix(string(got), c.json) {
			t.Errorf("got %s and %v, want the end %s", got, err, c.json)
		}
		if got := v.String(); !strings.HasSuffix(got, c.table) {
			t.Errorf("got %q, want the end %q", got, c.table)
		}
	}
}
