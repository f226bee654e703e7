package console

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/controls"
)

// recordPages serves the control record.
type recordPages struct{ *Console }

func (c recordPages) show(r *request) error {
	return renderReport(c.Console, r, "record", page{Title: "Control record", Section: "record"}, func(reader *report.Reader) (*report.ControlRecord, error) {
		return reader.ControlRecord(r.Context(), r.Form, time.Unix(0, r.Now))
	})
}

func (c recordPages) download(r *request) error {
	now := time.Unix(0, r.Now).UTC()
	record, err := report.NewReader(c.cfg.Conn, r.Tenant).ControlRecord(r.Context(), r.Form, now)
	if input, ok := errors.AsType[report.InputError](err); ok {
		return failure(http.StatusBadRequest, "%s", input)
	} else if err != nil {
		return err
	}
	file, err := record.Zip(now)
	if err != nil {
		return err
	}
	return download(r, record.Name()+".zip", "application/zip", file)
}

// serveRecordStyle serves the report's style sheet, because the console allows no inline styles.
func serveRecordStyle(r *request) error {
	http.ServeContent(r.w, r.Request, "record.css", time.Time{}, strings.NewReader(controls.Style))
	return nil
}
