package demo

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
)

// demoModel is the only model of the stand-in provider.
const demoModel = "stand-in"

// The parts of OpenAI's Chat Completions API that the demo uses.
type (
	chatMessage struct {
		Role    string `json:"role"`
		Content string `json:"content"`
	}
	chatRequest struct {
		Model    string        `json:"model"`
		Messages []chatMessage `json:"messages"`
	}
	chatChoice struct {
		Message      chatMessage `json:"message"`
		FinishReason string      `json:"finish_reason"`
	}
	chatUsage struct {
		Input  uint64 `json:"prompt_tokens"`
		Output uint64 `json:"completion_tokens"`
	}
	chatResponse struct {
		Object  string       `json:"object"`
		Model   string       `json:"model"`
		Choices []chatChoice `json:"choices"`
		Usage   chatUsage    `json:"usage"`
	}
)

// startProvider serves a stand-in for a model provider on loopback, and returns its base URL.
func startProvider() (*http.Server, string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", fmt.Errorf("start the stand-in provider: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/chat/completions", completeChat)
	s := &http.Server{Handler: mux, ReadHeaderTimeout: demoPatience}
	go s.Serve(l) //nolint:errcheck // a failure shows as a failed call
	return s, "http://" + l.Addr().String() + "/v1", nil
}

// completeChat replies with the first tenth of the prompt. It counts each word as a token.
func completeChat(w http.ResponseWriter, r *http.Request) {
	var req chatRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<20)).Decode(&req); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var prompt []string
	for _, m := range req.Messages {
		prompt = append(prompt, strings.Fields(m.Content)...)
	}
	reply := prompt[:len(prompt)/10]
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(chatResponse{ // the gateway reports a broken response
		Object: "chat.completion", Model: req.Model,
		Choices: []chatChoice{{chatMessage{"assistant", strings.Join(reply, " ")}, "stop"}},
		Usage:   chatUsage{uint64(len(prompt)), uint64(len(reply))},
	})
}
