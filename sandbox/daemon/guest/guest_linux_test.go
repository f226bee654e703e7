package guest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/daemon/guest/guesttest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantReason(t *testing.T, err error, want string) {
	t.Helper()
	if e, ok := errors.AsType[*guest.Error](err); !ok || e.Reason != want {
		t.Errorf("got error %#v, want reason %s", err, want)
	}
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func shell(script string) guest.Command { return guest.Command{Args: []string{"sh", "-c", script}} }

func run(t *testing.T, c *guest.Client, cmd guest.Command, input []byte) (stdout, stderr string, code int) {
	t.Helper()
	var out, errOut strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errOut
	p, err := c.Start(t.Context(), cmd)
	check(t, err)
	_, _ = p.Stdin.Write(input)
	check(t, p.Stdin.Close())
	code, err = p.Wait(t.Context())
	check(t, err)
	return out.String(), errOut.String(), code
}

func TestCommands(t *testing.T) {
	c, g := guesttest.Connect(t)
	check(t, c.WriteFile(t.Context(), "bin/tool", 0, []byte("#!/bin/sh\necho tool $1\n"), 0o755))
	home, large := g.Root+guest.Home, string(randomBytes(2<<20))
	for name, tc := range map[string]struct {
		cmd                   guest.Command
		input, stdout, stderr string
		code                  int
	}{
		"streams":       {cmd: shell("cat; echo err >&2; exit 3"), input: "in", stdout: "in", stderr: "err\n", code: 3},
		"large":         {cmd: guest.Command{Args: []string{"cat"}}, input: large, stdout: large},
		"unread input":  {cmd: shell("exit 0"), input: large},
		"signal":        {cmd: shell("kill -TERM $$"), code: 143},
		"home":          {cmd: shell("pwd; echo $HOME"), stdout: home + "\n" + home + "\n"},
		"last variable": {cmd: guest.Command{Args: []string{"printenv", "A"}, Env: []string{"A=1", "A=2"}}, stdout: "2\n"},
		"own PATH":      {cmd: guest.Command{Args: []string{"tool", "$x"}, Env: []string{"PATH=/missing:" + home + "/bin"}}, stdout: "tool $x\n"},
		"directory":     {cmd: guest.Command{Args: []string{"./tool"}, Dir: "bin"}, stdout: "tool\n"},
		"terminal": {
			cmd:   guest.Command{Args: []string{"sh", "-c", "cat >/dev/null; stty size >&2"}, Terminal: &guest.Terminal{Rows: 7, Columns: 9}},
			input: "partial", stdout: "partial7 9\r\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr, code := run(t, c, tc.cmd, []byte(tc.input))
			if stdout != tc.stdout || stderr != tc.stderr || code != tc.code {
				t.Errorf("got %.80q, %q, %d, want %.80q, %q, %d", stdout, stderr, code, tc.stdout, tc.stderr, tc.code)
			}
		})
	}
	for _, tc := range []struct {
		cmd    guest.Command
		reason string
	}{
		{guest.Command{}, guest.NoProgram},
		{guest.Command{Args: []string{"tool"}}, guest.NoProgram},
		{guest.Command{Args: []string{"./bin"}}, guest.NoProgram},
		{guest.Command{Args: []string{strings.Repeat("x", 1<<20)}}, guest.NoProgram},
		{guest.Command{Args: []string{"true"}, Dir: "missing"}, guest.NoFile},
		{guest.Command{Args: []string{"true"}, Dir: "bin/tool"}, guest.FileError},
		{guest.Command{Args: []string{"true", "a\x00b"}}, guest.FileError},
		{guest.Command{Args: []string{"true", strings.Repeat("x", 5<<20)}}, guest.FileError},
	} {
		_, err := c.Start(t.Context(), tc.cmd)
		wantReason(t, err, tc.reason)
	}
}

func TestBackgroundProcessOutlivesItsCommand(t *testing.T) {
	c, _ := guesttest.Connect(t)
	// The background process writes more than a pipe holds, after its command has ended.
	stdout, _, _ := run(t, c, shell("mkfifo go done; (read x <go; head -c 2000000 /dev/zero; echo $? >done) & head -c 300000 /dev/zero"), nil)
	if len(stdout) != 300000 {
		t.Errorf("got %d bytes, want 300000", len(stdout))
	}
	if got, _, _ := run(t, c, shell("echo >go; cat done"), nil); got != "0\n" {
		t.Errorf("got exit code %q from the background process, want 0", got)
	}
}

