package sample

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"
)

// StartProvider serves a mock model provider on loopback, and returns its base URL.
func StartProvider() (*http.Server, string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", fmt.Errorf("start the sample's provider: %w", err)
	}
	s := &http.Server{Handler: http.HandlerFunc(complete), ReadHeaderTimeout: time.Minute}
	go s.Serve(l) //nolint:errcheck // a failure shows as a failed call
	return s, "http://" + l.Addr().String() + "/v1", nil
}

// complete answers a chat completion. It counts a byte as a token, which keeps the requests small.
func complete(w http.ResponseWriter, r *http.Request) {
	var call struct {
		Stream   bool
		Messages []struct{ Content string }
	}
	w.Header().Set("Content-Type", "application/json")
	if json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<20)).Decode(&call) != nil ||
		r.URL.Path != "/v1/chat/completions" || call.Stream || len(call.Messages) == 0 {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error": {"type": "invalid_request_error", "message": "The sample's provider answers only `+
			`text chat completions without streaming. For a real provider, run creto dev --upstream."}}`)
		return
	}
	in := len(call.Messages[0].Content)
	fmt.Fprintf(w, `{"id": "chatcmpl-sample", "object": "chat.completion", "choices": [{"index": 0, "finish_reason": "stop", `+
		`"message": {"role": "assistant", "content": "This is a sample reply."}}], `+
		`"usage": {"prompt_tokens": %d, "completion_tokens": %d}}`, in, 1+min(in/30, maxOutput-1))
}
