package wire

// cloudEmbeddingsAPI describes a text embeddings API of Bedrock or Google. It has the family of
// that platform's native API. Its responses are read by [Request.readEmbeddings].
func cloudEmbeddingsAPI(name, path string, native descriptor, parse func(*parser, value)) descriptor {
	return descriptor{
		name: name, path: path, operation: "embeddings", family: native.family, vendor: native.vendor,
		routed: true, neverStreams: true, embeds: true,

		parse: func(p *parser, root value) {
			p.field = "the request body"
			if parse(p, root); p.err == nil && len(p.inputs) == 0 {
				p.err = invalid("", "the request has no input to embed")
			}
		},
		tokens: (*Request).cloudEmbeddingTokens, prices: (*Request).embeddingPrices,
	}
}

// cloudEmbeddingTokens does not limit text to the context window, because a provider can count the
// part that it truncates.
func (r *Request) cloudEmbeddingTokens(b *Bounds, l Limits) {
	r.sortUnbounded(b, l)
	b.Input = add(r.embeddingBytes(), multiply(uint64(len(r.inputs)), l.TemplateOverhead))
	b.Prompt = b.Input
}

// embeddingBytes returns the size of all inputs. What is outside them can apply to each one.
func (r *Request) embeddingBytes() (total uint64) {
	for _, size := range r.inputs {
		total = add(total, r.size+size)
	}
	return total
}

// cloudInput reads one input, and records its size.
func (p *parser) cloudInput(v value, read func(value)) {
	if len(p.inputs) == maxInputs {
		p.fail("has more than %d elements", maxInputs)
		return
	}
	outside := p.size
	read(v)
	p.inputs, p.size = append(p.inputs, p.size-outside), outside
}

func (p *parser) embeddedText(v value) {
	if v.kind() != '"' {
		p.fail("has a value of the wrong type: expected a string")
	}
	p.size += messageOverhead + p.textSize(v)
}

// bedrockEmbeddings reads an InvokeModel request for Amazon's Titan or Cohere's Embed models.
func (p *parser) bedrockEmbeddings(root value) {
	for key, v := range root.pairs() {
		if v.null() {
			continue
		}
		switch p.field = key.text(); p.field {
		case "dimensions", "embeddingConfig", "embeddingTypes", "normalize", // Titan
			"embedding_types", "input_type", "max_tokens", "output_dimension", "truncate": // Cohere
		case "inputText":
			p.cloudInput(v, p.embeddedText)
		case "texts":
			for text := range p.array(v).elements() {
				p.cloudInput(text, p.embeddedText)
			}
		case "images", "inputImage", "inputs":
			if !v.empty() {
				p.fail("is not supported; the gateway serves only text embeddings, in inputText or texts")
			}
		default:
			p.size += jsonSize(v)
			p.addUnknown("", p.field, true)
		}
	}
}

// embeddedParts reads one of Gemini's contents.
func (p *parser) embeddedParts(content value) {
	for part := range content.get("parts").repeated() {
		for name := range p.protoFields(part) {
			if name != "text" {
				p.fail("has a part other than text; the gateway serves only text embeddings")
			}
		}
	}
	p.geminiContent(content)
}

// embedContent reads an embedContent request, which is also an element of a batch.
func (p *parser) embedContent(request value) {
	if request.get("content").null() {
		p.fail("needs content")
	}
	p.cloudInput(request, p.googleEmbeddingFields)
}

func (p *parser) batchEmbedContents(root value) { p.googleInputs(root, "requests", p.embedContent) }

// predict reads a request for Vertex AI's text embedding models.
func (p *parser) predict(root value) { p.googleInputs(root, "instances", p.embedContent) }

// googleInputs reads a request that lists its inputs.
func (p *parser) googleInputs(root value, list string, read func(value)) {
	for name, v := range p.protoFields(root) {
		switch name {
		case "labels", "model":
		case "parameters":
			p.googleEmbeddingFields(v)
		case list:
			p.field = list
			for input := range p.array(v).elements() {
				read(input)
			}
		default:
			p.geminiUnknown("", name, v)
		}
	}
}

// googleEmbeddingFields reads an input or its options. The APIs put the options in different places.
func (p *parser) googleEmbeddingFields(object value) {
	defer p.leave()
	if !p.enter() {
		return
	}
	for name, v := range p.protoFields(object) {
		switch foldName(name) {
		case "audiotrackextraction", "autotruncate", "documentocr", "labels", "mimetype", "model", "outputdimensionality":
		case "tasktype", "title":
			p.size += jsonSize(v)
		case "embedcontentconfig":
			p.googleEmbeddingFields(v)
		case "content":
			if p.API == Predict {
				p.embeddedText(v)
			} else {
				p.embeddedParts(v)
			}
		default:
			p.geminiUnknown("", name, v)
		}
	}
}
