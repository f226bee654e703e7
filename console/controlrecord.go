package console

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/continuity"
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
	held, err := uploadedCheckpoint(r)
	if err != nil {
		return err
	}
	reader := report.NewReader(c.cfg.Conn, r.Tenant)
	record, err := reader.ControlRecord(r.Context(), r.Form, now)
	if err == nil && held != nil {
		err = reader.AddContinuity(r.Context(), record, held)
	}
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

// uploadedCheckpoint returns the checkpoint that a POST request must have, and nil for other requests.
func uploadedCheckpoint(r *request) (*continuity.Checkpoint, error) {
	if r.Method != http.MethodPost {
		return nil, nil
	}
	var file []byte
	upload, _, err := r.FormFile("checkpoint") // maxBody keeps it in memory
	if err == nil {
		defer upload.Close()
		file, err = io.ReadAll(upload)
	}
	if e, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, failure(http.StatusRequestEntityTooLarge, "The file is larger than %d KiB. Choose only the mail's attachment.", e.Limit>>10)
	} else if err != nil {
		return nil, failure(http.StatusBadRequest, "Choose the file with your checkpoint.")
	}
	held, err := continuity.ParseCheckpoint(file)
	if err != nil {
		return nil, failure(http.StatusBadRequest, "The checkpoint cannot be read: %v. To get a readable file, %s.", err, continuity.SaveHint)
	}
	return held, nil
}

// serveRecordStyle serves the report's style sheet, because the console allows no inline styles.
func serveRecordStyle(r *request) error {
	http.ServeContent(r.w, r.Request, "record.css", time.Time{}, strings.NewReader(controls.Style))
	return nil
}