func TestSignalReachesGroupDespiteUnreadInput(t *testing.T) {
	c, _ := guesttest.Connect(t)
	r, w := io.Pipe()
	cmd := shell("trap : TERM; sh -c 'echo; exec sleep 1000'; exit $?")
	cmd.Stdout = w
	p, err := c.Start(t.Context(), cmd)
	check(t, err)
	written := make(chan error)
	go func() {
		// The guest discards input once the command is dead, so a single write can succeed.
		var err error
		for data := make([]byte, 4<<20); err == nil; {
			_, err = p.Stdin.Write(data)
		}
		written <- err
	}()
	_, err = r.Read(make([]byte, 1))
	check(t, err)
	check(t, p.Signal(t.Context(), int(syscall.SIGTERM)))
	if code, err := p.Wait(t.Context()); code != 143 || err != nil {
		t.Errorf("got %d, %v, want 143", code, err)
	}
	if err := <-written; err != io.ErrClosedPipe {
		t.Errorf("got %v from Write, want %v", err, io.ErrClosedPipe)
	}
	check(t, p.Signal(t.Context(), int(syscall.SIGKILL)))
}

func TestCommandLimitAndClose(t *testing.T) {
	c, g := guesttest.Connect(t)
	var p *guest.Process
	var err error
	for range guest.MaxCommands {
		p, err = c.Start(t.Context(), guest.Command{Args: []string{"cat"}})
		check(t, err)
	}
	_, err = c.Start(t.Context(), shell("true"))
	wantReason(t, err, guest.ProcessLimit)
	check(t, p.Stdin.Close())
	_, err = p.Wait(t.Context())
	check(t, err)
	p, err = c.Start(t.Context(), guest.Command{Args: []string{"cat"}})
	check(t, err)

	check(t, c.Close())
	<-g.Done
	if _, err := p.Wait(t.Context()); !errors.Is(err, guest.ErrClosed) {
		t.Errorf("got %v, want %v", err, guest.ErrClosed)
	}
}

func TestFiles(t *testing.T) {
	c, g := guesttest.Connect(t)
	ctx, home := t.Context(), g.Root+guest.Home
	for _, size := range []int{2*guest.MaxChunk + 1, guest.MaxChunk, 1, 0} {
		want := randomBytes(size)
		check(t, c.WriteFile(ctx, "dir/file", 0, want, 0o400))
		var got []byte
		for eof := false; !eof; {
			var chunk []byte
			var err error
			chunk, eof, err = c.ReadFile(ctx, guest.Home+"/dir/file", uint64(len(got)))
			check(t, err)
			got = append(got, chunk...)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("got %d other bytes, want the %d that were written", len(got), size)
		}
	}
	check(t, c.WriteFile(ctx, "dir/file", 2, []byte("abc"), 0))
	check(t, syscall.Mkfifo(home+"/dir/fifo", 0o600))
	check(t, os.Symlink("file", home+"/dir/link"))
	files, err := c.ListFiles(ctx, "dir")
	check(t, err)
	if diff := cmp.Diff([]guest.File{{"fifo", "other", 0, 0o600}, {"file", "file", 5, 0o400}, {"link", "symlink", 4, 0o777}}, files); diff != "" {
		t.Errorf("ListFiles (-want +got):\n%s", diff)
	}

	for path, reason := range map[string]string{"missing": guest.NoFile, "dir": guest.FileError, "dir/fifo": guest.FileError, "/dev/zero": guest.FileError} {
		_, _, err := c.ReadFile(ctx, path, 0)
		wantReason(t, err, reason)
		wantReason(t, c.WriteFile(ctx, path, 1, []byte("x"), 0), reason)
	}
	_, _, err = c.ReadFile(ctx, "dir/file", 1<<63)
	wantReason(t, err, guest.FileError)
	_, err = c.ListFiles(ctx, "dir/fifo")
	wantReason(t, err, guest.FileError)
}

