package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/test/lane"
)

// chromium is a browser without a window, driven over the DevTools protocol through a pipe.
type chromium struct {
	t       *testing.T
	in      *os.File
	out     *bufio.Reader
	n       int
	session string
}

func startChromium(t *testing.T, url string) *chromium {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		if program, err = exec.LookPath("google-chrome"); err != nil {
			lane.Missing(t, "chromium is absent: the page was built, not opened")
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	profile, err := os.MkdirTemp("", "chromium")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, program, "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--remote-debugging-pipe", "--user-data-dir="+profile, "about:blank")
	theirIn, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	out, theirOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.ExtraFiles = []*os.File{theirIn, theirOut}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirIn.Close()
	theirOut.Close()
	c := &chromium{t: t, in: in, out: bufio.NewReaderSize(out, 1<<20)}
	t.Cleanup(func() {
		c.call("Browser.close", nil, nil)
		_ = cmd.Wait() // it ends however it likes
		in.Close()
		out.Close()
		for range 100 { // its helpers write for a moment after it has ended
			if os.RemoveAll(profile) == nil {
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Errorf("%s cannot be removed", profile)
	})
	var target struct{ TargetID string }
	c.call("Target.createTarget", map[string]any{"url": url}, &target)
	var attached struct{ SessionID string }
	c.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	c.session = attached.SessionID
	return c
}

// call sends one command and waits for its answer.
func (c *chromium) call(method string, params, result any) {
	c.t.Helper()
	c.n++
	m := map[string]any{"id": c.n, "method": method}
	if params != nil {
		m["params"] = params
	}
	if c.session != "" && method != "Browser.close" {
		m["sessionId"] = c.session
	}
	b, err := json.Marshal(m)
	if err == nil {
		_, err = c.in.Write(append(b, 0))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	for {
		raw, err := c.out.ReadBytes(0)
		if err != nil {
			if method == "Browser.close" {
				return
			}
			c.t.Fatalf("%s: %v", method, err)
		}
		var answer struct {
			ID     int
			Result json.RawMessage
			Error  *struct{ Message string }
		}
		if err := json.Unmarshal(bytes.TrimSuffix(raw, []byte{0}), &answer); err != nil {
			c.t.Fatal(err)
		}
		if answer.ID != c.n {
			continue // an event
		}
		if answer.Error != nil {
			c.t.Fatalf("%s: %s", method, answer.Error.Message)
		}
		if result != nil {
			if err := json.Unmarshal(answer.Result, result); err != nil {
				c.t.Fatal(err)
			}
		}
		return
	}
}

// eval evaluates an expression, a promise's value included.
func (c *chromium) eval(expression string) any {
	c.t.Helper()
	var r struct {
		Result           struct{ Value any }
		ExceptionDetails *struct{ Text string }
	}
	c.call("Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true, "returnByValue": true}, &r)
	if r.ExceptionDetails != nil {
		c.t.Fatalf("%s: %s", expression, r.ExceptionDetails.Text)
	}
	return r.Result.Value
}

// until waits for an expression to be true. It ends with the browser.
func (c *chromium) until(expression string) {
	c.t.Helper()
	for c.eval(expression) != true {
		time.Sleep(20 * time.Millisecond)
	}
}

// choose gives files to an input.
func (c *chromium) choose(id string, files ...string) {
	c.t.Helper()
	var r struct{ Result struct{ ObjectID string } }
	c.call("Runtime.evaluate", map[string]any{"expression": "document.getElementById('" + id + "')"}, &r)
	c.call("DOM.setFileInputFiles", map[string]any{"files": files, "objectId": r.Result.ObjectID}, nil)
}

func (c *chromium) width(px int) {
	c.t.Helper()
	c.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": px, "height": 1400, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// shot keeps a picture where CRETO_SHOTS says so.
func (c *chromium) shot(name string) {
	c.t.Helper()
	dir := os.Getenv("CRETO_SHOTS")
	if dir == "" {
		return
	}
	var r struct{ Data string }
	c.call("Page.captureScreenshot", nil, &r)
	b, err := base64.StdEncoding.DecodeString(r.Data)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), b, 0o644)
	}
	if err != nil {
		c.t.Error(err)
	}
}

// TestPage builds the page, opens it from the disk in Chromium and checks files with it: it says first whether everything holds, and if
// not, where, what that means and what to do; it fits a telephone; it can reach nothing; and names of files stay text.
func TestPage(t *testing.T) {
	lane.System(t)
	page, err := build(t.Context(), "v1.2.3")
	if err != nil {
		t.Fatal(err)
	}
	files, _, err := verifytest.ReadFiles(filepath.Join("..", "..", "test", "vectors"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name string, b []byte) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	named := make(map[string]string)
	var trust, audited string
	for i, f := range files {
		named[f.Name] = write(fmt.Sprintf("%02d %s", i, strings.ReplaceAll(f.Name, ":", "")), f.Bytes)
		if f.Name == "receipt" {
			trust = f.Trust
		}
		if f.Name == "audited export" {
			audited = f.Trust
		}
	}
	hostile := write("<img src=x onerror=alert(1)>\u202e", files[0].Bytes)
	c := startChromium(t, "file://"+write("verify.html", page))
	c.until("document.body && document.body.dataset.ready === 'true'")
	c.width(1000)
	shows := 0
	check := func(paths ...string) string {
		t.Helper()
		shows++
		c.choose("files", paths...)
		c.until(fmt.Sprintf("document.body.dataset.done === '%d'", shows))
		line, _ := c.eval("document.querySelector('main').firstElementChild.innerText").(string)
		return line
	}
	c.choose("trust", write("none.txt", []byte("x\n")))
	c.until("document.getElementById('words').innerText.includes('is not a trust file')")
	c.choose("trust", write("trust.txt", []byte(trust)))
	c.until("document.getElementById('words').innerText.includes('mother interest camera')")
	if got := check(named["receipt"], named["complete from the first leaf"], hostile); !strings.HasPrefix(got, "PASS, all 3 files are valid\n") || !strings.Contains(got, "mother interest") {
		t.Errorf("three good files: got %q", got)
	}
	if got, _ := c.eval("document.getElementById('results').innerText").(string); !strings.Contains(got, `<img src=x onerror=alert(1)>\u202e`) || !strings.Contains(got, "3600 input_tokens") || !strings.Contains(got, "verifier of version v1.2.3") {
		t.Errorf("got results %.400q", got)
	}
	if got := c.eval("document.querySelectorAll('img').length"); got != 0.0 {
		t.Errorf("a file's name became part of the page")
	}
	c.shot("page-pass")
	got := check(named["path too short"], named["receipt"])
	for _, want := range []string{"FAILED, 1 of 2 files did not verify\n", "path too short", "step tenant tree", "evidence of tampering", "Next: keep the file"} {
		if !strings.Contains(got, want) {
			t.Errorf("one bad file: got %q, want %q in it", got, want)
		}
	}
	if got := c.eval("getComputedStyle(document.getElementById('verdict')).borderTopColor"); got != "rgb(160, 21, 21)" {
		t.Errorf("a failure is shown in %v", got)
	}
	c.checkLayout("page-fail")
	if got := check(named["fork: two roots at one size"]); !strings.HasPrefix(got, "FAILED, the file did not verify\n") || !strings.Contains(got, "two histories of") {
		t.Errorf("fork evidence: got %q", got)
	}
	// Audit files beside an export count for it, where the trust file demands them.
	shows++
	// This trust file is as Windows and a mail program might leave it.
	c.choose("trust", write("audited.txt", []byte("\ufeff"+strings.ReplaceAll(strings.TrimSpace(audited), "\n", "\r\n"))))
	c.until(fmt.Sprintf("document.body.dataset.done === '%d'", shows)) // what was dropped is checked again
	if got := check(named["complete from the first leaf"]); !strings.Contains(got, "0 of the 1 nodes") {
		t.Errorf("an export without its audit: got %q", got)
	}
	if got := check(named["complete from the first leaf"], named["audit of both epochs"]); !strings.HasPrefix(got, "PASS") {
		t.Errorf("an export with its audit: got %q", got)
	}
	if got := c.eval("fetch('http://127.0.0.1:9/').then(() => 'reached', e => String(e))"); got == "reached" || got == nil {
		t.Errorf("the page reaches the network: %v", got)
	}
	testSharedSet(t, c, 12)
	testSummaries(t, c)
	testControlRecord(t, c, write)
	testCheckpoint(t, c)
	testUnchecked(t, c, write)
}
