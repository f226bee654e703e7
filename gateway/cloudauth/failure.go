package cloudauth

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"syscall"

	"github.com/creto-systems/creto/internal/cloudcreds"
	"github.com/creto-systems/creto/internal/outproxy"
)

const causeTimeout = "the token service did not answer in time"

// failure is an error with a cause that contains no secret, account or file name, and no address
// except the proxy's.
type failure struct {
	cause string
	err   error
}

func (f *failure) Error() string {
	return f.cause + ": " + cloudcreds.Redact(f.err.Error())
}

func (f *failure) Unwrap() error { return f.err }

// Cause describes an error of [Source.Get] in words that the gateway's callers may see.
func Cause(err error) string {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.cause
	}
	return "the request ended before credentials were available"
}

// explain finds the cause of a vendor's error. status is that of the token service's last response,
// or 0; connErr is the error of the last request that got none.
func explain(vendor string, err error, status int, connErr error) error {
	if _, ok := errors.AsType[*failure](err); ok {
		return err
	}
	cause := "no usable " + vendor + " credentials were found"
	timeout, _ := errors.AsType[interface {
		error
		Timeout() bool
	}](connErr)
	switch text := err.Error(); {
	case errors.Is(connErr, cloudcreds.ErrClearText):
		cause = "the address of the " + vendor + " token service is not https"
	case errors.Is(err, context.DeadlineExceeded) || timeout != nil && timeout.Timeout():
		cause = causeTimeout
	case connErr != nil:
		cause = "the " + vendor + " token service cannot be reached"
	case status >= http.StatusInternalServerError || status == http.StatusTooManyRequests:
		cause = fmt.Sprintf("the %s token service is unavailable (status %d)", vendor, status)
	case status >= http.StatusBadRequest:
		cause = fmt.Sprintf("the %s token service refused the gateway's identity (status %d)", vendor, status)
	// Some libraries do not wrap their errors.
	case errors.Is(err, fs.ErrNotExist) || strings.Contains(text, syscall.ENOENT.Error()) || strings.Contains(text, "failed to open credential file") ||
		errors.Is(err, fs.ErrPermission) || strings.Contains(text, syscall.EACCES.Error()):
		cause = "a file with the gateway's " + vendor + " identity cannot be read"
	case status != 0:
		cause = "the response of the " + vendor + " token service has no usable credentials"
	}
	if proxy, ok := errors.AsType[*outproxy.Error](errors.Join(connErr, err)); ok {
		cause += " " + proxy.Route
	}
	return &failure{cause, err}
}
