package platform

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
)

const (
	// callKey names the call's ID in request metadata and labels. Package providerfile reads it.
	callKey = "creto_call"

	bedrockMetadataHeader = "X-Amzn-Bedrock-Request-Metadata"
	vertexLabelsHeader    = "X-Vertex-Ai-Labels"
)

// WithCallID returns the body of a call that carries id in its metadata, and can change c.Header.
// The gateway forwards no caller's metadata header.
func (e Endpoint) WithCallID(c Call, id uint64) ([]byte, error) {
	value := marshal(strconv.FormatUint(id, 10))
	pairs := object{{callKey, value}}
	switch {
	case c.API.Counts():
	case c.API == wire.Converse:
		return setInChild(c.Body, "requestMetadata", value, true)
	case e.Platform == Bedrock:
		c.Header.Set(bedrockMetadataHeader, string(pairs.encode()))
	case c.API == wire.Messages:
		c.Header.Set(vertexLabelsHeader, base64.StdEncoding.EncodeToString(pairs.encode()))
	default: // not every embedding method takes labels
		return setInChild(c.Body, "labels", value, !c.API.CloudEmbeddings())
	}
	return c.Body, nil
}

// setInChild sets callKey in an object of the body, and keeps the object's other members.
func setInChild(body []byte, name string, value []byte, create bool) ([]byte, error) {
	root, ok := parseObject(body)
	if !ok {
		return nil, invalid("The request body must be a JSON object.")
	}
	if !create && root.get(name) == nil {
		return body, nil
	}
	child := root.child(name)
	child.set(callKey, value)
	// A provider could accept another spelling in place of the gateway's.
	root = slices.DeleteFunc(root, func(m member) bool { return strings.EqualFold(strings.ReplaceAll(m.name, "_", ""), name) })
	root.set(name, child.encode())
	return root.encode(), nil
}
