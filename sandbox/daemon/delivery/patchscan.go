package delivery

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
)

const (
	maxFindings = 10
	// maxPatches limits the text that is searched for one push. Binary files have no limit, because
	// large assets are common.
	maxPatches = 64 << 20
	// scanChunk is how much text is searched at once. A longer line is searched in parts.
	scanChunk = 64 << 10
	// scanOverlap is how much of a chunk the next one repeats, so that none cuts a credential.
	scanOverlap = 2 << 10
)

var errPatchesTooLarge = errors.New("the commits have too much text to check them for credentials")

// A patchScanner reads the output of showPatches, and finds credentials, new secret files and uploads.
type patchScanner struct {
	uploads  map[string]bool
	findings []string
	objects  []lfsObject     // that the commits point to
	noted    map[string]bool // their IDs

	line     []byte // the incomplete one
	isLong   bool   // its start has been handled
	keepLong bool   // and was added text
	scanned  int

	commit string
	inDiff bool   // otherwise in the commit's message
	file   string // of the diff
	blob   string // its new ID
	isNew  bool
	marker string // that starts an added line of the file's hunks; empty before the first
	skip   bool   // the file has a finding
	binary bool   // the file has a NUL
	text   []byte // that is still to be searched
}

// Write implements io.Writer.
func (s *patchScanner) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		s.line = append(s.line, part...)
		complete := part[len(part)-1] == '\n'
		if !complete && len(s.line) < scanChunk {
			continue
		}
		if !s.isLong {
			s.keepLong = s.readLine(string(s.line))
		} else if s.keepLong {
			s.add(string(s.line))
		}
		s.line, s.isLong = s.line[:0], !complete
	}
	return len(p), nil
}

// readLine reports whether a line is a part of a message or of a file's new text.
func (s *patchScanner) readLine(line string) (added bool) {
	switch inHeader := s.inDiff && s.marker == ""; {
	case strings.HasPrefix(line, "commit "):
		s.endSection(false)
		s.commit = strings.TrimSpace(strings.TrimPrefix(line, "commit "))
	case strings.HasPrefix(line, "diff "):
		s.endSection(true)
	case !s.inDiff:
		s.add(strings.TrimPrefix(line, " "))
		return true
	case strings.HasPrefix(line, "@@"): // a merge has one more @ and one more column for each further parent
		s.marker = strings.Repeat("+", len(line)-len(strings.TrimLeft(line, "@"))-1)
	case inHeader && strings.HasPrefix(line, "new file mode "):
		s.isNew = true
	case inHeader && strings.HasPrefix(line, "index "): // OLD..NEW, and maybe a mode
		_, rest, _ := strings.Cut(strings.TrimSpace(line), "..")
		s.blob, _, _ = strings.Cut(rest, " ")
	case inHeader && strings.HasPrefix(line, "+++ "):
		s.startFile(strings.TrimPrefix(unquotePath(line[len("+++ "):]), "b/"))
	case !inHeader && strings.HasPrefix(line, s.marker):
		s.notePointer(line[len(s.marker):])
		s.add(line[len(s.marker):])
		return true
	}
	return false
}

// notePointer finds the line of a file in Git LFS that names its object.
func (s *patchScanner) notePointer(line string) {
	id, isPointer := strings.CutPrefix(line, "oid sha256:")
	if id = strings.TrimSpace(id); !isPointer || !(gitwire.LFSObject{ID: id}).HasValidID() {
		return
	}
	if s.noted == nil {
		s.noted = map[string]bool{}
	}
	if !s.noted[id] && s.scanned <= maxPatches {
		s.objects, s.noted[id] = append(s.objects, lfsObject{id, s.commit, s.file}), true
	}
}

// unquotePath decodes a path in a diff's header. Git ends one that has spaces with a tab.
func unquotePath(text string) string {
	text = strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\t")
	if unquoted, err := strconv.Unquote(text); err == nil && text[0] == '"' {
		return unquoted
	}
	return text
}

func (s *patchScanner) startFile(name string) {
	switch s.file = name; {
	case s.uploads[name]:
		s.report("has the uploaded file %.200q", name)
	case s.blob != "" && s.uploads[s.blob]:
		s.report("has a copy of an uploaded file in %.200q", name)
	case s.isNew && secretPrefix(name) != "":
		s.report("adds %.200q, and files with such names can hold credentials", name)
	}
}

func (s *patchScanner) add(text string) {
	if s.skip {
		return
	}
	s.binary = s.binary || strings.Contains(text, "\x00")
	if s.text = append(s.text, text...); len(s.text) >= scanChunk {
		s.search()
		s.text = slices.Delete(s.text, 0, len(s.text)-scanOverlap)
	}
}

func (s *patchScanner) hasCredential() bool {
	if s.binary {
		return s.scanned <= maxPatches && mask.HasCredential(s.text)
	}
	s.scanned += len(s.text)
	return s.scanned <= maxPatches && mask.FindCredential(string(s.text)) >= 0
}

func (s *patchScanner) search() {
	if !s.hasCredential() {
		return
	}
	if s.inDiff {
		s.report("has a credential in %.200q", s.file)
	} else {
		s.report("has a credential in its message")
	}
}

// endSection ends a message or a file.
func (s *patchScanner) endSection(nextIsDiff bool) {
	if !s.skip {
		s.search()
	}
	s.inDiff, s.file, s.blob, s.isNew, s.marker, s.skip, s.binary, s.text = nextIsDiff, "", "", false, "", false, false, s.text[:0]
}

func (s *patchScanner) report(format string, args ...any) {
	switch s.skip = true; {
	case len(s.findings) < maxFindings:
		s.findings = append(s.findings, valid(fmt.Sprintf("commit %.8s ", s.commit)+fmt.Sprintf(format, args...)))
	case len(s.findings) == maxFindings:
		s.findings = append(s.findings, "there are more findings")
	}
}

// finish returns the findings, and an error if some text was not searched.
func (s *patchScanner) finish() ([]string, error) {
	_, _ = s.Write([]byte("\n"))
	if s.endSection(false); s.scanned > maxPatches {
		return s.findings, errPatchesTooLarge
	}
	return s.findings, nil
}
