// Package smtp is a mail server on loopback that accepts every mail. Unlike package mailpit, it
// needs no other program.
package smtp

import (
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// A Mail is a plain-text message, with its subject and body decoded. It has no attachments.
type Mail struct{ To, Subject, Body string }

// Server is a running mail server. Its methods are safe for concurrent use.
type Server struct {
	Addr string // HOST:PORT

	quotes atomic.Bool

	mu    sync.Mutex
	mails []Mail
}

// Start runs a server until the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	s := &Server{Addr: l.Addr().String()}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(textproto.NewConn(conn))
		}
	}()
	return s
}

// Mails returns all mails so far, in order of arrival.
func (s *Server) Mails() []Mail {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mails)
}

// QuoteCredentials makes the server refuse each sender, with the credentials that it signed in with.
func (s *Server) QuoteCredentials(on bool) { s.quotes.Store(on) }

func (s *Server) serve(c *textproto.Conn) {
	defer c.Close()
	var credentials string
	for reply := "220 ready"; c.PrintfLine("%s", reply) == nil; {
		command, err := c.ReadLine()
		if err != nil {
			return
		}
		reply = "250 ok"
		switch verb, argument, _ := strings.Cut(command, " "); verb {
		case "EHLO":
			reply = "250-ok\r\n250 AUTH PLAIN"
		case "AUTH":
			credentials, reply = strings.TrimPrefix(argument, "PLAIN "), "235 ok"
		case "MAIL":
			if s.quotes.Load() {
				plain, _ := base64.StdEncoding.DecodeString(credentials)
				reply = fmt.Sprintf("550 no sender for %s (%q)", credentials, plain)
			}
		case "QUIT":
			reply = "221 bye"
		case "DATA":
			if err := s.receive(c); err != nil {
				reply = "554 " + err.Error()
			}
		}
	}
}

func (s *Server) receive(c *textproto.Conn) error {
	if err := c.PrintfLine("354 go on"); err != nil {
		return err
	}
	m, err := mail.ReadMessage(c.DotReader())
	if err != nil {
		return err
	}
	text := m.Body
	if _, params, _ := mime.ParseMediaType(m.Header.Get("Content-Type")); params["boundary"] != "" {
		if text, err = multipart.NewReader(m.Body, params["boundary"]).NextRawPart(); err != nil {
			return err
		}
	}
	body, err := io.ReadAll(quotedprintable.NewReader(text))
	if err == nil {
		_, err = io.Copy(io.Discard, m.Body) // the attachments
	}
	if err != nil {
		return err
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mails = append(s.mails, Mail{To: m.Header.Get("To"), Subject: subject, Body: string(body)})
	return nil
}
