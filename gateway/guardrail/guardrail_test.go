package guardrail

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
)

// serve starts a service, and returns its client. It appends c.URL to the service's address.
func serve(t *testing.T, c Config, h http.HandlerFunc) *Service {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	c.URL = server.URL + c.URL
	if err := c.Check(); err != nil {
		t.Fatal(err)
	}
	return New(&c, func() (string, error) { return "secret", nil })
}

// texts returns content with a part for each text. A part's name is its text.
func texts(list ...string) (c wire.Content) {
	for _, text := range list {
		quoted := []byte(strconv.Quote(text))
		c.Entries = append(c.Entries, wire.Entry{Field: wire.FieldTexts, Part: text, JSON: quoted, Digest: sha256.Sum256(quoted)})
	}
	return c
}

func TestBlockNamesItsPart(t *testing.T) {
	var asked atomic.Int32
	s := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		var body struct{ Texts []string }
		_ = json.NewDecoder(r.Body).Decode(&body)
		action := "NONE"
		if slices.Contains(body.Texts, "bad") || slices.Contains(body.Texts, "left") && slices.Contains(body.Texts, "right") {
			action = "BLOCKED"
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"action": action})
	})
	for n := 1; n <= 8; n++ {
		for i := range n {
			parts := strings.Split("abcdefgh"[:n], "")
			parts[i] = "bad"
			asked.Store(0)
			if r := s.Check(t.Context(), Prompt{Content: texts(parts...)}); r.Verdict != Blocked || r.Part != "bad" || asked.Load() > 5 {
				t.Errorf("%q: got %+v after %d requests, want the bad part after at most 5", parts, r, asked.Load())
			}
		}
	}
	if r := s.Check(t.Context(), Prompt{Content: texts("left", "a", "right")}); r.Part != "the parts from left to right" {
		t.Errorf("got %+v, want a range if no part alone is blocked", r)
	}
}

