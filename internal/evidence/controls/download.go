//go:build !js

package controls

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/evidence/container"
	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/nhi"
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

// Download writes a record file. It does not verify it.
func Download(ctx context.Context, conn grpc.ClientConnInterface, r Request, w io.Writer) error {
	service := cretov1.NewControlServiceClient(conn)
	stated, err := service.StateControlRecord(ctx, &cretov1.StateControlRecordRequest{Tenant: r.Tenant[:], ToTimeNs: r.To})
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
	if _, err := w.Write(control.AppendFrame([]byte(control.Magic), h)); err != nil {
		return err
	}
	req := &cretov1.ReadControlRecordRequest{
		Tenant: r.Tenant[:], StatementIndex: stated.GetIndex(), FromTimeNs: h.From, ToTimeNs: h.To,
		WithoutNames: r.WithoutNames, WithoutArguments: r.WithoutArguments,
	}
	for {
		page, err := service.ReadControlRecord(ctx, req)
		if err != nil {
			return err
		}
		if _, err := w.Write(page.GetFrames()); err != nil {
			return err
		}
		if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
			return nil
		}
	}
}
