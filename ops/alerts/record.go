package alerts

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// keepEnded is how long an ended failure is remembered, so that a node that was down meanwhile
	// does not announce its end again.
	keepEnded    = 30 * 24 * time.Hour
	maxFileBytes = 4 << 20
)

// record is the last message about each failure, by key. Its entries are immutable.
type record map[string]*cretov1.Alert

// merge keeps the later message about each failure, and reports whether the record changed.
func (r record) merge(alerts []*cretov1.Alert, now time.Time) (changed bool) {
	forgotten := func(_ string, a *cretov1.Alert) bool {
		return a.GetEnded() && now.Sub(time.Unix(0, a.GetSentNs())) > keepEnded
	}
	for _, a := range alerts {
		if old := r[a.GetKey()]; a.GetSentNs() > old.GetSentNs() && (old != nil || !forgotten("", a)) {
			r[a.GetKey()], changed = a, true
		}
	}
	maps.DeleteFunc(r, forgotten)
	return changed
}

// open reports whether the admins think that a failure lasts.
func (r record) open(key string) bool { return r[key] != nil && !r[key].GetEnded() }

func (r record) list() (alerts []*cretov1.Alert) {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		alerts = append(alerts, r[key])
	}
	return alerts
}

func (r record) load(path string, now time.Time) error {
	data, err := boundedfile.Read(path, maxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var saved cretov1.AlertStatus
	if err := proto.Unmarshal(data, &saved); err != nil {
		return err
	}
	r.merge(saved.GetAlerts(), now)
	return nil
}

func (r record) save(path string) error {
	data, err := proto.Marshal(&cretov1.AlertStatus{Alerts: r.list()})
	if err != nil {
		return err
	}
	return durable.Replace(path, data, 0o600)
}
