package wire

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
)

// minPayload is the shortest Base64 that counts as a file. A card number is valid Base64 too.
const minPayload = 64

// textFormats are Converse's document formats that are plain text.
var textFormats = table(map[bool]string{true: "csv html md txt"})

// declaresText reports whether a media type or a document format is one of text.
func declaresText(name string) bool {
	name, _, _ = strings.Cut(strings.ToLower(name), ";")
	return textFormats[name] || strings.HasPrefix(name, "text/") || strings.HasSuffix(name, "json") || strings.HasSuffix(name, "xml")
}

// file reads a string that can be Base64 or a data URL. It reports whether the string has nothing
// else that a guardrail could read.
func (c *collector) file(original value, rule textRule, isText bool) bool {
	text := original.text()
	header, data, isURL := strings.Cut(text, ",")
	if isURL = isURL && len(header) >= len("data:") && strings.EqualFold(header[:len("data:")], "data:"); isURL {
		c.addText([]byte(header))
		if unescaped, err := url.PathUnescape(data); err == nil {
			data = unescaped
		}
		if !strings.HasSuffix(strings.ToLower(header), ";base64") {
			c.fileContent(original, []byte(data), true, true)
			return true
		}
		text, isText = data, isText || declaresText(header[len("data:"):])
	}
	// Some decoders skip spaces. After an error, content has what precedes it.
	content, err := base64.RawStdEncoding.DecodeString(strings.ReplaceAll(standardBase64.Replace(text), " ", ""))
	isLong := base64.RawStdEncoding.EncodedLen(len(content)) >= minPayload && !strings.Contains(text[:minPayload], " ")
	isFile := rule != holdsReasoning && (isURL || isLong || isText && err == nil)
	if isFile && err != nil {
		c.Gaps.add(GapFile, c.part)
	}
	if isFile || isText || err == nil {
		c.fileContent(original, content, isFile, isText)
	}
	return err == nil && len(text) >= minPayload && !strings.ContainsAny(text, " \r\n")
}

// fileContent adds what can be read of decoded bytes. Unless isFile is set, they may be no file at all.
func (c *collector) fileContent(original value, content []byte, isFile, isText bool) {
	text, complete := fileText(content, isText)
	if len(text) > 0 {
		quoted := quoteBytes(text)
		c.add(FieldTexts, quoted)
		c.files = append(c.files, quoted)
	}
	switch {
	case complete || !isFile:
	case isImage(content):
		c.add(FieldImages, bytes.Clone(original))
		c.Gaps.add(GapImage, c.part)
	default:
		c.Gaps.add(GapFile, c.part)
	}
}

// isImage also requires a NUL byte, because text can start like a bitmap, with "BM".
func isImage(content []byte) bool {
	return strings.HasPrefix(http.DetectContentType(content), "image/") && bytes.IndexByte(content, 0) >= 0
}

// fileText returns the readable text of a file, and whether that is all of its content. It goes by
// the bytes, because Windows calls a CSV file application/vnd.ms-excel.
func fileText(content []byte, isText bool) (text []byte, complete bool) {
	const pdfHeaderRoom = 1024 // readers accept other bytes before the header
	isPDF := bytes.Contains(content[:min(len(content), pdfHeaderRoom)], []byte("%PDF-"))
	isRTF := bytes.HasPrefix(content, []byte(`{\rtf`)) // its escapes hide text
	if text, err := textfile.Decode("", content); err == nil && !isPDF && !isRTF {
		return blankControls(text), true
	}
	// The file counts as unchecked, but the service can still block what its ASCII shows. Without its
	// NUL bytes, UTF-16 and UTF-32 have that too.
	text = bytes.ReplaceAll(content, []byte{0}, nil)
	if !isText && !strings.HasPrefix(http.DetectContentType(text), "text/") {
		return nil, false
	}
	return blankControls(bytes.ToValidUTF8(text, []byte(" "))), false
}

func isControl(b byte) bool { return b < ' ' && b != '\t' && b != '\n' && b != '\r' }

// blankControls replaces control characters in place. Each would take six bytes in JSON.
func blankControls(text []byte) []byte {
	for i, b := range text {
		if isControl(b) {
			text[i] = ' '
		}
	}
	return text
}
