//go:build !js

package evidence

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// HeaderError reports a file that does not start with the header of a completeness file.
type HeaderError struct {
	Path string
	Err  error
}

func (e *HeaderError) Error() string { return fmt.Sprintf("read log %s: %v", e.Path, e.Err) }
func (e *HeaderError) Unwrap() error { return e.Err }

// FutureError reports an export whose period has not ended, so no checkpoint can prove it complete.
type FutureError struct{ To, LedgerTime time.Time }

func (e *FutureError) Error() string {
	return fmt.Sprintf("the end of the period is in the future: %s, and the ledger's time is %s",
		e.To.UTC().Format(time.RFC3339), e.LedgerTime.UTC().Format(time.RFC3339))
}

// Export describes a downloaded completeness file.
type Export struct {
	Bytes  int64
	Header *verify.CompletenessHeader
}

// ReadHeader returns the header of a completeness file without verifying the file.
func ReadHeader(path string) (*verify.CompletenessHeader, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	defer f.Close()
	h, err := verify.ReadCompletenessHeader(bufio.NewReader(f))
	if err != nil {
		return nil, &HeaderError{Path: path, Err: err}
	}
	return h, nil
}

// LedgerTime returns the time of the ledger's last stamp. That of a test ledger can be far ahead of this machine's.
func LedgerTime(ctx context.Context, cl *creto.Client) (time.Time, error) {
	r, err := cretov1.NewLedgerServiceClient(cl).GetTrust(ctx, &cretov1.GetTrustRequest{}) // needs no role
	return time.Unix(0, r.GetRead().GetTimeNs()), err
}

// FetchExport downloads a completeness file to a new file. Progress counts leaves and may be nil.
func FetchExport(ctx context.Context, cl *creto.Client, req *cretov1.ExportRequest, path string, progress Progress) (Export, error) {
	if to := time.Unix(0, req.GetToTimeNs()); to.After(time.Now()) {
		now, err := LedgerTime(ctx, cl)
		if err != nil {
			return Export{}, err
		}
		if to.After(now) {
			return Export{}, &FutureError{To: to, LedgerTime: now}
		}
	}
	n, err := Download(ctx, path, func(ctx context.Context) (io.Reader, error) { return cl.Export(ctx, req, progress) })
	if err != nil {
		return Export{}, err
	}
	h, err := ReadHeader(path)
	return Export{Bytes: n, Header: h}, err
}

// Download writes a stream to a new file and returns its size. It removes the file on failure.
func Download(ctx context.Context, path string, open func(context.Context) (io.Reader, error)) (n int64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, err := open(ctx)
	if err != nil {
		return 0, err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, fmt.Errorf("write export: %w", err)
	}
	defer func() {
		err = errors.Join(err, f.Close())
		if err != nil {
			err = errors.Join(err, os.Remove(path))
		}
	}()
	w := bufio.NewWriterSize(f, 1<<20)
	if n, err = io.Copy(w, in); err != nil {
		return 0, err
	}
	if err := errors.Join(w.Flush(), f.Sync()); err != nil {
		return 0, fmt.Errorf("write export: %w", err)
	}
	return n, nil
}
