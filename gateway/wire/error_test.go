package wire

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestBudgetRefusalIsNotRetried(t *testing.T) {
	e := &Error{Status: 400, Code: "budget_exceeded", Message: "no money", Details: map[string]any{"remaining": "0"}}
	for api, want := range map[API]string{
		Chat: `{"error":{"code":"budget_exceeded","details":{"remaining":"0"},"message":"no money","param":null,"type":"invalid_request_error"}}`,
		Messages: `{"error":{"details":{"code":"budget_exceeded","remaining":"0"},"message":"budget_exceeded: no money",` +
			`"type":"invalid_request_error"},"type":"error"}`,
	} {
		w := httptest.NewRecorder()
		e.Write(w, api)
		if w.Code != 400 || w.Header().Get("x-should-retry") != "false" || w.Header().Get("Retry-After") != "" || w.Body.String() != want+"\n" {
			t.Errorf("%s: got %d %v %s, want %s", api, w.Code, w.Header(), w.Body, want)
		}
	}
}

func TestRetryAfterRoundsUp(t *testing.T) {
	for wait, want := range map[time.Duration]string{time.Millisecond: "1", time.Second: "1", 1001 * time.Millisecond: "2"} {
		w := httptest.NewRecorder()
		(&Error{Status: 429, Retry: true, RetryAfter: wait}).Write(w, Chat)
		if h := w.Header(); h.Get("Retry-After") != want || h.Get("x-should-retry") != "true" {
			t.Errorf("%s: got %v, want a retry after %s", wait, h, want)
		}
	}
}

func TestErrorEvent(t *testing.T) {
	const openAI = `"error":{"code":"upstream_error","message":"a\nb","param":null,"type":"server_error"}`
	for api, want := range map[API]string{
		Chat:      `data: {` + openAI + `}`,
		Responses: "event: error\n" + `data: {"code":"upstream_error",` + openAI + `,"message":"a\nb","param":null,"sequence_number":0,"type":"error"}`,
		Messages:  "event: error\n" + `data: {"error":{"details":{"code":"upstream_error"},"message":"upstream_error: a\nb","type":"api_error"},"type":"error"}`,
	} {
		var got strings.Builder
		if err := (&Request{API: api}).WriteErrorEvent(&got, &Error{Status: 502, Code: "upstream_error", Message: "a\nb"}); err != nil || got.String() != want+"\n\n" {
			t.Errorf("%s: got %q and %v, want %q", api, got.String(), err, want)
		}
	}
}

func TestWriteModels(t *testing.T) {
	for _, c := range []struct {
		anthropic bool
		names     []string
		want      string
	}{
		{false, nil, `{"data":[],"object":"list"}`},
		{false, []string{"a"}, `{"data":[{"created":0,"id":"a","object":"model","owned_by":"creto"}],"object":"list"}`},
		{true, nil, `{"data":[],"first_id":null,"has_more":false,"last_id":null}`},
		{true, []string{"a"}, `{"data":[{"created_at":"1970-01-01T00:00:00Z","display_name":"a","id":"a","lifecycle":"active","type":"model"}],` +
			`"first_id":"a","has_more":false,"last_id":"a"}`},
	} {
		w := httptest.NewRecorder()
		if WriteModels(w, c.anthropic, c.names); w.Body.String() != c.want+"\n" {
			t.Errorf("got %s, want %s", w.Body, c.want)
		}
	}
}
