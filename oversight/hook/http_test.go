package hook

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/oversight/toolcheck"
)

func newPoster(t *testing.T, cluster grpc.ClientConnInterface) func(string) (int, string) {
	server := NewServer(&toolcheck.Checker{Cluster: cluster, StateDir: t.TempDir(), Timeout: time.Minute})
	server.hook.Wait = 0
	return func(event string) (int, string) {
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/claude", strings.NewReader(event)))
		return w.Code, w.Body.String()
	}
}

func TestServerAllowsAndReports(t *testing.T) {
	fake := new(cluster)
	post := newPoster(t, fake)
	for _, name := range []string{preToolUse, postToolUse} {
		if code, body := post(eventText(name, "{}")); code != http.StatusOK || body != "{}" {
			t.Errorf("%s: got %d %s, want an empty answer", name, code, body)
		}
	}
	if want := []string{"tool.Bash {} in s as c1", "report 7 fence executed"}; !slices.Equal(fake.calls, want) {
		t.Errorf("got %q, want %q", fake.calls, want)
	}
}

func TestServerBlocks(t *testing.T) {
	// Nobody watches a run, so the client must not be told to ask the owner.
	post := newPoster(t, &askingCluster{outcome: "pending", owner: []byte{1}})
	if _, body := post(eventText(preToolUse, "{}")); !strings.Contains(body, `"permissionDecision":"deny"`) {
		t.Errorf("a pending call: got %s, want a denial", body)
	}
	for _, event := range []string{"", "{}", eventText(preToolUse, "{}") + strings.Repeat(" ", maxHTTPEvent)} {
		if code, _ := post(event); code != http.StatusBadRequest {
			t.Errorf("an event of %d bytes: got status %d, want 400", len(event), code)
		}
	}
}

func TestServerReadsNoTranscript(t *testing.T) {
	fake := new(cluster)
	post := newPoster(t, fake)
	for _, id := range []string{"1", "2", "3"} {
		text, err := json.Marshal(event{
			Name: preToolUse, Session: "s", CallID: id, Tool: "Bash", Input: []byte("{}"), Transcript: writeTranscript(t, declined),
		})
		if err != nil {
			t.Fatal(err)
		}
		post(string(text))
	}
	if len(fake.calls) != 3 {
		t.Errorf("got %q, want three requests and no report from the host's file", fake.calls)
	}
}
