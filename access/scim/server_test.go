package scim

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/nhi"
)

func TestRequestsOutlastAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for outage, want := range map[time.Duration]string{10 * time.Second: "", time.Minute: "send it again"} {
			end := time.Now().Add(outage)
			x := &tenant{Config: &Config{Logger: slog.New(slog.DiscardHandler), Read: func(context.Context, nhi.ID, func(State) error) error {
				if time.Now().Before(end) {
					return errors.New("no leader at 127.0.0.1:7401")
				}
				return nil
			}}}
			err := x.commit(t.Context(), nil)
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("outage of %s: got %v, want %q", outage, err, want)
			}
		}
	})
}
