//go:build !js

package controls

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrPeriod means that a period is empty, or has not begun.
var ErrPeriod = errors.New("the period must start before its end, and before now")

// Request selects a record.
type Request struct {
	Tenant   nhi.ID
	From, To int64 // ns; a To of 0, or in the future, means now

	WithoutNames, WithoutArguments bool
}

// Output receives a record file. Its first line changes once the record has a masked copy.
type Output interface {
	io.Writer
	io.WriterAt
}

// Download writes a record file. It does not verify it.
func Download(ctx context.Context, conn grpc.ClientConnInterface, r Request, w Output) error {
	service := cretov1.NewControlServiceClient(conn)
	stated, err := service.StateControlRecord(ctx, &cretov1.StateControlRecordRequest{Tenant: r.Tenant[:], FromTimeNs: r.From, ToTimeNs: r.To, MaxVersion: uint32(control.V2)})
	if err != nil {
		return err
	}
	h := &control.Header{From: r.From, To: stated.GetTimeNs(), Statement: stated.GetStatement()}
	if r.To != 0 {
		h.To = min(h.To, r.To)
	}
	if h.From < 0 || h.From >= h.To {
		return ErrPeriod
	}
	if h.Proof, err = (container.Fetcher{Conn: conn, Tenant: r.Tenant}).Proof(ctx, stated.GetIndex()); err != nil {
		return fmt.Errorf("prove the statement: %w", err)
	}
	if _, err := w.Write(control.AppendFrame([]byte(control.Version(stated.GetVersion()).Magic()), h)); err != nil {
		return err
	}
	req := &cretov1.ReadControlRecordRequest{
		Tenant: r.Tenant[:], StatementIndex: stated.GetIndex(), FromTimeNs: h.From, ToTimeNs: h.To,
		WithoutNames: r.WithoutNames, WithoutArguments: r.WithoutArguments, WithMasked: true,
	}
	named := make(map[nhi.ID]bool)
	for {
		page, err := service.ReadControlRecord(ctx, req)
		if err != nil {
			return err
		}
		if err := writePage(w, page.GetFrames(), named); err != nil {
			return err
		}
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			return nil
		}
	}
}

// writePage leaves out the names that an earlier page had, because one may have changed since.
func writePage(w Output, frames []byte, named map[nhi.ID]bool) error {
	var kept []byte
	for r := bytes.NewReader(frames); r.Len() > 0; {
		start := len(frames) - r.Len()
		frame, err := control.ReadFrame(r)
		if err != nil {
			return err
		}
		if name, ok := frame.(*control.Name); ok {
			if named[name.ID] {
				continue
			}
			named[name.ID] = true
		}
		if e, ok := frame.(*control.Entry); ok && e.Masked != nil {
			if _, err := w.WriteAt([]byte(control.MagicV3), 0); err != nil {
				return err
			}
		}
		kept = append(kept, frames[start:len(frames)-r.Len()]...)
	}
	_, err := w.Write(kept)
	return err
}
