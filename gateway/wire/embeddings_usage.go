package wire

import (
	"cmp"
	"net/http"

	"github.com/creto-systems/creto/meter/genai"
)

// readEmbeddings reads a response of one of the APIs of [API.CloudEmbeddings].
func (r *Request) readEmbeddings(header http.Header, root value) Result {
	var c embeddingCounts
	c.agree(c.number(value(header.Get("X-Amzn-Bedrock-Input-Token-Count"))))
	c.unknown(value(header.Get("X-Amzn-Bedrock-Output-Token-Count")))
	hasVectors := false
	for key, v := range root.pairs() {
		switch key.text() {
		case "embedding", "embeddingsByType", "embeddings", "predictions":
			hasVectors = hasVectors || !v.empty()
			c.statistics(v)
		case "inputTextTokenCount":
			c.agree(c.number(v))
		case "usageMetadata":
			c.usageMetadata(v)
		}
	}
	switch {
	case !hasVectors:
		return Result{Problem: problemMalformed}
	case c.problem != "":
		return Result{Complete: true, Problem: c.problem}
	}
	call := &genai.Call{Tokens: genai.Tokens{Input: cmp.Or(c.tokens, r.embeddingBytes())}}
	return Result{Complete: true, Call: call, Assumed: c.tokens == 0}
}

// embeddingCounts collects the input count of a response, which can state it in several places.
type embeddingCounts struct {
	tokens  uint64 // 0 if none is reported
	problem string
}

// number reads a count. Google omits one that is zero.
func (c *embeddingCounts) number(v value) uint64 {
	n, ok := protoNumber(v)
	if !ok && len(v) > 0 && string(v) != "null" {
		c.problem = problemInconsistent
	}
	return n
}

// agree records a count of all input tokens.
func (c *embeddingCounts) agree(n uint64) {
	if c.tokens = cmp.Or(c.tokens, n); n != 0 && n != c.tokens {
		c.problem = problemInconsistent
	}
}

// unknown reads a count that text embeddings are not known to have.
func (c *embeddingCounts) unknown(v value) {
	if !allZero(v) {
		c.problem = problemUnknownCount
	}
}

// statistics adds up Vertex AI's counts of each vector, unless one is missing.
func (c *embeddingCounts) statistics(vectors value) {
	var sum uint64
	for vector := range vectors.elements() {
		if inner := vector.get("embeddings"); inner != nil {
			vector = inner
		}
		stats := vector.get("statistics")
		n := max(c.number(stats.get("token_count")), c.number(stats.get("tokenCount")))
		if n == 0 {
			return
		}
		sum += n
	}
	c.agree(sum)
}

func (c *embeddingCounts) usageMetadata(usage value) {
	for key, v := range usage.pairs() {
		switch key.text() {
		case "promptTokenCount", "totalTokenCount":
			c.agree(c.number(v))
		case "promptTokenDetails", "promptTokensDetails": // the Developer API, and Vertex AI
			for detail := range v.elements() {
				if detail.get("modality").text() == "TEXT" {
					c.agree(c.number(detail.get("tokenCount")))
				} else {
					c.unknown(detail)
				}
			}
		default:
			c.unknown(v)
		}
	}
}
