package gitwire

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"
)

var (
	ids    = strings.Repeat("a", 40) + " " + strings.Repeat("b", 40) + " "
	first  = packet(ids + "refs/heads/main\x00 report-status side-band-64k")
	second = packet(ids + "refs/tags/v1\n")
)

// heads maps a request's body to a part of its error.
var heads = map[string]string{
	first + second + flush + "PACK":             "",
	packet("shallow "+ids[:40]) + first + flush: "",
	flush:                           "",
	flush + first + flush:           "no complete list",
	first:                           "no complete list",
	first + "0001" + second + flush: "no complete list",
	first + first + flush:           "not a ref update",
	second + second + flush:         "twice",
	packet("push-cert\x00report-status") + flush:                      "signed",
	packet(ids+"refs/heads/agent/../main") + flush:                    "not a ref update",
	packet(ids+"refs/heads/\xff") + flush:                             "not a ref update",
	packet(ids+"refs/heads/a\x00push-options") + flush + "PACK":       "no complete list",
	strings.Repeat(packet("shallow "+ids[:40]), 2000) + first + flush: "64 KiB",
}

func TestReadPush(t *testing.T) {
	for body, want := range heads {
		req := httptest.NewRequest("POST", "/", strings.NewReader(body))
		if _, err := ReadPush(req); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.300q: got %v, want %q", body, err, want)
		}
		req.Header.Set("Content-Encoding", "gzip")
		if _, err := ReadPush(req); err == nil {
			t.Errorf("%.300q: an encoded body was accepted", body)
		}
	}
}

func TestOutcomeOfASplitReport(t *testing.T) {
	r := &Reply{ResponseWriter: httptest.NewRecorder(), Push: new(Push)}
	if err := r.parse(first + second + flush); err != nil {
		t.Fatal(err)
	}
	report := packet("unpack ok\n") + packet("ng refs/heads/main no\n") + packet("ok refs/tags/v1\n") + flush
	r.WriteHeader(200)
	io.WriteString(r, packet(bandProgress+packet("ok refs/heads/main\n"))+packet(bandData+report[:45]))
	if updated, refused := r.Outcome(); len(updated) != 0 || refused {
		t.Errorf("got %v and refused %t, want an unknown outcome", updated, refused)
	}
	io.WriteString(r, packet(bandData+report[45:])+flush)
	if updated, refused := r.Outcome(); strings.Join(updated, " ") != "refs/tags/v1" || refused {
		t.Errorf("got %v and refused %t, want only the tag", updated, refused)
	}
}

func FuzzReadPush(f *testing.F) {
	for body := range heads {
		f.Add(body[:min(len(body), 1000)])
	}
	f.Fuzz(func(t *testing.T, body string) {
		req := httptest.NewRequest("POST", "/", strings.NewReader(body))
		p, err := ReadPush(req)
		if rest, _ := io.ReadAll(req.Body); string(rest) != body {
			t.Fatal("the body has changed")
		}
		if err != nil {
			return
		}
		lines, _, _ := packets(body)
		for i, line := range lines {
			want := "shallow "
			if i -= len(lines) - len(p.Updates); i >= 0 {
				want = p.Updates[i].Old + " " + p.Updates[i].New + " " + p.Updates[i].Ref
			}
			if !strings.HasPrefix(line, want) {
				t.Errorf("the line %q was read as %q", line, want)
			}
		}
	})
}