func TestLongAnswerIsNoAllowedFailure(t *testing.T) {
	s := serve(t, Config{OnFailure: "allow"}, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"action":"BLOCKED","texts":["`+strings.Repeat("a", 2*responseRoom)+`"]}`)
	})
	if r := s.Check(t.Context(), Prompt{Content: texts("a")}); r.Verdict != Failed {
		t.Errorf("got %+v, want %s", r, Failed)
	}
}

func TestRequest(t *testing.T) {
	var want any
	_ = json.Unmarshal([]byte(`{"input_type":"request","texts":["a"],"model":"m","litellm_call_id":"7","litellm_trace_id":null,
		"request_data":{"user_api_key_user_id":"bot","user_api_key_team_id":"team"},"additional_provider_specific_params":{"level":2},
		"images":null,"tools":null,"tool_calls":null,"structured_messages":null}`), &want)
	for path, uri := range map[string]string{"": endpointPath, "/v1/?a=b": "/v1" + endpointPath + "?a=b", "/v1" + endpointPath: "/v1" + endpointPath} {
		s := serve(t, Config{URL: path, Params: map[string]any{"level": 2}}, func(w http.ResponseWriter, r *http.Request) {
			var got any
			if err := json.NewDecoder(r.Body).Decode(&got); !reflect.DeepEqual(got, want) || r.RequestURI != uri || r.Header.Get("X-Api-Key") != "secret" {
				t.Errorf("got %v, %v at %s with %v, want %v at %s with the key", got, err, r.RequestURI, r.Header, want, uri)
			}
			_, _ = io.WriteString(w, `{"action":"NONE"}`)
		})
		if r := s.Check(t.Context(), Prompt{Content: texts("a"), Agent: "bot", Account: "team", Model: "m", Call: "7"}); r.Verdict != Passed {
			t.Errorf("%q: got %+v, want a pass", path, r)
		}
	}
}

var answers = map[string]Verdict{
	`{"action":"NONE"}`: Passed,
	`{"action":"NONE","texts":["a"],"blocked_reason":null}`: Passed,
	`{"action":"NONE","texts":[]}`:                          Passed,
	`{"action":"BLOCKED","blocked_reason":"why"}`:           Blocked,
	`{"action":"BLOCKED","blocked_reason":{},"texts":1}`:    Blocked,
	`{"action":"GUARDRAIL_INTERVENED","texts":["*"]}`:       Rewrite,
	`{"action":"NONE","texts":["*"]}`:                       Rewrite,
	`{"action":"NONE","texts":[["a"]]}`:                     Rewrite,
	`{"action":"NONE","structured_messages":[{}]}`:          Rewrite,
	`{"action":"NONE","tools":[{}]}`:                        Rewrite,
	`{"action":"NONE","texts":[ "\u0061" ]}`:                Passed,
	`{"action":"ALLOW"}`:                                    Failed,
	`{"action":"NONE"`:                                      Failed,
	`{}`:                                                    Failed,
	`null`:                                                  Failed,
	"status 500":                                            Failed,
	"redirect":                                              Failed,
	"hang":                                                  Failed,
}

func TestVerdicts(t *testing.T) {
	for answer, want := range answers {
		for _, onFailure := range []string{"", "allow"} {
			c, asked := Config{OnFailure: onFailure, Timeout: maxTimeout}, make(chan bool, 2)
			if answer == "hang" {
				c.Timeout = time.Millisecond
			}
			s := serve(t, c, func(w http.ResponseWriter, r *http.Request) {
				asked <- true
				switch _, _ = io.Copy(io.Discard, r.Body); answer {
				case "status 500":
					http.Error(w, `{"action":"NONE"}`, http.StatusInternalServerError)
				case "redirect":
					http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
				case "hang":
					<-r.Context().Done()
				default:
					_, _ = io.WriteString(w, answer)
				}
			})
			if want == Failed && onFailure == "allow" {
				want = FailedAllowed
			}
			for range 2 {
				if r := s.Check(t.Context(), Prompt{Content: texts("a")}); r.Verdict != want {
					t.Errorf("%s, on_failure %q: got %+v, want %s", answer, onFailure, r, want)
				}
			}
			if (len(asked) == 1) != (want == Passed) && answer != "hang" {
				t.Errorf("%s: got %d requests, want only a pass to be remembered", answer, len(asked))
			}
		}
	}
}

func TestDisconnectIsNoAllowedFailure(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := serve(t, Config{OnFailure: "allow"}, func(http.ResponseWriter, *http.Request) { cancel() })
	if r := s.Check(ctx, Prompt{Content: texts("a")}); r.Verdict != Failed {
		t.Errorf("got %+v, want %s", r, Failed)
	}
}

func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache()
		want := func(p Prompt, want ...string) []digest {
			t.Helper()
			entries, digests := c.unchecked(&p)
			var got []string
			for _, e := range entries {
				got = append(got, e.Part)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%+v: got %q unchecked, want %q", p, got, want)
			}
			return digests
		}
		first := Prompt{Content: texts("a", "b")}
		c.add(want(first, "a", "b"))
		want(Prompt{Content: texts("changed", "b", "a", "new")}, "changed", "new")
		want(Prompt{Content: texts("a"), Agent: "other"}, "a")
		want(Prompt{Content: texts("a"), Model: "other"}, "a")
		time.Sleep(passLifetime)
		c.add(want(first, "a", "b"))

		others := make([]digest, 2*generationSize)
		for i := range others {
			binary.BigEndian.PutUint64(others[i][:], uint64(i))
		}
		c.add(others[:generationSize])
		want(first)
		c.add(others[generationSize:])
		want(first, "a", "b")
	})
}

func FuzzVerdict(f *testing.F) {
	for answer := range answers {
		f.Add([]byte(answer))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := readVerdict(body, texts("a").Entries)
		if (err == nil) == (r.Verdict == "") || r.Verdict == FailedAllowed || strings.Contains(r.Reason, "\n") {
			t.Errorf("got %+v, %v, want an error or a verdict with one line", r, err)
		}
	})
}
