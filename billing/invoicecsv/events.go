package invoicecsv

import (
	"encoding/csv"
	"encoding/hex"
	"encoding/json"
	"io"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
)

// EventWriter writes one row per billed event and meter.
type EventWriter struct{ w *csv.Writer }

// NewEventWriter starts a table. The caller must call Flush.
func NewEventWriter(w io.Writer) *EventWriter {
	out := csv.NewWriter(w)
	_ = out.Write([]string{"used", "committed", "id", "account", "meter", "quantity", "dimensions", "restated"}) // Flush reports it
	return &EventWriter{out}
}

// Write adds a row. line names the restated time that the event belongs to, if any.
func (w *EventWriter) Write(line string, e invoice.BilledEvent) error {
	dims := make(map[string]string)
	for _, d := range e.Dims {
		dims[d.Name] = d.Value
	}
	encoded, err := json.Marshal(dims)
	if err != nil {
		return err
	}
	return w.w.Write([]string{
		e.Used.Format(time.RFC3339Nano), e.Committed.Format(time.RFC3339Nano), hex.EncodeToString(e.ID[:]),
		e.Account.String(), text(e.Meter), e.Quantity.String(), string(encoded), text(line),
	})
}

// Flush writes the buffered rows.
func (w *EventWriter) Flush() error {
	w.w.Flush()
	return w.w.Error()
}
