package mcpgateway

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

var callID, _ = jsonrpc.MakeID("a")

func FuzzEventID(f *testing.F) {
	for _, text := range []string{"7_0_226122", "1_5_39303037313939323534373430393933", "1_-1_31", "1_1_6e756c6c", "1_1", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if id, ok := parseEventID(text); ok {
			if again, _ := parseEventID(newStream(t.Context(), id.stream, id.call).eventID(id.number)); again != id || id.number < 0 {
				t.Errorf("%q: got %v, and %v after encoding it", text, id, again)
			}
		}
	})
}

func TestSilentStreamSendsKeepAlives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, w, checks := newStream(t.Context(), 7, callID), httptest.NewRecorder(), 0
		go s.serve(w, httptest.NewRequest("POST", "/", nil), readOptions{delay: headerDelay, prime: true, ended: func(context.Context) bool { checks++; return checks > 4 }})
		time.Sleep(time.Hour)
		synctest.Wait()
		if want := "id: 7_0_226122\ndata: \n\n" + strings.Repeat(": keep-alive\n\n", 4); w.Body.String() != want || s.connected() {
			t.Errorf("got %q, want %q and then the end", w.Body, want)
		}
	})
}

func TestStreamKeepsResponseAndBoundsBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStream(t.Context(), 1, callID)
		send := func(msg jsonrpc.Message) {
			if err := s.send(msg, 0); err != nil {
				t.Fatal(err)
			}
		}
		// The gateway does not notice that the first connection has failed.
		replaced := make(chan bool, 1)
		go func() {
			replaced <- !s.serve(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil), readOptions{})
		}()
		synctest.Wait()
		ctx, drop := context.WithCancel(t.Context())
		go s.serve(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil), readOptions{})
		if !<-replaced {
			t.Error("want the first reader to end without the response")
		}
		drop()
		synctest.Wait()

		for range 1000 {
			send(&jsonrpc.Request{Method: strings.Repeat("n", 1000)})
		}
		send(&jsonrpc.Response{ID: callID, Result: []byte(`"result"`)})
		w := httptest.NewRecorder()
		complete := s.serve(w, httptest.NewRequest("GET", "/", nil), readOptions{after: 3})
		if got := w.Body.String(); !complete || len(got) > 2*maxBacklog || !strings.Contains(got, "id: 1_1000_226122\n") || !strings.HasSuffix(got, `"result"}`+"\n\n") {
			t.Errorf("got %d bytes, want the last events and the response", len(got))
		}
	})
}
