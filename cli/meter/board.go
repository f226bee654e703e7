package meter

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
)

const (
	redraw   = 100 * time.Millisecond // at most this often: nobody reads faster
	maxNotes = 5                      // lines below the table
)

// board is a table on a terminal whose rows change where they stand.
type board[T cmdenv.Identified] struct {
	env *cmdenv.Env
	key func(T) string

	mu    sync.Mutex
	rows  []T            // guarded by mu; in the order in which they came
	at    map[string]int // guarded by mu; by key
	notes []string       // guarded by mu; the last ones
	news  bool           // guarded by mu; something has changed since it was drawn
	drawn int            // lines on the screen
}

func newBoard[T cmdenv.Identified](env *cmdenv.Env, key func(T) string) *board[T] {
	return &board[T]{env: env, key: key, at: make(map[string]int)}
}

// change changes the row that has the key of like; like is a new one if there is none.
func (b *board[T]) change(like T, fn func(*T)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := b.key(like)
	i, ok := b.at[k]
	if !ok {
		i = len(b.rows)
		b.at[k], b.rows = i, append(b.rows, like)
	}
	fn(&b.rows[i])
	b.news = true
}

// note says something below the table.
func (b *board[T]) note(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.notes = append(b.notes, text)
	b.notes, b.news = b.notes[max(len(b.notes)-maxNotes, 0):], true
}

// run draws what has changed until ctx ends, and a last time then.
func (b *board[T]) run(ctx context.Context) error {
	tick := time.NewTicker(redraw)
	defer tick.Stop()
	for {
		width, height := 80, 24
		if f, ok := b.env.Out.(*os.File); ok {
			if w, h, err := term.GetSize(int(f.Fd())); err == nil && w > 0 && h > 0 {
				width, height = w, h
			}
		}
		if err := b.draw(width, height); err != nil {
			return exit.LocalError(err)
		}
		select {
		case <-ctx.Done():
			return exit.LocalOr(b.draw(width, height))
		case <-tick.C:
		}
	}
}

// draw writes the table over the last one. What does not fit on the screen could not be written over: it is left out, and counted.
func (b *board[T]) draw(width, height int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.news {
		return nil
	}
	b.news = false
	var table bytes.Buffer
	if err := cmdenv.PrintList(b.env.WithOutput(&table), b.rows); err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSuffix(table.String(), "\n"), "\n")
	if room := max(height-2-len(b.notes), 2); len(lines) > room {
		lines = append(lines[:room-1], fmt.Sprintf("… and %d more; -o jsonl shows all", len(lines)-room+1))
	}
	lines = append(lines, b.notes...)
	var out strings.Builder
	if b.drawn > 0 {
		fmt.Fprintf(&out, "\x1b[%dA\r\x1b[J", b.drawn)
	}
	for _, l := range lines {
		if r := []rune(cmdenv.Visible(l)); len(r) > width {
			l = string(r[:width-1]) + "…"
		}
		out.WriteString(l + "\n")
	}
	b.drawn = len(lines)
	_, err := fmt.Fprint(b.env.Out, out.String())
	return err
}
