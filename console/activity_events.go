package console

import (
	"errors"
	"net/http"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/timeline"
)

// eventsCSV exports every event that the filters select.
func (c *Console) eventsCSV(r *request) error {
	if !r.Form.Has("housekeeping") { // an export is complete unless its URL says otherwise
		r.Form.Set("housekeeping", "on")
	}
	rows, complete, err := report.NewReader(c.cfg.Conn, r.Tenant).ExportEvents(r.Context(), r.Form, maxExportedActions)
	if input, ok := errors.AsType[report.InputError](err); ok {
		return failure(http.StatusBadRequest, "%s", input)
	} else if err != nil {
		return err
	}
	if !complete {
		return failure(http.StatusBadRequest, "The search covers more than %d events. Narrow it, or use creto event list.", maxExportedActions)
	}
	return r.writeCSV("events", timeline.CSVHeader, rows)
}
