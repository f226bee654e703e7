// Package platform knows the envelopes in which Amazon Bedrock, Azure, Vertex AI and the Gemini
// Developer API carry a provider API: the URL, a few fields of the body, the framing of a stream and
// the shape of an error. It never converts one API to another, and it has no network access.
//
// The gateway works on plain requests and responses. A [Route] removes the caller's envelope from a
// request and adds it to the response. An [Endpoint] does the opposite for a deployment.
package platform

import (
	"fmt"
	"net/http"

	"github.com/creto-systems/creto/gateway/wire"
)

// Name is a value of a deployment's platform setting. Other values have no envelope.
type Name string

// The platforms that have an envelope.
const (
	Bedrock Name = "bedrock"
	Vertex  Name = "vertex"
	Gemini  Name = "gemini"
	Azure   Name = "azure"
)

// HostsClaude reports whether the platform has an envelope for the Messages API.
func (n Name) HostsClaude() bool { return n == Bedrock || n == Vertex }

// firstVersion is the version of the Messages API that has another name on each platform. Later
// versions have one name everywhere.
const firstVersion = "2023-06-01"

var firstVersionNames = map[Name]string{Bedrock: "bedrock-2023-05-31", Vertex: "vertex-2023-10-16"}

func invalid(format string, args ...any) *wire.Error {
	return &wire.Error{Status: http.StatusBadRequest, Code: "invalid_request", Message: fmt.Sprintf(format, args...)}
}
