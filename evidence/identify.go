package evidence

import (
	"bytes"
	"os"
	"unicode"
	"unicode/utf8"

	"github.com/creto-systems/creto/evidence/continuity"
	"github.com/creto-systems/creto/evidence/message"
	"github.com/creto-systems/creto/internal/textfile"
)

// Document is a type of file that users mistake for a proof. Its value is an English noun phrase.
type Document string

// The documents that Identify recognizes.
const (
	Invoice         Document = "an invoice"
	InvoiceEvidence Document = "an invoice's evidence"
	Rendered        Document = "a PDF, HTML or XML document"
	TrustFile       Document = "a trust file"
	Archive         Document = "a compressed archive"
	Arguments       Document = "the arguments file of an export"
	// ContinuityProof is read together with its export.
	ContinuityProof Document = "an export's continuity proof"
	// MailedCheckpoint is an auditor's copy, which exports are compared with.
	MailedCheckpoint Document = "a mailed checkpoint"
	// ConvertedDisclosure is a message disclosure whose line ends or encoding were changed.
	ConvertedDisclosure Document = "a message disclosure with changed line ends or encoding"
	// Resaved is a checkpoint or tlog-proof whose line ends or encoding were changed.
	Resaved Document = "a signed text file with changed line ends or encoding"
)

// Hint says what to do with a document instead. arg is its name in a command line.
func (d Document) Hint(arg string) string {
	is := "this looks like " + string(d) + ", not a proof; "
	switch d {
	case Invoice:
		return is + "use `creto invoice verify " + arg + "`"
	case InvoiceEvidence:
		return is + "use `creto invoice verify INVOICE --evidence " + arg + "`"
	case Rendered:
		return is + "to check an invoice, pass its JSON file to `creto invoice verify`"
	case TrustFile:
		return is + "use `creto verify PROOF --trust " + arg + "`"
	case Resaved:
		return "this file has Windows line ends, a byte order mark or UTF-16, but its signatures cover the exact bytes; save it as UTF-8 with LF line ends (dos2unix does this), or ask for the original in a ZIP archive"
	case ConvertedDisclosure:
		return is + "a disclosure is binary, so ask for the original in a ZIP archive, or for a new one from `creto message disclose`"
	case Arguments:
		return is + "use `creto policy replay EXPORT --arguments " + arg + "`"
	case ContinuityProof:
		return "this file is read together with its export; use `creto verify EXPORT --checkpoint MAIL`"
	case MailedCheckpoint:
		return is + "use `creto verify EXPORT --checkpoint " + arg + "`"
	case Archive:
		return is + "extract it and verify the files inside"
	}
	return "see `creto verify --help` for the supported files; to check an invoice, pass its JSON file to `creto invoice verify`"
}

// identifySize is the number of leading bytes that identify needs.
const identifySize = 4096

// Identify guesses from its first bytes whether a regular file is one of the known documents, and
// returns "" otherwise. The guess is only for error messages.
func Identify(path string) Document {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	b, _ := readPrefix(path, identifySize) // an unreadable file stays unidentified
	return identify(b)
}

func identify(b []byte) Document {
	if bytes.HasPrefix(b, []byte("\x1f\x8b")) || bytes.HasPrefix(b, []byte("PK\x03\x04")) {
		return Archive
	}
	text, _ := textfile.Decode("", b) // binary evidence starts with a line of text
	changed := !bytes.HasPrefix(b, text)
	intact := bytes.HasPrefix(b, []byte(message.Magic))
	b = bytes.TrimLeftFunc(text, unicode.IsSpace)
	starts := func(s string) bool { return bytes.HasPrefix(b, []byte(s)) }
	has := func(s string) bool { return bytes.Contains(b, []byte(s)) }
	switch {
	case starts("{") && has(`"creto-arguments/`):
		return Arguments
	case starts("{") && (has(`"book"`) || has(`"credit_note"`)) && has(`"currency"`):
		return Invoice
	case !intact && starts(message.Magic):
		return ConvertedDisclosure
	case starts(continuity.Magic):
		return ContinuityProof
	case isMailedCheckpoint(b):
		return MailedCheckpoint
	case starts("creto-invoice/"):
		return InvoiceEvidence
	case starts("%PDF-"), starts("<"):
		return Rendered
	case starts("ledger_id "), has("\nledger_id "):
		return TrustFile
	case changed && (starts("c2sp.org/tlog-proof") || has("\n\n— ")):
		return Resaved
	}
	return ""
}

// isMailedCheckpoint is false for evidence, which can contain both parts of a checkpoint.
func isMailedCheckpoint(start []byte) bool {
	if bytes.HasPrefix(start, []byte("c2sp.org/")) || bytes.IndexByte(start, 0) >= 0 || !utf8.Valid(start) {
		return false
	}
	_, err := continuity.ParseCheckpoint(start)
	return err == nil
}
