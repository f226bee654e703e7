// Package wire knows the request, response and stream formats of OpenAI's Chat Completions,
// Responses and Embeddings APIs, Anthropic's Messages API, Bedrock's Converse API, Gemini's
// generateContent API and both clouds' embeddings. It bounds the tokens of a request, edits the
// request for a deployment, and reads the usage from the response. It has no network access and
// knows no prices.
//
// Each API has a descriptor in a file of its own. To add an API, write that file and list it here.
//
// # Stored state
//
// Agents share one provider account, so an ID of stored state must only work for the agent that
// received it.
//
//   - Response IDs, output item IDs and the message IDs of threads are sealed with [IDs]. A request
//     that needs the state behind an ID is refused unless the ID opens.
//   - An ID that does not open is removed if the request works without it. This applies to cache
//     diagnostics and to input items that include their content.
//   - Conversations are refused, because the gateway never issues their IDs.
//   - Uploaded files, saved prompts, containers and stored audio are unbounded. A deployment that
//     admits them shares them among its agents.
package wire

import "sync"

// API is one of the provider endpoints that the gateway serves.
type API uint8

// The supported APIs.
const (
	Chat API = iota
	Responses
	Embeddings
	Messages
	CountTokens
	Compact
	InputTokens
	Converse
	ConverseCount
	GenerateContent
	GeminiCount
	BedrockEmbeddings
	EmbedContent
	BatchEmbedContents
	Predict
	numAPIs
)

// apis is filled on first use. An initializer would be a cycle, because the descriptors' functions
// read the table.
var (
	apis     [numAPIs]descriptor
	apisOnce sync.Once
)

func listAPIs() {
	apis = [numAPIs]descriptor{
		Chat:            chatAPI(),
		Responses:       responsesAPI(),
		Embeddings:      embeddingsAPI(),
		Messages:        messagesAPI(),
		CountTokens:     countTokensAPI(),
		Compact:         compactAPI(),
		InputTokens:     responsesAPI().counter("input_tokens", "/responses/input_tokens"),
		Converse:        converseAPI(),
		ConverseCount:   converseCountAPI(),
		GenerateContent: geminiAPI(),
		GeminiCount:     geminiCountAPI(),

		BedrockEmbeddings:  cloudEmbeddingsAPI("bedrock_embeddings", "/model/{model}/invoke", converseAPI(), (*parser).bedrockEmbeddings),
		EmbedContent:       cloudEmbeddingsAPI("embed_content", "/models/{model}:embedContent", geminiAPI(), (*parser).embedContent),
		BatchEmbedContents: cloudEmbeddingsAPI("batch_embed_contents", "/models/{model}:batchEmbedContents", geminiAPI(), (*parser).batchEmbedContents),
		Predict:            cloudEmbeddingsAPI("predict", "/models/{model}:predict", geminiAPI(), (*parser).predict),
	}
}

func (a API) descriptor() *descriptor {
	apisOnce.Do(listAPIs)
	return &apis[a]
}

// Path returns the endpoint's path below the base URL. If the API is [API.Routed], it is a pattern
// for messages.
func (a API) Path() string { return a.descriptor().path }

// String returns the API's name in configuration files and metrics.
func (a API) String() string { return a.descriptor().name }

// Operation returns the API's gen_ai.operation.name in traces.
func (a API) Operation() string { return a.descriptor().operation }

// Vendor returns the conventions of the company that defines the API.
func (a API) Vendor() *Vendor { return a.descriptor().vendor }

// Anthropic reports whether the API uses Anthropic's headers and error format.
func (a API) Anthropic() bool { return a.Vendor() == anthropic }

// Counts reports whether the API only counts tokens, which is free.
func (a API) Counts() bool { return a.descriptor().counts }

// CloudEmbeddings reports whether the API is one of Bedrock's or Google's for embeddings.
func (a API) CloudEmbeddings() bool { return a.descriptor().embeds }

// Routed reports whether the path names the model and selects streaming. See [ParseRoute].
func (a API) Routed() bool { return a.descriptor().routed }

// LimitsOutput reports whether a request can state an output limit.
func (a API) LimitsOutput() bool { return a.descriptor().encodeLimit != nil }

// Family returns the API whose request format or platform this one shares. A deployment serves
// whole families.
func (a API) Family() API { return a.descriptor().family }

// IDs binds the IDs of state stored at a provider to one agent and one deployment.
type IDs interface {
	// Seal returns the ID that the agent sees. Equal IDs must give equal results.
	Seal(id string) string
	// Open returns the provider's ID if the agent received it from this deployment.
	Open(sealed string) (id string, ok bool)
}
