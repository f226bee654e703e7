package rest

import "net/http"

// openMeter serves POST /openmeter/api/v1/events. It returns 204 if every event counts, now or from
// an earlier request. Otherwise it returns a problem with one result per event.
func (h *handler) openMeter(w http.ResponseWriter, r *http.Request) {
	out, err := h.recordEvents(w, r)
	switch {
	case err != nil:
		refusalOf(err).write(w)
	case out.problem != nil:
		out.problem.writeAs(w, out)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}
