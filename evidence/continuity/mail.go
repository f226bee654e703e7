package continuity

import (
	"bytes"
	"encoding/base64"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/mail"
	"net/textproto"
	"strings"
)

// maxNesting allows for a mail that was forwarded as an attachment several times.
const maxNesting = 12

// mailTexts returns the decoded parts of a MIME message, or else the file itself. It keeps what it can
// read of a damaged message.
func mailTexts(file []byte) []string {
	message := file
	if bytes.HasPrefix(file, []byte("From ")) { // the first line of an mbox file
		_, message, _ = bytes.Cut(file, []byte("\n"))
	}
	m, err := mail.ReadMessage(bytes.NewReader(message))
	if err != nil || m.Header.Get("Content-Type") == "" {
		return []string{string(file)}
	}
	return partTexts(textproto.MIMEHeader(m.Header), m.Body, maxNesting)
}

func partTexts(header textproto.MIMEHeader, body io.Reader, depth int) (texts []string) {
	if depth == 0 {
		return nil
	}
	switch strings.ToLower(header.Get("Content-Transfer-Encoding")) {
	case "base64":
		body = base64.NewDecoder(base64.StdEncoding, body)
	case "quoted-printable":
		body = quotedprintable.NewReader(body)
	}
	mediaType, params, _ := mime.ParseMediaType(header.Get("Content-Type"))
	switch {
	case strings.HasPrefix(mediaType, "multipart/"):
		for parts := multipart.NewReader(body, params["boundary"]); ; {
			part, err := parts.NextRawPart()
			if err != nil {
				return texts
			}
			texts = append(texts, partTexts(part.Header, part, depth-1)...)
		}
	case mediaType == "message/rfc822":
		m, err := mail.ReadMessage(body)
		if err != nil {
			return nil
		}
		return partTexts(textproto.MIMEHeader(m.Header), m.Body, depth-1)
	}
	text, _ := io.ReadAll(body)
	return []string{string(text)}
}
