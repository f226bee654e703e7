// Package mailpit starts a real SMTP server on loopback and reads the mail that it receives.
package mailpit

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// Server is a running mailpit.
type Server struct {
	SMTP string // host:port
	API  string // origin of its HTTP API
}

// Message is a received mail.
type Message struct {
	ID, MessageID, Subject, Text string
	To                           []struct{ Address string }
	Headers                      http.Header `json:"-"`
}

// Program returns the path of $CRETO_MAILPIT, or of mailpit from the PATH, as lane.Program does.
func Program(t testing.TB) string {
	t.Helper()
	return lane.Program(t, cmp.Or(os.Getenv("CRETO_MAILPIT"), "mailpit"))
}

// Start runs mailpit until the test ends.
func Start(t testing.TB, flags ...string) *Server {
	t.Helper()
	program := Program(t)
	pool := new(ports.Pool)
	t.Cleanup(pool.Close)
	address := func() string {
		a, err := pool.Take()
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	s, api := &Server{SMTP: address()}, address()
	s.API = "http://" + api
	cmd := exec.CommandContext(t.Context(), program, append([]string{
		"--smtp", s.SMTP, "--listen", api, "--database", filepath.Join(t.TempDir(), "mail.db"), "--disable-version-check", "--smtp-disable-rdns",
	}, flags...)...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	expect.Until(t, "mailpit to start", func() bool { return s.get("/messages", new(any)) == nil })
	return s
}

func (s *Server) get(path string, into any) error {
	req, err := http.NewRequest(http.MethodGet, s.API+"/api/v1"+path, nil)
	if err != nil {
		return err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(into)
}

// Messages returns the received mail, newest first.
func (s *Server) Messages(t testing.TB) []Message {
	t.Helper()
	var list struct{ Messages []Message }
	err := s.get("/messages?limit=1000", &list)
	for i := range list.Messages {
		m := &list.Messages[i]
		err = cmp.Or(err, s.get("/message/"+m.ID, m), s.get("/message/"+m.ID+"/headers", &m.Headers))
	}
	if err != nil {
		t.Fatalf("read mail: %v", err)
	}
	return list.Messages
}

// Source returns a mail as its .eml file.
func (s *Server) Source(t testing.TB, m Message) string {
	t.Helper()
	return s.download(t, "/message/"+m.ID+"/raw")
}

// Attachment returns the only attachment of a mail.
func (s *Server) Attachment(t testing.TB, m Message) string {
	t.Helper()
	var full struct{ Attachments []struct{ PartID string } }
	if err := s.get("/message/"+m.ID, &full); err != nil || len(full.Attachments) != 1 {
		t.Fatalf("got %d attachments, %v, want one", len(full.Attachments), err)
	}
	return s.download(t, "/message/"+m.ID+"/part/"+full.Attachments[0].PartID)
}

func (s *Server) download(t testing.TB, path string) string {
	t.Helper()
	resp, err := http.Get(s.API + "/api/v1" + path)
	expect.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: got %s, %v", path, resp.Status, err)
	}
	return string(body)
}

// Await waits for a mail to an address whose subject or body contains text.
func (s *Server) Await(t testing.TB, to, text string) (found Message) {
	t.Helper()
	expect.Until(t, "a mail to "+to+" with "+text, func() bool {
		for _, found = range s.Messages(t) {
			if len(found.To) == 1 && found.To[0].Address == to && strings.Contains(found.Subject+found.Text, text) {
				return true
			}
		}
		return false
	})
	return found
}
