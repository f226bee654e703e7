package doctor

import (
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestOnlyAbandonedReservationsWarn(t *testing.T) {
	held := Reservations{List: []*cretov1.HeldReservation{{ExpiresNs: int64(time.Hour)}, {ExpiresNs: int64(3 * time.Hour)}}}
	var recent, late Report
	recent.checkReservations(held, int64(time.Hour+time.Minute))
	late.checkReservations(held, int64(2*time.Hour))
	if f := recent.Findings; len(f) > 0 {
		t.Errorf("got %+v a minute after the expiry, want no warning", f)
	}
	if f := late.Findings[0]; f.Level != Warning || !strings.Contains(f.Message, "units: 1;") || !strings.Contains(f.Fix, "creto quota release") {
		t.Errorf("got %+v, want a warning about one reservation", f)
	}
}
