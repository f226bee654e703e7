package hook

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestLocalServer(t *testing.T) {
	for _, c := range []struct {
		key, session, owner string
		wait                time.Duration
		want                []string
	}{
		{"", "attended", "ada", 0, []string{"401 "}},
		{"other", "attended", "ada", 0, []string{"401 "}},
		{"key", "", "ada", 0, []string{"400 "}},
		{"key", "attended", "ada", 0, []string{`"ask"`}},
		{"key", "unknown", "ada", 0, []string{`"deny"`, "in the console"}},
		{"key", "attended", "", time.Minute, []string{`"deny"`, `"systemMessage":"Approval request 7`}},
	} {
		fake := &askingCluster{outcome: "pending", owner: []byte(c.owner)}
		s := &LocalServer{Hook: fake.hook(t, Claude, ""), Key: "key", SessionDir: t.TempDir()}
		s.Hook.Wait = c.wait
		body, err := json.Marshal(event{
			Name: preToolUse, Session: c.session, CallID: "c", Tool: "Bash", Input: []byte("{}"), Transcript: writeTranscript(t, ""),
		})
		if err := errors.Join(err, os.WriteFile(filepath.Join(s.SessionDir, "attended"), []byte("1"), 0o600)); err != nil {
			t.Fatal(err)
		}
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/claude", bytes.NewReader(body))
		r.Header.Set(KeyHeader, c.key)
		s.ServeHTTP(w, r)
		for _, want := range c.want {
			if got := fmt.Sprint(w.Code, " ", w.Body); !strings.Contains(got, want) {
				t.Errorf("%+v: got %s", c, got)
			}
		}
	}
}
