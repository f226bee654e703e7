package httpdrain

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

const streamTime = time.Minute

// serve starts a server of streams. get sends a request, on the same connection if it can.
func serve(t *testing.T, d *Drain) (closeServer func(context.Context), get func() (*http.Response, error)) {
	l := bufconn.Listen(1 << 10)
	stream := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush()
		time.Sleep(streamTime)
		_, _ = io.WriteString(w, "done")
	})
	server := &http.Server{Handler: d.Handler(stream, func(*http.Request) bool { return true })}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	client := &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return l.DialContext(ctx) },
	}}
	return func(ctx context.Context) { d.Close(ctx, server, l) },
		func() (*http.Response, error) { return client.Post("http://node/", "", nil) }
}

func wantWhole(t *testing.T, resp *http.Response, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); string(body) != "done" || err != nil {
		t.Fatalf("got %q and %v, want the whole stream", body, err)
	}
}

func TestReusedConnectionServesOneMoreCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d Drain
		closeServer, get := serve(t, &d)
		resp, err := get()
		start, took := time.Now(), make(chan time.Duration)
		go func() {
			closeServer(t.Context())
			took <- time.Since(start)
		}()
		wantWhole(t, resp, err)
		synctest.Wait()
		resp, err = get()
		wantWhole(t, resp, err)
		if !resp.Close {
			t.Error("the response during the drain keeps its connection")
		}
		if _, err := get(); err == nil {
			t.Error("the server accepted a new connection")
		}
		if got := <-took; got < 2*streamTime || got > 2*streamTime+2*quietTime {
			t.Errorf("the drain took %v, want just over two streams", got)
		}
	})
}

func TestCloseLeavesALongerCallRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d Drain
		closeServer, get := serve(t, &d)
		resp, err := get()
		ctx, cancel := context.WithTimeout(t.Context(), streamTime/2)
		defer cancel()
		closeServer(ctx)
		if got := d.Running(); got != 1 {
			t.Errorf("got %d running calls, want 1", got)
		}
		wantWhole(t, resp, err)
	})
}
