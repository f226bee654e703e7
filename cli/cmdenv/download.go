package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/textfile"
)

const (
	downloadTimeout = time.Minute
	maxRedirects    = 5
)

var urlScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+]+://`)

// IsURL reports whether an argument is a URL and not a file's path.
func IsURL(source string) bool { return urlScheme.MatchString(source) }

// SourceName returns what messages call a file or URL. It leaves out a URL's credentials and query.
func SourceName(source string) string {
	if !IsURL(source) {
		return InputName(source)
	}
	u, err := url.Parse(source)
	if err != nil {
		return "the URL"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// ReadSource is ReadText that also downloads an https URL, or an http URL on loopback.
func ReadSource(ctx context.Context, env *Env, source string, max int64) ([]byte, error) {
	if !IsURL(source) {
		return env.ReadText(source, max)
	}
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	text, err := download(ctx, source, max)
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err // e repeats the whole URL
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("timed out after %s", downloadTimeout)
	}
	if err != nil {
		return nil, fmt.Errorf("download %s: %w", SourceName(source), err)
	}
	return text, nil
}

func download(ctx context.Context, source string, max int64) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, source, nil)
	if err != nil {
		return nil, err
	}
	if err := checkDownloadURL(req.URL, nil); err != nil {
		return nil, err
	}
	client := &http.Client{Transport: outproxy.Default(), CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects {
			return fmt.Errorf("more than %d redirects", maxRedirects)
		}
		if err := checkDownloadURL(next.URL, via[len(via)-1].URL); err != nil {
			return fmt.Errorf("redirect to %s: %w", SourceName(next.URL.String()), err)
		}
		return nil
	}}
	defer client.CloseIdleConnections()
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server answered %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	text, err := textfile.ReadAll("the response", resp.Body, max)
	if err == nil && strings.HasPrefix(http.DetectContentType(text), "text/html") {
		return nil, errors.New("the response is a web page; use the URL of the raw file")
	}
	return text, err
}

// checkDownloadURL refuses a URL whose content could be changed in transit. from is the URL that
// redirected to it, or nil.
func checkDownloadURL(u, from *url.URL) error {
	if u.Scheme == "https" || u.Scheme == "http" && loopback.IsHost(u.Hostname()) && (from == nil || from.Scheme == "http") {
		return nil
	}
	return errors.New("the URL must start with https://; http:// is allowed only for loopback addresses")
}
