// Package guesttest runs the guest side of a sandbox in the test's process, on Linux and without
// root. Commands run on the host, unisolated, and use the host's DNS.
package guesttest

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/guest"
)

// Guest is a running guest.
type Guest struct {
	// Channel is the node's end of the channel. Closing it ends the guest.
	Channel io.ReadWriteCloser
	// Root is the directory that contains the guest's guest.Home and guest.RunDir.
	Root string
	// Dialer resolves and connects as a program in the sandbox would.
	Dialer *net.Dialer
	// Done is closed when the guest has ended.
	Done <-chan struct{}
}

// New starts a guest that ends with the test.
func New(t testing.TB) *Guest {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the guest side needs Linux")
	}
	root := t.TempDir()
	for _, dir := range []string{guest.Home, guest.RunDir} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	udp, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tcp, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = guest.Serve(far, guest.Config{DNS: udp, DNSListener: tcp, Root: root})
	}()
	t.Cleanup(func() {
		near.Close()
		<-done
	})
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		server := udp.LocalAddr()
		if network == "tcp" {
			server = tcp.Addr()
		}
		return new(net.Dialer).DialContext(ctx, network, server.String())
	}}
	return &Guest{Channel: near, Root: root, Dialer: &net.Dialer{Resolver: resolver}, Done: done}
}

// Connect starts a guest and connects to it.
func Connect(t testing.TB) (*guest.Client, *Guest) {
	t.Helper()
	g := New(t)
	client, err := guest.Connect(t.Context(), g.Channel)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client, g
}