func TestArchiveAndRenameCallsCanBeRepeated(t *testing.T) {
	c, _ := guesttest.Connect(t)
	ctx := t.Context()
	check(t, c.WriteFile(ctx, "from/f", 0, randomBytes(2*guest.MaxChunk), 0))
	for chunk := (guest.Chunk{Upload: "up", Path: "to"}); !chunk.Last; chunk.Offset += guest.MaxChunk {
		var err error
		for range 2 {
			chunk.Data, chunk.Last, err = c.ReadArchive(ctx, "down", "from", chunk.Offset)
			check(t, err)
		}
		check(t, errors.Join(c.WriteArchive(ctx, chunk), c.WriteArchive(ctx, chunk)))
	}
	check(t, errors.Join(c.Rename(ctx, "r", "to", "moved"), c.Rename(ctx, "r", "to", "moved")))
	_, _, err := c.ReadArchive(ctx, "down", "from", 0)
	wantReason(t, err, guest.FileError)

	// Neither a canceled nor a truncated archive damages the file.
	part, _, err := c.ReadArchive(ctx, "again", "from", 0)
	check(t, err)
	check(t, c.WriteArchive(ctx, guest.Chunk{Upload: "a", Path: "moved", Data: part}))
	check(t, c.WriteArchive(ctx, guest.Chunk{Upload: "a", Path: "moved", Cancel: true}))
	wantReason(t, c.WriteArchive(ctx, guest.Chunk{Upload: "a", Path: "moved", Offset: guest.MaxChunk, Last: true}), guest.FileError)
	wantReason(t, c.WriteArchive(ctx, guest.Chunk{Upload: "b", Path: "moved", Data: part, Last: true}), guest.FileError)
	if stdout, stderr, code := run(t, c, shell("diff -r from moved"), nil); code != 0 {
		t.Errorf("got %s%s, want equal directories", stdout, stderr)
	}
}

func TestUploadReplacesOnlyWhenComplete(t *testing.T) {
	c, g := guesttest.Connect(t)
	ctx, dir := t.Context(), g.Root+guest.Home+"/dir"
	send := func(id string, offset uint64, data string, last bool) error {
		return c.Upload(ctx, guest.Chunk{Upload: id, Path: "~/dir/link", Offset: offset, Data: []byte(data), Mode: 0o400, Last: last})
	}
	want := func(content string, entries int) {
		t.Helper()
		got, err := os.ReadFile(dir + "/file")
		check(t, err)
		if files, err := os.ReadDir(dir); err != nil || string(got) != content || len(files) != entries {
			t.Fatalf("got %q, entries %v, %v; want %q and %d entries", got, files, err, content, entries)
		}
	}
	check(t, c.Upload(ctx, guest.Chunk{Upload: "whole", Path: "dir/file", Data: []byte("older"), Last: true}))
	check(t, os.Symlink("file", dir+"/link"))

	check(t, send("canceled", 0, "x", false))
	want("older", 3)
	check(t, c.Upload(ctx, guest.Chunk{Upload: "canceled", Cancel: true}))
	wantReason(t, send("canceled", 0, "x", false), guest.FileError) // a late call
	check(t, send("gap", 0, "x", false))
	wantReason(t, send("gap", 2, "x", true), guest.FileError)
	wantReason(t, send("unknown", 1, "x", true), guest.FileError)
	wantReason(t, c.Upload(ctx, guest.Chunk{Upload: "directory", Path: "dir", Last: true}), guest.FileError)
	want("older", 2)

	for range 2 {
		check(t, errors.Join(send("new", 0, "n", false), send("new", 1, "e", false), send("new", 0, "n", false), send("new", 2, "w", true)))
		check(t, c.Upload(ctx, guest.Chunk{Upload: "new", Cancel: true}))
		want("new", 2)
	}
}

// network allows the names below allowed.test.
type network struct {
	port    uint16
	connect func(name string, conn net.Conn)
}

func (n network) Resolve(_ context.Context, name string) ([]uint16, bool) {
	return []uint16{n.port}, strings.HasSuffix(name, ".allowed.test")
}

func (n network) Connect(_ context.Context, name string, _ uint16, conn net.Conn) {
	n.connect(name, conn)
}

