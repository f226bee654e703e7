package wire

import (
	"io"
	"net/http"

	"github.com/creto-systems/creto/meter/genai"
)

// A Vendor has the conventions that the APIs of one company share. Callers must not change it.
type Vendor struct {
	// Name is the default gen_ai.provider.name in traces.
	Name string
	// TierAttribute is the trace attribute for the service tier.
	TierAttribute string
	// KeyHeader carries the provider key, unless the deployment names another header.
	KeyHeader string
	// Headers lists the caller's headers that belong to the protocol, in lower case. A name that ends
	// with a hyphen is a prefix.
	Headers []string
	// DefaultHeaders are sent if the caller omits them.
	DefaultHeaders map[string]string

	// errorBody returns the JSON body of an error.
	errorBody func(e *Error) map[string]any
	// errorHeader can add headers to an error response, and returns its status. It is optional.
	errorHeader func(e *Error, h http.Header) (status int)
}

// A descriptor has everything that differs between APIs.
type descriptor struct {
	name, path, operation string
	family                API
	vendor                *Vendor
	counts                bool // it only counts tokens
	routed                bool // the model and streaming are in the path, not in the body
	neverStreams          bool
	compacts              bool // it returns a summary, whose length nothing limits
	embeds                bool // see Request.readEmbeddings; it needs none of the functions that read a response

	// parse reads the root object, which is valid JSON. It reads each message with
	// parser.conversationItem, and lists the other fields that affect the prompt in settings.
	parse func(p *parser, root value)
	// These are for parser.typedFields, the parser of OpenAI's and Anthropic's formats.
	promptField    string
	optionalPrompt bool
	fields         map[string]fieldRule
	parts          map[string]partRule
	tools          map[string]toolRule

	// limitField names the output limit. encodeLimit writes a limit that is not zero; it is nil if
	// the API has none. encode makes any other changes, and is optional.
	limitField  func(l Limits) string
	encodeLimit func(r *Request, p *patch, root value, l Limits)
	encode      func(r *Request, p *patch, root value)

	// tokens sets the token bounds, and prices the meters and dimensions that can apply to them.
	tokens func(r *Request, b *Bounds, l Limits)
	prices func(r *Request, b *Bounds)
	// digestItem and digestSetting hash a prompt for its prefix counts. They are optional; the
	// default is to hash every byte.
	digestItem    func(d *digest, item value)
	digestSetting func(d *digest, s setting)
	// storesResponses means that a later request can continue from any response's ID.
	storesResponses bool

	// toolResults implements [Request.ToolResults]. It is optional.
	toolResults func(r *Request) []ToolResult

	// countRequest converts an encoded request for countAPI. It is nil if tokens cannot be counted.
	countAPI     API
	countRequest func(r *Request, encoded value) []byte
	countField   string // of the count's response

	// response reads a whole response.
	response func(o *observer, root value)
	// relay copies a stream frame by frame until src fails, and returns that error or io.EOF. It
	// passes each event to observer.observe, which calls event. clean means that no part of a frame
	// is left over.
	relay func(o *observer, dst io.Writer, flush func(), src io.Reader) (clean bool, err error)
	// event reads the data of one event, and reports whether the client gets it.
	event func(o *observer, data value) (forward bool)
	// plainErrors means that an error can interrupt server-sent events as JSON without a data line.
	plainErrors bool
	// answered reports whether the model has finished, although the stream's last event may be
	// missing. It is optional.
	answered func(o *observer) bool
	// errorEvent ends a stream with an error. Only the request's API and route are set for certain.
	errorEvent func(r *Request, w io.Writer, e *Error) error
	// usage converts observer.usage, or returns one of the values of Result.Problem.
	usage func(o *observer) (*genai.Call, string)
	// earlyUsage means that a stream reports its final input count before the output.
	earlyUsage bool
	// billsFailures means that a failed response has its final usage.
	billsFailures bool
}

// counter returns the descriptor of the API that counts the tokens of d's requests.
func (d descriptor) counter(name, path string) descriptor {
	d.name, d.path, d.counts, d.neverStreams, d.encodeLimit = name, path, true, true, nil
	return d
}
