package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"time"

	"github.com/transparency-dev/tessera"
	antispam "github.com/transparency-dev/tessera/storage/posix/antispam"
)

// tesseraHTTP adds entries to a Tessera log over HTTPS, with its persistent deduplication. A request has
// o.batch entries.
func tesseraHTTP(ctx context.Context, o options) (result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	underWay := uint(o.callers * o.batch)
	// The default pushes back at 2,048 entries that its index lacks. Its memory covers all of these.
	index, err := antispam.NewAntispam(ctx, filepath.Join(o.dir, ".state", "antispam"), antispam.AntispamOpts{PushbackThreshold: tessera.DefaultAntispamInMemorySize / 4})
	if err != nil {
		return result{}, err
	}
	// Half of the callers fill a batch, so that none waits for its timer.
	opts := tessera.NewAppendOptions().WithBatching(max(underWay/2, 1), 5*time.Millisecond).WithPushback(4*underWay).
		WithAntispam(tessera.DefaultAntispamInMemorySize, index)
	appender, shutdown, err := openTessera(ctx, o.dir, opts)
	if err != nil {
		return result{}, err
	}
	server := httptest.NewTLSServer(addHandler{appender, o.small})
	defer server.Close()
	server.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = o.callers

	first := entry(o.small)
	want, err := post(ctx, server, first)
	if err != nil {
		return result{}, err
	}
	r := result{
		Name: "Tessera over HTTPS, deduplicated, one node", Unit: "entries/s",
		Note: fmt.Sprintf("%d callers, %d entries of %d bytes per request", o.callers, o.batch, o.small),
	}
	err = r.drive(ctx, o.time, o.callers, o.batch, func(ctx context.Context, _, _ int) error {
		_, err := post(ctx, server, entry(o.small*o.batch))
		return err
	})
	if err != nil {
		return result{}, err
	}
	if got, err := post(ctx, server, first); got != want {
		return result{}, errors.Join(fmt.Errorf("a repeated entry got the index %q, want %q", got, want), err)
	}
	return r, shutdown(ctx)
}

// addHandler adds the entries in a request's body, which have one size, and answers with their indexes.
type addHandler struct {
	*tessera.Appender
	size int
}

func (h addHandler) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	var waiting []tessera.IndexFuture
	for data := range slices.Chunk(body, h.size) {
		waiting = append(waiting, h.Add(req.Context(), tessera.NewEntry(data)))
	}
	var answer []byte
	for _, wait := range waiting {
		index, failure := wait()
		answer, err = fmt.Appendln(answer, index.Index), errors.Join(err, failure)
	}
	switch {
	case errors.Is(err, tessera.ErrPushback):
		w.WriteHeader(http.StatusTooManyRequests)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		_, _ = w.Write(answer) // the caller notices a failure
	}
}

// post repeats a request until the log stops pushing back.
func post(ctx context.Context, server *httptest.Server, body []byte) (indexes string, _ error) {
	for ; ; time.Sleep(5 * time.Millisecond) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, bytes.NewReader(body))
		if err != nil {
			return "", err
		}
		resp, err := server.Client().Do(req)
		if err != nil {
			return "", err
		}
		answer, err := io.ReadAll(resp.Body)
		switch err = errors.Join(err, resp.Body.Close()); {
		case err != nil || resp.StatusCode == http.StatusOK:
			return string(answer), err
		case resp.StatusCode != http.StatusTooManyRequests:
			return "", fmt.Errorf("add: %s: %s", resp.Status, answer)
		}
	}
}