// serveNetwork returns the allowed port.
func serveNetwork(t *testing.T, c *guest.Client, connect func(string, net.Conn)) string {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { l.Close() })
	port := l.Addr().(*net.TCPAddr).Port
	c.ServeNetwork(network{uint16(port), connect})
	return fmt.Sprint(":", port)
}

func TestDNS(t *testing.T) {
	c, g := guesttest.Connect(t)
	refused := func(network, name string) {
		t.Helper()
		_, err := g.Dialer.Resolver.LookupNetIP(t.Context(), network, name)
		if e, ok := errors.AsType[*net.DNSError](err); !ok || !e.IsNotFound {
			t.Errorf("%s %s: got %v, want not found", network, name, err)
		}
	}
	refused("ip", "a.allowed.test.")
	serveNetwork(t, c, nil)
	refused("ip", "denied.test.")
	refused("ip6", "a.allowed.test.")

	overTCP := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
		return g.Dialer.Resolver.Dial(ctx, "tcp", address)
	}}
	lookup := func(r *net.Resolver, name string) string {
		addrs, err := r.LookupHost(t.Context(), name)
		check(t, err)
		return strings.Join(addrs, " ")
	}
	a, again, b := lookup(g.Dialer.Resolver, "a.allowed.test."), lookup(overTCP, "A.Allowed.Test."), lookup(overTCP, "b.allowed.test.")
	if !net.ParseIP(a).IsLoopback() || a != again || a == b {
		t.Errorf("got %s, %s and %s, want one loopback address per name", a, again, b)
	}
}

func TestTunnelsHalfClose(t *testing.T) {
	c, g := guesttest.Connect(t)
	received := make(chan string, 1)
	port := serveNetwork(t, c, func(name string, conn net.Conn) {
		if name == "echo.allowed.test" {
			data, _ := io.ReadAll(conn)
			conn.Write(data)
			return
		}
		conn.(interface{ CloseWrite() error }).CloseWrite()
		data, err := io.ReadAll(conn)
		received <- fmt.Sprintf("%s %v", data, err)
	})

	dial := func(name string) *net.TCPConn {
		conn, err := g.Dialer.Dial("tcp4", name+".allowed.test."+port)
		check(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn.(*net.TCPConn)
	}

	upload := dial("upload")
	if data, err := io.ReadAll(upload); len(data) != 0 || err != nil {
		t.Fatalf("got %q, %v, want the node's half-close", data, err)
	}
	fmt.Fprint(upload, "late")
	upload.Close()
	if got := <-received; got != "late <nil>" {
		t.Errorf("got %q after the node's half-close, want late <nil>", got)
	}

	// Connections beyond the limit wait for their turn.
	var conns []*net.TCPConn
	for range guest.MaxConnections + 20 {
		conns = append(conns, dial("echo"))
	}
	var clients sync.WaitGroup
	for i, conn := range conns {
		clients.Go(func() {
			want := randomBytes(1 + (1<<20)>>i)
			conn.Write(want)
			conn.CloseWrite()
			if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, want) {
				t.Errorf("connection %d: got %d bytes, %v, want %d", i, len(got), err, len(want))
			}
		})
	}
	clients.Wait()
}

func TestClosingATunnelStopsAnUpload(t *testing.T) {
	c, g := guesttest.Connect(t)
	port := serveNetwork(t, c, func(_ string, conn net.Conn) { io.CopyN(io.Discard, conn, 1<<20) })
	conn, err := g.Dialer.Dial("tcp4", "a.allowed.test."+port)
	check(t, err)
	defer conn.Close()
	if n, err := io.CopyN(conn, rand.NewChaCha8([32]byte{}), 1<<30); err == nil {
		t.Errorf("sent %d bytes, want an error", n)
	}
}

func TestInitImportsFewPackages(t *testing.T) {
	const module = "github.com/creto-systems/creto/"
	out, err := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", module+"cmd/creto-sandbox-init").Output()
	check(t, err)
	want := []string{
		module + "cmd/creto-sandbox-init", module + "internal/tartree", module + "sandbox/daemon/guest",
		"github.com/hashicorp/yamux", "golang.org/x/net/dns/dnsmessage", "golang.org/x/sys/unix",
	}
	if got := slices.Sorted(strings.FieldsSeq(string(out))); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q: every idle sandbox holds these in memory", got, want)
	}
}
