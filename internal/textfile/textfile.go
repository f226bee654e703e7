// Package textfile reads text that people wrote, saved or mailed, and returns it as UTF-8 with LF
// line ends and no byte order mark. It reads UTF-8, and UTF-16 with a byte order mark. It refuses
// other encodings, because a wrong guess changes names silently.
//
// Do not use it for bytes that are signed or hashed as they are.
package textfile

import (
	"fmt"
	"io"
	"os"
	"strconv"

	"golang.org/x/text/transform"
)

// An Error describes a problem in a user's file.
type Error struct {
	File    string // empty if the caller names the file
	Line    int    // starts at 1; 0 if the problem concerns the whole file
	Problem string
}

func (e *Error) Error() string {
	text := e.Problem
	if e.Line > 0 {
		text = fmt.Sprintf("line %d: %s", e.Line, text)
	}
	if e.File != "" {
		text = e.File + ": " + text
	}
	return text
}

// Quote quotes a value for an error message, shortening a long one.
func Quote(value string) string {
	const most = 80
	count := 0
	for i := range value {
		if count++; count > most {
			return strconv.Quote(value[:i]) + "..."
		}
	}
	return strconv.Quote(value)
}

// NewReader returns a reader that decodes r as a stream. Invalid text yields an *Error that calls
// the input name.
func NewReader(name string, r io.Reader) io.Reader {
	return transform.NewReader(r, newDecoder(name))
}

// Read returns the text of a file of at most limit bytes.
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(path, f, limit)
}

// ReadAll returns the text of r. The limit applies to the decoded text, so that it does not depend
// on how the file was saved. Errors call the input name.
func ReadAll(name string, r io.Reader, limit int64) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(NewReader(name, r), limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	return text, nil
}

// Decode returns the text of a file that is already in memory. Its errors never quote the
// contents, so it is safe for secrets. With an error, it returns the text that precedes it.
func Decode(name string, data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(newDecoder(name), data)
	return text, err
}

// EndLine appends the final newline that editors and mail programs drop.
func EndLine(text []byte) []byte {
	if len(text) == 0 || text[len(text)-1] == '\n' {
		return text
	}
	return append(text[:len(text):len(text)], '\n')
}
