package rest

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// follower answers streams as a node would: one message for each leaf from the index on, then what end says, if anything.
type follower struct {
	cretov1.UnimplementedWatchServiceServer
	token string
	upTo  uint64 // leaves there are
	end   error  // nil: the stream goes on
}

func (f *follower) Watch(req *cretov1.WatchRequest, stream grpc.ServerStreamingServer[cretov1.WatchResponse]) error {
	md, _ := metadata.FromIncomingContext(stream.Context())
	if got := md.Get("authorization"); len(got) != 1 || got[0] != "Bearer "+f.token {
		return status.Error(codes.NotFound, "not found")
	}
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	if req.FromIndex == nil {
		if err := stream.Send(&cretov1.WatchResponse{Index: f.upTo}); err != nil {
			return err
		}
	} else {
		for i := req.GetFromIndex(); i <= f.upTo; i++ {
			if err := stream.Send(&cretov1.WatchResponse{Index: i, Kind: "usage", Used: []*cretov1.Quantity{{Meter: "tok", N: i}}}); err != nil {
				return err
			}
		}
	}
	if f.end != nil {
		return f.end
	}
	<-stream.Context().Done()
	return stream.Context().Err()
}

// serveWatch serves the paths before a node that answers so, with the bounds of time that a listener has.
func serveWatch(t *testing.T, f *follower) (url string) {
	t.Helper()
	l := bufconn.Listen(1 << 20)
	g := grpc.NewServer()
	cretov1.RegisterWatchServiceServer(g, f)
	served := make(chan error, 1)
	go func() { served <- g.Serve(l) }()
	conn, err := grpc.NewClient("passthrough:///test", grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	h, err := New(t.Context(), Config{Conn: conn})
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(h)
	s.Config.ReadTimeout, s.Config.WriteTimeout = 2*time.Second, 2*time.Second
	s.Start()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
		g.Stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return s.URL
}

func watchToken(t *testing.T, tenant nhi.ID) string {
	t.Helper()
	token, err := registry.NewToken(strings.NewReader(strings.Repeat("x", 64)), tenant)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// A stream says its position with each message, goes on behind the last that came, outlasts the listener's bounds, and says why it ends.
func TestServerSentEvents(t *testing.T) {
	tenant := nhi.ID{1}
	f := &follower{token: watchToken(t, tenant), upTo: 7}
	path := "/v1/tenants/" + tenant.String() + "/watch"
	url := serveWatch(t, f) + path
	ask := func(url string, headers ...string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Accept", eventStream)
		for i := 0; i < len(headers); i += 2 {
			req.Header.Set(headers[i], headers[i+1])
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		return resp
	}
	event := func(r *bufio.Reader) string {
		t.Helper()
		var lines []string
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				t.Fatalf("after %q: %v", lines, err)
			}
			if line == "\n" {
				return strings.NewReplacer(`, "`, `,"`, `": `, `":`).Replace(strings.Join(lines, "|")) // spaces in JSON come at random
			}
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
	}
	resp := ask(url, "Authorization", "Bearer "+f.token, "Last-Event-ID", "5")
	body := bufio.NewReader(resp.Body)
	want := []string{
		"retry: 1000", `id: 6|data: {"index":"6","kind":"usage","used":[{"meter":"tok","n":"6"}]}`, `id: 7|data: {"index":"7","kind":"usage","used":[{"meter":"tok","n":"7"}]}`,
	}
	got := []string{event(body), event(body), event(body)}
	if diff := cmp.Diff(want, got); diff != "" || resp.Header.Get("Content-Type") != eventStream {
		t.Errorf("%s (-want +got):\n%s", resp.Header.Get("Content-Type"), diff)
	}
	silent := make(chan error, 1)
	go func() {
		_, err := body.ReadByte()
		silent <- err
	}()
	select {
	case err := <-silent:
		t.Errorf("after the listener's bounds: got %v, want the stream to go on", err)
	case <-time.After(3 * time.Second): // beyond the bounds
	}

	f = &follower{token: f.token, upTo: f.upTo, end: status.Error(codes.Unavailable, "this node is stopping")}
	url = serveWatch(t, f) + path
	ending := bufio.NewReader(ask(url + "?access_token=" + f.token).Body)
	want = []string{"retry: 1000", "id: 7", `event: end|data: {"type":"about:blank","title":"Service Unavailable","status":503,"detail":"this node is stopping","kind":"unavailable"}`}
	if diff := cmp.Diff(want, []string{event(ending), event(ending), event(ending)}); diff != "" {
		t.Errorf("a stream that ends (-want +got):\n%s", diff)
	}
	for name, c := range map[string]struct {
		resp *http.Response
		want int
	}{
		"without a token":    {ask(url), http.StatusNotFound},
		"from what is no id": {ask(url, "Authorization", "Bearer "+f.token, "Last-Event-ID", "x"), http.StatusBadRequest},
	} {
		if c.resp.StatusCode != c.want || c.resp.Header.Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s: got %s, %s, want a problem with status %d", name, c.resp.Status, c.resp.Header.Get("Content-Type"), c.want)
		}
	}
}

// A browser's EventSource gets every message once, though the stream breaks after each few.
func TestEventSourceInABrowser(t *testing.T) {
	lane.System(t)
	lane.Race(t)
	program, err := exec.LookPath("chromium")
	if err != nil {
		lane.Missing(t, "chromium is absent")
	}
	tenant := nhi.ID{1}
	f := &follower{token: watchToken(t, tenant), upTo: 9, end: errors.New("broken off")}
	url := serveWatch(t, f) + "/v1/tenants/" + tenant.String() + "/watch?access_token=" + f.token + "&from_index=7"
	seen := make(chan string, 100)
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/seen" {
			seen <- r.URL.RawQuery
			return
		}
		w.Header().Set("Content-Type", "text/html")
		_, _ = w.Write([]byte(`<script>
const source = new EventSource(` + strconv.Quote(url) + `)
const got = []
source.onmessage = (e) => got.push(e.lastEventId + '=' + JSON.parse(e.data).used[0].n)
source.addEventListener('end', () => {
  if (got.push('end') == 5) { source.close(); fetch('/seen?' + got) }
})
</script>`))
	}))
	defer page.Close()
	profile, err := os.MkdirTemp("", "chromium")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, program, "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--remote-debugging-port=0", "--user-data-dir="+profile, page.URL)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // its helpers end with it
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cancel()
		_ = cmd.Wait()  // it ends however it likes
		for range 100 { // its helpers write for a moment after it has ended
			if os.RemoveAll(profile) == nil {
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Errorf("%s cannot be removed", profile)
	}()
	select {
	case got := <-seen:
		if want := "7=7,8=8,9=9,end,end"; got != want {
			t.Errorf("the page has seen %s, want %s", got, want)
		}
	case <-time.After(time.Minute):
		t.Error("the page has not seen two ends")
	}
}
