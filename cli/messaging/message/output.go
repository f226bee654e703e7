package message

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/google/renameio/v2/maybe"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	evidence "github.com/creto-systems/creto/evidence/message"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

type messageView struct {
	ID           cmdenv.Count   `json:"id"`
	From         string         `json:"from,omitempty"` // absent if the signature does not verify
	Link         string         `json:"link_id,omitempty"`
	Time         cmdenv.Instant `json:"time"`
	ContentType  string         `json:"content_type,omitempty"`
	ReplyTo      cmdenv.Count   `json:"reply_to,omitempty"`
	LastResort   bool           `json:"last_resort,omitempty"`
	ContentBytes int            `json:"content_bytes"`
	evidence.Content
	File   string `json:"file,omitempty"`   // replaces the content with --out
	Reason string `json:"reason,omitempty"` // why the message is unreadable
	Error  string `json:"error,omitempty"`
}

// output writes received messages. Unlike cmdenv.Stream, it buffers nothing, because a message is
// acknowledged as soon as write returns.
type output struct {
	env   *cmdenv.Env
	dir   string // of --out
	live  bool   // JSON has one object per line instead of an array
	count int

	reloadedFor map[string]bool // senders for which the names were read again
}

// write returns once the messages are on disk, or have been passed to a pipe or terminal.
func (o *output) write(messages []*mailbox.Message) error {
	for _, m := range messages {
		v := messageView{
			ID: cmdenv.Count(m.ID), From: cmdenv.IDOf(m.From[:]), Link: cmdenv.HashOf(m.Link[:]), Time: cmdenv.Instant(m.Time),
			ContentType: m.ContentType, ReplyTo: cmdenv.Count(m.ReplyTo), LastResort: m.LastResort, ContentBytes: len(m.Content),
		}
		switch {
		case m.Err != nil:
			v.Reason, v.Error = mailbox.Code(m.Err), m.Err.Error()
		case o.dir == "":
			v.Content = evidence.NewContent(m.Content)
		default:
			v.File = filepath.Join(o.dir, strconv.FormatUint(m.ID, 10))
			if err := save(v.File, m.Content); err != nil {
				return fmt.Errorf("save message %d: %w", m.ID, err)
			}
		}
		if err := o.print(v); err != nil {
			return fmt.Errorf("print message %d: %w", m.ID, err)
		}
		o.count++
	}
	if f, ok := o.env.Out.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f.Sync()
		}
	}
	return nil
}

// save writes a file atomically. An existing file must have the same content, as it does when a
// message is delivered again.
func save(path string, content []byte) error {
	old, err := boundedfile.Read(path, kind.MaxContent)
	if err == nil && !bytes.Equal(old, content) {
		return fmt.Errorf("%s exists and has other content", path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := maybe.WriteFile(path, content, 0o600); err != nil {
		return err
	}
	_ = durable.SyncDir(filepath.Dir(path)) // not every file system supports it
	return nil
}

func (o *output) print(v messageView) error {
	w, settings := o.env.Stdout(), &o.env.Settings
	switch {
	case settings.Quiet && v.Reason != "":
		return nil
	case settings.Quiet:
		_, err := fmt.Fprintln(w, v.ID)
		return err
	case settings.Output == "table":
		_, err := io.WriteString(o.env.Out, o.text(v))
		return err
	case settings.Output == "yaml":
		return cmdenv.WriteYAML(w, []messageView{v})
	case settings.Output == "jsonl" || o.live:
		return cmdenv.WriteJSON(w, v, "")
	}
	var element strings.Builder
	if err := cmdenv.WriteJSON(&element, v, "  "); err != nil {
		return err
	}
	separator := ","
	if o.count == 0 {
		separator = "["
	}
	_, err := io.WriteString(w, separator+strings.ReplaceAll("\n"+strings.TrimSpace(element.String()), "\n", "\n  "))
	return err
}

// close ends the list of messages.
func (o *output) close() (err error) {
	switch format := o.env.Settings.Output; {
	case o.env.Settings.Quiet || o.live || format == "jsonl":
	case o.count == 0 && format == "table":
		o.env.Infof("no pending messages")
	case o.count == 0:
		_, err = io.WriteString(o.env.Out, "[]\n")
	case format == "json":
		_, err = io.WriteString(o.env.Out, "\n]\n")
	}
	return err
}

// text returns a header line and the indented content, with control characters escaped.
func (o *output) text(v messageView) string {
	header := fmt.Sprintf("message %d from %s at %s", v.ID, o.sender(v.From), time.Time(v.Time).UTC().Format(time.RFC3339))
	lines := v.Lines()
	if v.Reason == "" {
		header += fmt.Sprintf(", %d bytes", v.ContentBytes)
	} else {
		lines = []string{fmt.Sprintf("unreadable (%s): %s", v.Reason, v.Error)}
	}
	if v.ReplyTo != 0 {
		header += fmt.Sprintf(", reply to %d", v.ReplyTo)
	}
	if v.ContentType != "" {
		header += fmt.Sprintf(", type %q", v.ContentType)
	}
	if v.File != "" {
		lines = []string{"saved as " + v.File}
	}
	header = cmdenv.Visible(strings.ReplaceAll(header, "\n", " "))
	if cmdenv.IsTerminal(o.env.Out) && o.env.Getenv("TERM") != "dumb" && o.env.Getenv("NO_COLOR") == "" {
		// A terminal wraps long lines, so content can reach the first column. It cannot be bold.
		header = "\x1b[1m" + header + "\x1b[0m"
	}
	return strings.Join(append([]string{header}, cmdenv.Map(lines, cmdenv.Visible)...), "\n  ") + "\n"
}

// sender returns the name and ID of a sender, or only its ID if the name is unknown.
func (o *output) sender(id string) string {
	if id == "" {
		return "an unverified sender"
	}
	name := o.env.Label(names.Identity, id)
	if name == id && o.live && !o.reloadedFor[id] { // the sender can be newer than the cached names
		o.reloadedFor[id] = true
		o.env.ForgetNames()
		name = o.env.Label(names.Identity, id)
	}
	if name == id {
		return id
	}
	return fmt.Sprintf("%s (%s)", name, id)
}
