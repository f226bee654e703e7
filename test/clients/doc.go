// Package clients tests the inference gateway with real components: the official OpenAI and
// Anthropic clients for Python and TypeScript, and a small model on llama.cpp.
//
// "make test-system" installs them. CRETO_MODEL_CLIENTS and CRETO_LLAMA name their directories.
package clients
